#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs the LoggerBinding end-to-end tests against KServe's controller. See hack/environment.sh
# for how the cluster is selected. Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

prepare_cluster --kserve
install_sidenote
run_quietly ko apply --sbom=none -f samples/kserve/100-runtime.yaml

log_step 'Running the end-to-end tests with KServe'
go_test -tags=e2e,kserve -count=1 -timeout=30m -run='^TestKServe' ./test/e2e "$@"
