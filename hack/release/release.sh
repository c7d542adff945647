#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Builds the release VERSION in dist: the manifests and charts of manifests.sh, signed
# images, and the CLI. With PUBLISH=true on the version's tag, it also uploads the
# release to GitHub.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
./hack/release/manifests.sh

echo 'Building cosign, syft and goreleaser. The first build takes up to 30 minutes.'
GOBIN=$PWD/bin/release go -C hack/release install tool
export PATH=$PWD/bin/release:$PATH

# A published release is signed with the workflow's OIDC identity. A dry run uses a throwaway key.
export COSIGN_FLAGS=
if [[ ${PUBLISH:-} != true ]]; then
  COSIGN_PASSWORD= cosign generate-key-pair --output-key-prefix=dist/dry-run
  export COSIGN_PASSWORD= COSIGN_FLAGS='--key=dist/dry-run.key --use-signing-config=false --tlog-upload=false'
fi
sort -u dist/chart/*.images | grep . | xargs cosign sign --yes $COSIGN_FLAGS

if [[ ${PUBLISH:-} == true ]]; then
  goreleaser release
else
  goreleaser release --snapshot
fi
