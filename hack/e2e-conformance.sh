#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs Knative Serving's conformance tests twice: with its queue-proxy, and with ours and a logger for each service. It
# fails if a test passes with the first only. It uses the cluster of KUBECONFIG and KO_DOCKER_REPO, such as kind, and
# starts the pods of all models anew. Arguments go to the tests, such as -test.run=TrafficSplit.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

prepare_cluster
install_sidenote

# A copy of the module, because the tests need more of its dependencies than the cluster does.
work=$(mktemp -d)
cp third_party/knative/{go.mod,go.sum,.ko.yaml} "$work"
export GOFLAGS="$GOFLAGS -mod=mod"
serving=$(go -C "$work" mod download -json knative.dev/serving | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')

get() { kubectl -n "$1" get configmap "$2" -o "jsonpath={.data.$3}"; }
# deploy_with IMAGE DEADLINE sets the queue-proxy, and how long Knative waits for a pod that doesn't start.
deploy_with() {
  kubectl -n knative-serving patch configmap config-deployment --patch "{\"data\": {\"queue-sidecar-image\": \"$1\", \"progress-deadline\": \"$2\"}}"
}
knatives=$(get knative-serving config-deployment queue-sidecar-image)
deadline=$(get knative-serving config-deployment progress-deadline)
# pod_info VALUE says whether queue-proxy may read the annotations of its pod.
pod_info() { kubectl -n knative-serving patch configmap config-features --patch "{\"data\": {\"queueproxy.mount-podinfo\": \"$1\"}}"; }
feature=$(get knative-serving config-features 'queueproxy\.mount-podinfo')
trap 'deploy_with "$knatives" "${deadline:-600s}"; pod_info "${feature:-disabled}"; kubectl delete --wait=false -f "$serving/test/config/cluster-resources.yaml"; rm -r "$work"' EXIT

say "Building Knative's tests and their images"
for suite in api/v1 runtime; do
  go -C "$work" test -c -tags=e2e -o "${suite%/*}.test" "knative.dev/serving/test/conformance/$suite"
done
# Tests expect digests, which Knative doesn't look up in a local registry. One image must be absent.
images="{{if eq .Name \"invalidhelloworld\"}}$KO_DOCKER_REPO/absent@sha256:$(printf '%064d' 0){{end}}"
for name in autoscale failing hellovolume helloworld pizzaplanetv1 pizzaplanetv2 readiness runtime singlethreaded timeout volumes \
  multicontainer/servingcontainer multicontainer/sidecarcontainer; do
  image=$(cd "$work" && quietly ko build --sbom=none "knative.dev/serving/test/test_images/$name")
  images+="{{if eq .Name \"${name#*/}\"}}$image{{end}}"
done
kubectl apply -f "$serving/test/config/cluster-resources.yaml" -f "$serving/test/config/test-resources.yaml"

ingress=(-resolvabledomain)
if [[ -n ${SIDENOTE_INGRESS:-} ]]; then
  # The tests take the port of the ingress from the node port of a Service.
  address=${SIDENOTE_INGRESS#*://}
  kubectl -n serving-tests create service nodeport ingress --tcp=80 --node-port="${address##*:}"
  export GATEWAY_OVERRIDE=ingress GATEWAY_NAMESPACE_OVERRIDE=serving-tests
  ingress=(-ingressendpoint="${address%:*}")
fi

# run NAME ARGUMENT... writes the output of the tests to bin/conformance-NAME.log, and the names of those that pass to NAME.
run() {
  local log=bin/conformance-$1.log suite
  say "Running the tests with the queue-proxy of $1; $log has their output"
  mkdir -p bin
  for suite in api runtime; do
    SYSTEM_NAMESPACE=knative-serving "$work/$suite.test" -test.v -test.parallel=6 -test.timeout=30m -disable-logstream \
      -imagetemplate="$images" "${ingress[@]}" "${@:2}" 2>&1 || true
  done | tee "$log" | grep --line-buffered '^--- ' || true
  sed -n 's/^--- PASS: \([^ ]*\).*/\1/p' "$log" | sort >"$work/$1"
  [[ -s $work/$1 ]] || fail "no test passes: see $log"
}

deploy_with "$knatives" 90s
run knative "$@"

pod_info allowed
deploy_with "$(get sidenote-system config-agent queue-proxy-image)" 90s
kubectl label namespace serving-tests bindings.sidenote.dev/include=true
kubectl -n serving-tests apply -f - <<YAML
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: default}
---
apiVersion: bindings.sidenote.dev/v1alpha1
kind: LoggerBinding
metadata: {name: all}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {}
YAML
kubectl -n serving-tests wait loggerbinding all --for=condition=Ready --timeout=5m
# Without this, both runs could be the same.
kubectl -n serving-tests create --dry-run=server -o json -f - <<YAML | grep '"bindings.sidenote.dev/agent"' >/dev/null || fail "services don't get the agent in queue-proxy"
{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: model}, spec: {template: {spec: {containers: [{image: model}]}}}}
YAML
run sidenote "$@"

worse=$(comm -23 "$work/knative" "$work/sidenote")
[[ -z $worse ]] || fail "these pass with Knative's queue-proxy only: $worse"
say "$(wc -l <"$work/knative") tests pass with Knative's queue-proxy, and $(wc -l <"$work/sidenote") with ours"
