#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Demonstrates Sidenote on a cluster, starting from a fresh clone. It installs Sidenote and
# samples/quickstart, sends a prediction request, and prints the two events that a subscriber
# receives. It is safe to run repeatedly.
#
# It uses the cluster in KUBECONFIG and the registry in KO_DOCKER_REPO (for example, kind). That
# requires Knative Serving and Eventing in the cluster, and kubectl and ko in PATH. On a host without
# Docker, it builds a local cluster instead (see hack/cluster).

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

# Fully qualified, because KServe also defines an InferenceService.
readonly resource=inferenceservices.serving.kubeflow.org
readonly namespace=sidenote-quickstart
readonly model=my-model
readonly predict_path=/v1/models/my-model:predict
readonly request_body='{"instances": [[1, 1], [-1, -1]]}'

# The curl arguments that address the model. Set by resolve_model_endpoint.
curl_args=()
port_forward_pid=

stop_port_forward() {
  if [[ -n $port_forward_pid ]]; then
    kill "$port_forward_pid" 2>/dev/null || true
  fi
}
trap stop_port_forward EXIT

# get_model_field JSONPATH prints a field of the sample's InferenceService.
get_model_field() {
  kubectl -n "$namespace" get "$resource" "$model" -o jsonpath="$1"
}

apply_sample() {
  log_step 'Applying samples/quickstart: a Broker, two subscribers and a model'
  local manifests attempts_left=30
  manifests=$(run_quietly ko resolve --sbom=none -Rf samples/quickstart/)
  kubectl apply -f samples/quickstart/100-namespace.yaml

  # The webhook generates its certificate after it starts. Retry a dry run until it is serving.
  until kubectl apply --dry-run=server -f - <<<"$manifests" >/dev/null 2>&1 || ((--attempts_left == 0)); do
    sleep 2
  done
  kubectl apply -f - <<<"$manifests"

  kubectl -n "$namespace" wait deployment --all --for=condition=Available --timeout=180s
  kubectl -n "$namespace" wait broker --all --for=condition=Ready --timeout=180s
  kubectl -n "$namespace" wait trigger --all --for=condition=Ready --timeout=180s
  kubectl -n "$namespace" wait "$resource/$model" --for=condition=Ready --timeout=300s ||
    fail "the model is not ready: $(get_model_field '{.status.conditions[?(@.type=="Ready")].message}')"
}

# resolve_model_endpoint sets curl_args to the first of these that is available:
#   1. the ingress in SIDENOTE_INGRESS, which the local cluster sets
#   2. the model's URL, if it is reachable from this host
#   3. a port-forward to the Revision's private Service, which bypasses the ingress
resolve_model_endpoint() {
  local url
  url=$(get_model_field '{.status.url}')
  if [[ -n ${SIDENOTE_INGRESS:-} ]]; then
    curl_args=(-H "Host: ${url#*://}" "$SIDENOTE_INGRESS$predict_path")
    return
  fi

  curl_args=("$url$predict_path")
  if curl -sf -o /dev/null --max-time 30 -d "$request_body" "${curl_args[@]}"; then
    return
  fi

  echo "$url is not reachable from this host; using a port-forward instead."
  echo "To use the ingress, set SIDENOTE_INGRESS to its URL, for example http://127.0.0.1:8080."
  local revision port=8081
  revision=$(get_model_field '{.status.components.predictor.latestReadyRevision}')
  kubectl -n "$namespace" wait pod -l "serving.knative.dev/revision=$revision" \
    --for=condition=Ready --timeout=1s >/dev/null ||
    fail "the model is scaled to zero and a port-forward cannot activate it:" \
      "set SIDENOTE_INGRESS, or delete the InferenceService and try again"
  kubectl -n "$namespace" port-forward "service/$revision-private" "$port:80" >/dev/null &
  port_forward_pid=$!
  curl_args=("http://127.0.0.1:$port$predict_path")
}

# send_prediction retries, because an ingress can return 404 for a moment after the model is Ready.
send_prediction() {
  curl -sSf --max-time 60 --retry 10 --retry-delay 1 --retry-all-errors \
    -H 'Content-Type: application/json' -d "$request_body" "${curl_args[@]}"
}

# subscriber_logs DEPLOYMENT SINCE prints the events that a subscriber received since a timestamp.
subscriber_logs() {
  kubectl -n "$namespace" logs "deployment/$1" --since-time="$2"
}

# show_events sends predictions until both the request and the response event arrive. A Trigger that
# is Ready still drops events for a few seconds, until the Broker has loaded the Trigger.
show_events() {
  log_step "Sending a prediction request: POST $request_body"
  local start_time response events event_count
  for _ in {1..20}; do
    sleep 1 # --since-time has a resolution of one second.
    start_time=$(date -u +%Y-%m-%dT%H:%M:%SZ)
    response=$(send_prediction) ||
      fail "the prediction request failed: see kubectl -n $namespace describe $resource $model"

    for _ in {1..3}; do
      sleep 1
      events=$(subscriber_logs ai-platform "$start_time")
      event_count=$(grep -c '"specversion"' <<<"$events" || true)
      if ((event_count >= 2)); then
        echo "$response"
        log_step 'Events received by the subscriber of the Trigger team=ai-platform'
        echo "$events"
        log_step 'Events received by the subscriber of the Trigger team=fraud-detection'
        events=$(subscriber_logs fraud-detection "$start_time")
        echo "${events:-(none)}"
        return
      fi
    done
  done
  fail "no events arrived: see kubectl -n $namespace describe $resource $model"
}

show_next_steps() {
  log_step 'Next steps'
  uses_external_cluster || echo '  eval "$(./hack/cluster.sh env)"'
  cat <<EOF
  kubectl -n $namespace get $resource
  kubectl -n $namespace logs -f deployment/fraud-detection &
  kubectl -n $namespace annotate $resource $model team=fraud-detection --overwrite
  # After a few seconds the other team receives the events, without a new Revision:
EOF
  if [[ -n $port_forward_pid ]]; then
    cat <<EOF
  revision=\$(kubectl -n $namespace get $resource $model -o jsonpath='{.status.components.predictor.latestReadyRevision}')
  kubectl -n $namespace port-forward "service/\$revision-private" 8082:80 &
EOF
    curl_args=("http://127.0.0.1:8082$predict_path")
  fi
  cat <<EOF
  curl -H 'Content-Type: application/json' -d '$request_body' $(printf '%q ' "${curl_args[@]}")
EOF
  echo '  # To run the sidecar inside queue-proxy, see docs/install/queue-proxy.md.'
  uses_external_cluster || echo '  ./hack/cluster.sh down'
}

prepare_cluster
install_sidenote
apply_sample
resolve_model_endpoint
show_events
show_next_steps
