#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Builds a release in dist and a second build, then installs, upgrades and uninstalls from their
# files. The cluster must not have Sidenote: see hack/environment.sh for how it is selected.
# Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh
readonly upgrade_dir=$PWD/bin/e2e/upgrade

# The local cluster's base image is for one architecture. It has no program, so it fits the other too.
use_base_image_for_both_architectures() {
  local index=${KO_DEFAULTBASEIMAGE%:*}:release arch
  for arch in amd64 arm64; do
    run_quietly crane mutate "$KO_DEFAULTBASEIMAGE" --set-platform="linux/$arch" --tag="$index-$arch"
  done
  run_quietly crane index append --manifest="$index-amd64,$index-arm64" --tag="$index"
  export KO_DEFAULTBASEIMAGE=$index
}

prepare_cluster --kserve
if ! uses_external_cluster; then
  use_base_image_for_both_architectures
fi
KSERVE_IMAGE=$(KO_DEFAULTPLATFORMS=linux/amd64,linux/arm64 build_kserve_base)
export KSERVE_IMAGE

make manifests VERSION=v0.7.1
rm -rf "$upgrade_dir"
mkdir -p "$upgrade_dir"
mv dist/* "$upgrade_dir"
env -u KO_DEFAULTPLATFORMS make release VERSION=v0.7.0

log_step 'Installing, upgrading and uninstalling the release'
export PATH=$PWD/bin/release:$PATH
go_test -tags=e2e,kserve,release -count=1 -timeout=30m -run='^TestRelease$' ./test/e2e "$@"
