#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs the end-to-end tests. See hack/environment.sh for how the cluster is selected.
# Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

prepare_cluster
install_sidenote

log_step 'Running the end-to-end tests'
# With more than 10 tests in parallel, their pods request more CPU than a two-core node has.
go_test -tags=e2e -count=1 -parallel=10 -timeout=1h ./test/e2e "$@"
