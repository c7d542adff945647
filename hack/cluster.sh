#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs a command of hack/cluster, such as "up". This script checks the host, because that program
# compiles only for Linux.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."

refuse() {
  cat >&2 <<END
cluster: $1.
For a cluster, you can use kind instead: see docs/install/README.md.
For tests on an API server without nodes, you can set KUBEBUILDER_ASSETS instead: see test/README.md.
END
  exit 1
}

platform=$(uname -sm)
if [[ $platform != 'Linux x86_64' ]]; then
  refuse "Kubernetes, ko and crane are pinned only for Linux x86_64, and this host is $platform"
fi
if [[ ${1:-} == up || ${1:-} == build ]] && ! command -v micromamba >/dev/null; then
  refuse 'fetching Kubernetes, ko and crane needs micromamba in PATH: install it from https://mamba.readthedocs.io'
fi

exec go -C hack/cluster run . "$@"
