#!/bin/bash
# Scans and attests the images of your clusters, and then removes the scans that later ones have replaced.
# The arguments go to `cosign attest`. Each variable can be set in the environment.
OLDER_THAN=${OLDER_THAN-}     # such as 15d: longer than the longest maxAge of any cluster. If empty, only repeated scans go
PREFIX=${PREFIX:?must be the start of the image names, such as registry.example.com/shop/}
CONTEXTS=${CONTEXTS-}         # the kubeconfig contexts of all clusters. If empty, the current cluster
EXTRA_IMAGES=${EXTRA_IMAGES-} # images that start rarely, or that you keep for a rollback
SIGWARD_NAMESPACE=${SIGWARD_NAMESPACE:-sigward-system}
STEP_TIMEOUT=${STEP_TIMEOUT:-15m} # for each call of kubectl, crane, Trivy and cosign

set -uo pipefail
[[ $PREFIX == */ ]] || { echo "error: PREFIX must end with a slash, or it would match other registries and teams" >&2; exit 2; }
started=$(date -u +%Y-%m-%dT%H:%M:%SZ)
work=$(mktemp -d) || exit
trap 'rm -r "$work"' EXIT
status=0

fail() { echo "error: $*" >&2; status=1; }
limited() { timeout --kill-after=10s "$STEP_TIMEOUT" "$@" < /dev/null; }

# The images of all workloads and their earlier revisions.
workload_images() {
  limited kubectl "$@" get pods,deployments,replicasets,statefulsets,daemonsets,controllerrevisions,jobs,cronjobs -A -o json |
    jq -r '.items[] | .spec, .data | .. | .image? | ., .reference? | strings'
}

# The images that were admitted in the last week. Their Pods may be gone.
admitted_images() {
  limited kubectl "$@" -n "$SIGWARD_NAMESPACE" logs -l app.kubernetes.io/component=webhook --tail=-1 --since=168h |
    jq -rR 'fromjson? | objects | select(.allowed and (.dryRun | not)) | .images[]?.image'
}

# REPOSITORY@DIGEST for an image, or for each platform of an index.
platforms() {
  local manifest digest
  manifest=$(limited crane manifest "$1@$2") || return
  jq -e 'has("manifests")' <<< "$manifest" > /dev/null || { echo "$1@$2"; return; }
  for digest in $(jq -r '.manifests[] | select(.platform.os != "unknown") | .digest' <<< "$manifest"); do
    platforms "$1" "$digest"
  done
}

# 1. List the images.
tr -d '\r' <<< "$EXTRA_IMAGES" | xargs -r -n 1 > "$work/all"
while read -r image; do
  [[ $image == "$PREFIX"* ]] || fail "$image in EXTRA_IMAGES does not start with $PREFIX"
done < "$work/all"
for context in ${CONTEXTS:-""}; do
  workload_images ${context:+"--context=$context"} >> "$work/all" || fail "cannot list the workloads of ${context:-the cluster}"
  admitted_images ${context:+"--context=$context"} >> "$work/all" || fail "cannot read the audit log of ${context:-the cluster}"
done
jq -rR --arg prefix "$PREFIX" 'select(startswith($prefix))' "$work/all" | sort -u > "$work/images"
while read -r image; do
  repository=$(sed -E 's/@.*//; s/:[^:/]*$//' <<< "$image")
  digest=$(limited crane digest "$image") && platforms "$repository" "$digest"
done < "$work/images" | sort -u > "$work/platforms"
[ -s "$work/platforms" ] || { fail "found no image that starts with $PREFIX"; exit 1; }

# 2. Attest a scan of each platform, whatever it has found.
while read -r image; do
  echo "scanning $image"
  limited trivy image --quiet --image-src=remote --scanners=vuln --format=cosign-vuln -o "$work/scan.json" "$image" &&
    limited cosign attest --yes --type=vuln --predicate "$work/scan.json" "$@" "$image" || fail "cannot scan and attest $image"
done < "$work/platforms"

# 3. Remove the replaced scans, and check that Sigward can use tonight's scans.
sigward prune - ${OLDER_THAN:+"--older-than=$OLDER_THAN"} --delete -o json < "$work/images" > "$work/result.json" ||
  fail "sigward prune: $(jq -r '.reason.message // "see the lines above"' "$work/result.json")"
unscanned=$(jq -r --arg started "$started" \
  '.images[]? | select(any(.platforms[]; ([.scannedAt, .signedAt] | min) < $started)) | .image' "$work/result.json")
for image in $unscanned; do fail "$image got no trusted and usable scan tonight"; done
exit "$status"
