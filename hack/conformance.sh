#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs the steps of test/conformance through a Broker of the cluster in kubectl's current context,
# with the Sidenote that is installed there. It pushes two images to KO_DOCKER_REPO, and changes
# nothing in the cluster outside a namespace of its own. Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

export KUBECONFIG=${KUBECONFIG:-$HOME/.kube/config}
[[ -n ${KO_DOCKER_REPO:-} ]] || fail 'set KO_DOCKER_REPO to a registry from which the cluster can pull images'
check_external_cluster
kubectl get crd loggerbindings.bindings.sidenote.dev >/dev/null ||
  fail "Sidenote's control plane must be installed in the cluster: see docs/install/knative.md"

log_step "Testing the event contract in the context $(kubectl config current-context)"
go_test -tags=e2e -count=1 -timeout=30m -v -run='^TestEventContract$' ./test/e2e "$@"
