#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Pushes the images of VERSION to KO_DOCKER_REPO, and writes the manifests and images.txt to a
# directory. Needs ko.
#
#   ./hack/release/manifests.sh dist

set -o errexit -o nounset -o pipefail
shopt -s extglob

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source hack/environment.sh
readonly dist=${1:?usage: manifests.sh DIRECTORY}
: "${VERSION:?set the version, such as v0.7.0}"
: "${KO_DOCKER_REPO:?set the image registry, such as your.registry/sidenote}"

# With a cache, ko builds an image once even if several manifests name it.
KOCACHE=$(mktemp -d)
export KOCACHE
trap 'rm -r "$KOCACHE"' EXIT
mkdir -p "$dist"

# write_manifest NAME PATH... builds the images that the manifests refer to, and writes NAME.yaml.
write_manifest() {
  local file=$dist/$1.yaml
  shift
  echo "Building the images of $file"
  run_quietly ko resolve --base-import-paths --tags="$VERSION" "${@/#/--filename=}" |
    sed "s|app.kubernetes.io/version: devel|app.kubernetes.io/version: $VERSION|" >"$file"
}

# KServe's users need no second InferenceService, so its files are released apart from the rest.
write_manifest release config/!(*inferenceservice*).yaml
write_manifest inferenceservice config/*inferenceservice*.yaml
for component in llminferenceservice monitoring table-volume; do
  write_manifest "$component" "config/$component"
done
# Never release table.yaml or table-direct.yaml again. They had the claim and the Trigger, which Argo CD and Flux would
# prune if a file of that name lacked them.
write_manifest table-server config/table
write_manifest table-server-direct config/table config/table-direct
write_manifest sample-table-trigger samples/table
write_manifest sample-deployment samples/deployment
write_manifest sample-judge samples/judge/cluster.yaml
write_manifest sample-gate samples/gate/{rbac,job}.yaml
write_manifest sample-gate-argo-rollouts samples/gate/{rbac,argo-rollouts}.yaml
write_manifest sample-gate-flagger samples/gate/{rbac,flagger}.yaml

sed -n "s|.*image: \($KO_DOCKER_REPO/\)|\1|p" "$dist"/*.yaml | sort -u >"$dist/images.txt"
