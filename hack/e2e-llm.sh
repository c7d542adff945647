#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs the end-to-end tests that need KServe's LLMInferenceService controller, on the local cluster
# without Knative. Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

prepare_cluster --standard

log_step "Installing KServe's LLMInferenceService controller (the first build takes about 5 minutes)"
run_quietly test/integration/llminferenceservice/install-kserve.sh

log_step 'Running the end-to-end tests with LLMInferenceService'
go_test -tags=e2e,llm -count=1 -timeout=30m -run='^TestLLM' ./test/e2e "$@"
