#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs Knative Serving's conformance tests twice: with Knative's queue-proxy, and with Sidenote's
# queue-proxy and logging enabled for every Service. It fails if a test passes only in the first run.
#
# Changing the queue-proxy image restarts the pods of all Knative Services in the cluster. See
# hack/environment.sh for how the cluster is selected. Arguments are passed to the test binaries,
# for example -test.run=TrafficSplit.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

# get_config NAMESPACE CONFIGMAP KEY prints a value from a ConfigMap.
get_config() {
  kubectl -n "$1" get configmap "$2" -o "jsonpath={.data.$3}"
}

# set_deployment_config IMAGE DEADLINE sets Knative's queue-proxy image and progress deadline.
set_deployment_config() {
  kubectl -n knative-serving patch configmap config-deployment \
    --patch "{\"data\": {\"queue-sidecar-image\": \"$1\", \"progress-deadline\": \"$2\"}}"
}

# set_mount_podinfo VALUE sets the feature flag that lets queue-proxy read its pod's annotations.
set_mount_podinfo() {
  kubectl -n knative-serving patch configmap config-features \
    --patch "{\"data\": {\"queueproxy.mount-podinfo\": \"$1\"}}"
}

cleanup() {
  set_deployment_config "$original_image" "${original_deadline:-600s}"
  set_mount_podinfo "${original_mount_podinfo:-disabled}"
  kubectl delete --wait=false -f "$serving_dir/test/config/cluster-resources.yaml"
  rm -r "$work_dir"
}

# run_conformance_tests NAME ARGUMENT... writes the test output to bin/conformance-NAME.log, and the
# sorted names of the passing tests to $work_dir/NAME.
run_conformance_tests() {
  local name=$1
  local log_file=bin/conformance-$name.log
  local suite
  shift

  log_step "Running the conformance tests with the $name queue-proxy (output: $log_file)"
  mkdir -p bin
  for suite in api runtime; do
    SYSTEM_NAMESPACE=knative-serving "$work_dir/$suite.test" \
      -test.v -test.parallel=6 -test.timeout=30m -disable-logstream \
      -imagetemplate="$image_template" "${ingress_flags[@]}" "$@" 2>&1 || true
  done | tee "$log_file" | grep --line-buffered '^--- ' || true

  sed -n 's/^--- PASS: \([^ ]*\).*/\1/p' "$log_file" | sort >"$work_dir/$name"
  [[ -s $work_dir/$name ]] || fail "no test passed: see $log_file"
}

prepare_cluster
install_sidenote

# Build in a copy of the module, because the tests need dependencies that third_party/knative lacks.
work_dir=$(mktemp -d)
cp third_party/knative/{go.mod,go.sum,.ko.yaml} "$work_dir"
export GOFLAGS="$GOFLAGS -mod=mod"
serving_dir=$(go -C "$work_dir" mod download -json knative.dev/serving | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')

original_image=$(get_config knative-serving config-deployment queue-sidecar-image)
original_deadline=$(get_config knative-serving config-deployment progress-deadline)
original_mount_podinfo=$(get_config knative-serving config-features 'queueproxy\.mount-podinfo')
trap cleanup EXIT

log_step "Building Knative's conformance tests and test images"
for suite in api/v1 runtime; do
  go -C "$work_dir" test -c -tags=e2e -o "${suite%/*}.test" "knative.dev/serving/test/conformance/$suite"
done

# The tests expect image digests, but Knative does not resolve tags for a local registry, so the
# template maps each image name to a digest. The image "invalidhelloworld" must not exist.
image_template="{{if eq .Name \"invalidhelloworld\"}}$KO_DOCKER_REPO/absent@sha256:$(printf '%064d' 0){{end}}"
test_images=(
  autoscale failing hellovolume helloworld pizzaplanetv1 pizzaplanetv2 readiness runtime singlethreaded timeout volumes
  multicontainer/servingcontainer multicontainer/sidecarcontainer
)
for name in "${test_images[@]}"; do
  image=$(cd "$work_dir" && run_quietly ko build --sbom=none "knative.dev/serving/test/test_images/$name")
  image_template+="{{if eq .Name \"${name#*/}\"}}$image{{end}}"
done
kubectl apply -f "$serving_dir/test/config/cluster-resources.yaml" -f "$serving_dir/test/config/test-resources.yaml"

ingress_flags=(-resolvabledomain)
if [[ -n ${SIDENOTE_INGRESS:-} ]]; then
  # The tests read the ingress port from the nodePort of a Service.
  ingress_address=${SIDENOTE_INGRESS#*://}
  kubectl -n serving-tests create service nodeport ingress --tcp=80 --node-port="${ingress_address##*:}"
  export GATEWAY_OVERRIDE=ingress GATEWAY_NAMESPACE_OVERRIDE=serving-tests
  ingress_flags=(-ingressendpoint="${ingress_address%:*}")
fi

# First run: Knative's queue-proxy, as the baseline.
set_deployment_config "$original_image" 90s
run_conformance_tests knative "$@"

# Second run: Sidenote's queue-proxy, with a LoggerBinding that selects every Service.
set_mount_podinfo allowed
set_deployment_config "$(get_config sidenote-system config-agent queue-proxy-image)" 90s
kubectl label namespace serving-tests bindings.sidenote.dev/include=true
kubectl -n serving-tests apply -f - <<YAML
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: default}
---
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: all}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {}
YAML
kubectl -n serving-tests wait loggerbinding all --for=condition=Ready --timeout=5m

# Check that the binding takes effect. Otherwise the second run would only repeat the first.
probe_service='{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: model},'
probe_service+=' spec: {template: {spec: {containers: [{image: model}]}}}}'
kubectl -n serving-tests create --dry-run=server -o json -f - <<<"$probe_service" |
  grep '"bindings.sidenote.dev/agent"' >/dev/null ||
  fail "the LoggerBinding does not enable the agent in queue-proxy"
run_conformance_tests sidenote "$@"

regressions=$(comm -23 "$work_dir/knative" "$work_dir/sidenote")
[[ -z $regressions ]] || fail "these tests pass only with Knative's queue-proxy: $regressions"
log_step "$(wc -l <"$work_dir/knative") tests passed with Knative's queue-proxy," \
  "$(wc -l <"$work_dir/sidenote") with Sidenote's"
