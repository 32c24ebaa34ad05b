# Checks every pull request. This workflow has never run on GitHub. `.ci/run --release` runs the same targets, apart from the real
# base image, Docker, kind and `test-newest`, and adds the suites `interop` and `e2e`.
name: pull-request
on:
  pull_request:
permissions:
  contents: read
concurrency:
  group: pull-request-${{ github.ref }}
  cancel-in-progress: true
defaults:
  run:
    shell: bash # sets pipefail
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.13", "3.14"] # the oldest version, that of the image, and the newest
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests start the released commits
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: make lint
      - run: .ci/drift
      - run: make demo DEMO_FLAGS=--all
      - run: make conformance-data
      - run: make test
      - run: make test-slow
      - run: .venv/bin/sigward test policies/ --require-coverage

  # The quickstart as a new user runs it: with only the programs that its page names.
  quickstart:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        kind: [v0.27.0, v0.33.0] # the oldest and the newest supported version
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: sigstore/cosign-installer@v4.0.0
        with:
          cosign-release: v3.0.4 # the version of the tests
      - name: Install kind
        env:
          VERSION: ${{ matrix.kind }}
        run: |
          GOBIN=$RUNNER_TEMP/bin go install "sigs.k8s.io/kind@$VERSION"
          echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"
      - run: make cluster

  # The end-to-end tests and cosign's interop tests, with the newest Kubernetes and cosign. They need root and Debian.
  newest:
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm
    timeout-minutes: 120
    env:
      SIGWARD_OFFLINE: "1"
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends bzip2 iproute2 npm python3-venv
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests start the released commits
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-node@v6
        with:
          node-version: "20"
      - uses: mamba-org/setup-micromamba@v3
      - run: make tools
      - run: .ci/debian-tools .build/tools
      - run: make test-newest

  # Builds the image on its real base, and installs it in a kind cluster.
  nodes:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13" # as in the image
      - uses: mamba-org/setup-micromamba@v3
      - run: make -C tests/tools conda
      # With kind, the tests that control a node are skipped, so SIGWARD_REQUIRE_NODES cannot be set.
      - run: make nodes | tee "$RUNNER_TEMP/nodes.log"
      - name: Fail if every test was skipped
        run: grep -E '^=+ [0-9]+ passed' "$RUNNER_TEMP/nodes.log"
