#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Pushes the image agent-kserve of VERSION to KO_DOCKER_REPO, and prints its reference. The image is
# Sidenote's agent as one layer on KSERVE_IMAGE, which defaults to KServe's agent of the pinned version.
#
# ko cannot build it: ko would overwrite /ko-app/agent, and sets no variables in an image.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source hack/environment.sh
: "${VERSION:?set the version, such as v0.7.0}"
: "${KO_DOCKER_REPO:?set the image registry, such as your.registry/sidenote}"

base=${KSERVE_IMAGE:-kserve/agent:$(kserve_version)}
[[ ${base%@*} =~ :([^:/]+)$ ]] || fail "KSERVE_IMAGE is \"$base\": give it a tag, as in kserve/agent:v0.20.0"
image=$KO_DOCKER_REPO/agent-kserve:$VERSION-kserve-${BASH_REMATCH[1]}
platforms=${KO_DEFAULTPLATFORMS:-linux/amd64,linux/arm64}

work_dir=$(mktemp -d)
trap 'rm -r "$work_dir"' EXIT
if ! command -v crane >/dev/null; then
  go -C hack/release build -o "$work_dir/" github.com/google/go-containerregistry/cmd/crane
  PATH=$work_dir:$PATH
fi
mkdir "$work_dir/sidenote"
cp LICENSE third_party/LICENSES.txt "$work_dir/sidenote"

manifests=()
for platform in ${platforms//,/ }; do
  arch=$(cut -d/ -f2 <<<"$platform")
  GOOS=linux GOARCH=$arch go build -ldflags="-s -w -X main.version=$VERSION" -o "$work_dir/sidenote/" ./cmd/agent
  # KServe runs its agent as the model's user.
  chmod -R a+rX "$work_dir/sidenote"
  tar -cf "$work_dir/layer.tar" -C "$work_dir" sidenote
  manifest=$(run_quietly crane mutate "$base" --platform="$platform" --append="$work_dir/layer.tar" \
    --entrypoint=/sidenote/agent --env=KSERVE_AGENT=/ko-app/agent --tag="$image-$arch")
  manifests+=(--manifest="$manifest")
done
index=$(run_quietly crane index append "${manifests[@]}" --tag="$image")
echo "$image@${index#*@}"
