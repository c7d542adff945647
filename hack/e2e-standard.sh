#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs the end-to-end tests that need KServe in Standard mode, and no Knative. See
# hack/environment.sh for how the cluster is selected. Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

prepare_cluster --standard

log_step 'Running the end-to-end tests without Knative'
go_test -tags=e2e,kserve,standard -count=1 -timeout=30m -run='^TestStandard' ./test/e2e "$@"
