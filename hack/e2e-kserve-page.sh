#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Follows docs/install/kserve.md with Knative and on Kubeflow, without Sidenote's control plane. See
# hack/environment.sh for how the cluster is selected. Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

prepare_cluster --kserve

log_step 'Following the installation steps for KServe and Kubeflow'
go_test -tags=e2e,kserve -count=1 -timeout=30m -run='^TestKServePage' ./test/e2e "$@"
