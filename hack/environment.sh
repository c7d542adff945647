# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Helpers for scripts that need a cluster with Sidenote installed. Source this file from the
# repository root.
#
# If both KUBECONFIG and KO_DOCKER_REPO are set, the scripts use that cluster (for example, kind).
# Otherwise, on a Linux host without Docker, they start the local cluster from hack/cluster.

# The same settings as in the Makefile, for scripts that are run directly.
export GOFLAGS='-trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-w' CGO_ENABLED=0 GOTOOLCHAIN=auto

log_step() {
  printf '\n\033[1m==> %s\033[0m\n' "$*"
}

fail() {
  printf '\n%s: %s\n' "$(basename "$0")" "$*" >&2
  exit 1
}

# go_test ARGUMENT... runs go test, and fails if a test goes missing. make lint runs go vet.
go_test() {
  go run ./hack/stricttest -vet=off "$@"
}

# run_quietly COMMAND... runs a command and prints its stderr only if it fails.
run_quietly() {
  local stderr_file status=0
  stderr_file=$(mktemp)
  "$@" 2>"$stderr_file" || status=$?
  if ((status != 0)); then
    cat "$stderr_file" >&2
  fi
  rm -f "$stderr_file"
  return "$status"
}

# uses_external_cluster succeeds if the environment points to a cluster that the user provides.
# The local cluster does not count, even if its variables are still set from an earlier run.
uses_external_cluster() {
  [[ -n ${KUBECONFIG:-} && -n ${KO_DOCKER_REPO:-} && ${KUBECONFIG} != "$PWD"/.cluster/* ]]
}

# check_external_cluster [--kserve|--standard] verifies that the required tools and CRDs are installed.
check_external_cluster() {
  local tool crd
  for tool in kubectl ko curl; do
    command -v "$tool" >/dev/null || fail "$tool not found in PATH"
  done
  if [[ ${1:-} != --standard ]]; then
    for crd in services.serving.knative.dev brokers.eventing.knative.dev; do
      kubectl get crd "$crd" >/dev/null || fail "Knative Serving and Eventing must be installed in the cluster"
    done
  fi
  if (($# > 0)); then
    kubectl get crd inferenceservices.serving.kserve.io >/dev/null || fail "KServe must be installed in the cluster"
  fi
}

# node_platforms prints the platforms of the cluster's nodes, such as linux/amd64,linux/arm64.
node_platforms() {
  kubectl get nodes -o 'jsonpath={range .items[*]}linux/{.status.nodeInfo.architecture}{"\n"}{end}' |
    sort -u | paste -s -d , -
}

# prepare_cluster [--kserve|--standard] points the environment at a cluster with Knative, with
# Knative and KServe, or with KServe only. It starts the local cluster if necessary.
prepare_cluster() {
  if uses_external_cluster; then
    log_step "Using the cluster in KUBECONFIG=$KUBECONFIG"
    check_external_cluster "$@"
    # ko builds for amd64 by default, but kind's nodes on an arm64 Mac are arm64.
    KO_DEFAULTPLATFORMS=${KO_DEFAULTPLATFORMS:-$(node_platforms)}
    export KO_DEFAULTPLATFORMS
    return
  fi

  if [[ $(uname) != Linux ]]; then
    fail 'no cluster configured: create one with kind (see docs/install/README.md)'
  fi
  if docker info >/dev/null 2>&1 && [[ ! -d .cluster ]]; then
    fail 'no cluster configured: create one with kind (see docs/install/README.md), or build one with "make up"'
  fi

  log_step 'Starting a local cluster without Docker (the first build takes about 20 minutes on 2 cores)'
  ./hack/cluster.sh up "$@"
  local exports
  exports=$(./hack/cluster.sh env)
  eval "$exports"
}

kserve_version() {
  go -C third_party/kserve list -m -f '{{.Version}}' github.com/kserve/kserve
}

# build_kserve_base pushes an image of KServe's own agent from the pinned module, and prints its reference.
# Tests use it in place of the published image.
build_kserve_base() {
  local version
  version=$(kserve_version)
  (cd third_party/kserve && KO_DOCKER_REPO=$KO_DOCKER_REPO/kserve \
    run_quietly ko build --sbom=none --base-import-paths --tags="$version" github.com/kserve/kserve/cmd/agent)
}

# install_sidenote installs Sidenote from this checkout and waits until it is ready.
install_sidenote() {
  log_step 'Installing Sidenote (the first image build takes a minute or two)'
  # The images get the same names as in the manifests that the tests of the installation pages apply.
  # Otherwise those tests would restart the control plane under the other tests.
  VERSION=devel run_quietly ko apply --sbom=none --base-import-paths --tags=devel -f config

  local deployment
  for deployment in controller inferenceservice-controller webhook; do
    kubectl -n sidenote-system rollout status "deployment/$deployment" --timeout=180s
  done

  # A terminating webhook pod keeps serving the API server's open connections with its old
  # configuration, so wait until the old pods are gone.
  local terminating_pods pod
  terminating_pods=$(kubectl -n sidenote-system get pods \
    -o 'jsonpath={range .items[?(@.metadata.deletionTimestamp)]}{.metadata.name}{" "}{end}')
  for pod in $terminating_pods; do
    kubectl -n sidenote-system wait "pod/$pod" --for=delete --timeout=330s
  done
}
