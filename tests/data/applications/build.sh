#!/usr/bin/env bash
# Builds the file systems of the images in README.md, as directories in the directory named first, which it replaces.
# Needs root on Debian 12, mmdebstrap, pip, Node with npm, a JDK with Maven, and Go.
set -euo pipefail
rm -rf "$1" && mkdir -p "$1" && cd "$1"

debian() { # directory, further options. Like Debian's slim images, it keeps only the copyright files of the documentation.
  mmdebstrap --quiet --variant=minbase "${@:2}" \
    --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
    bookworm "$1" /etc/apt/sources.list.d/debian.sources
}

pip_install() { # directory, packages
  python3 -m pip install --quiet --no-compile --python-version 3.11 --only-binary :all: \
    --target "$1/app/venv/lib/python3.11/site-packages" "${@:2}"
}

npm_install() {
  npm install --ignore-scripts --omit=optional --no-audit --no-fund --loglevel=error "$@"
}

node_application() { # directory, dependencies
  mkdir "$1/app"
  echo '{"name": "shop", "version": "1.0.0", "private": true, "dependencies": {'"$2"'}}' >"$1/app/package.json"
  (cd "$1/app" && npm_install)
}

debian debian
debian ghostscript --include=ghostscript

debian flask --include=python3-venv
chroot flask python3 -m venv /app/venv
pip_install flask flask==3.1.2 requests==2.32.5 pillow==11.3.0
cp -al flask pymupdf
pip_install pymupdf pymupdf==1.26.3

# As in the official images of Node and Temurin, no Debian package installs the runtime.
cp -al debian express
install -D "$(command -v node)" express/usr/local/bin/node
npm_install --global --prefix express/usr/local npm@11.6.2
cp -al express next
node_application express '"express": "5.1.0"'
node_application next '"next": "16.0.10", "debug": "4.4.3"'

cp -al debian java
jlink --add-modules java.se --output java/opt/java/openjdk
mkdir source
cat >source/pom.xml <<'POM'
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>com.example</groupId>
  <artifactId>shop</artifactId>
  <version>1.0.0</version>
  <dependencies>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-web</artifactId>
      <version>3.5.6</version>
    </dependency>
  </dependencies>
</project>
POM
(cd source && mvn --batch-mode --quiet package dependency:copy-dependencies -DoutputDirectory="$OLDPWD/java/app/lib")
cp source/target/shop-1.0.0.jar java/app

cat >source/main.go <<'GO'
package main

import (
	"net/http"

	"github.com/go-chi/chi/v5"
	"github.com/google/uuid"
)

func main() {
	router := chi.NewRouter()
	router.Get("/", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(uuid.NewString())) })
	http.ListenAndServe(":8080", router)
}
GO
cd source
go mod init example.com/shop
go get github.com/go-chi/chi/v5@v5.2.3 github.com/google/uuid@v1.6.0
CGO_ENABLED=0 go build -trimpath -buildvcs=false -o ../go/shop .
