# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Puts the sidecar in front of llm-d's routing sidecar, for a model with disaggregated prefill:
#   spec: {baseRefs: [{name: sidenote}, {name: sidenote-disaggregated}]}
# The routing sidecar calls the prefill pod and rewrites the request and the response, so only a hop
# in front of it sees what the client sees.
#
# This cannot be a part of the config "sidenote". KServe merges containers before it evaluates
# templates, so every other model would get a container without an image.
apiVersion: serving.kserve.io/v1alpha2
kind: LLMInferenceServiceConfig
metadata:
  name: sidenote-disaggregated
spec:
  template:
    initContainers:
      - name: llm-d-routing-sidecar
        # This overrides the --port in KServe's command. The probes follow, so that they never wait
        # behind the requests of a full sidecar. KServe sets no startup probe here.
        args: [--port=8002]
        livenessProbe: {httpGet: {port: 8002}}
        readinessProbe: {httpGet: {port: 8002}}
    containers:
      - name: main
        # Moves vLLM and its probes back to the port on which the routing sidecar expects it.
        args: [--port=8001]
        env: [{name: VLLM_ADDITIONAL_ARGS, value: --port=8001}]
        startupProbe: {httpGet: {port: 8001}}
        livenessProbe: {httpGet: {port: 8001}}
        readinessProbe: {httpGet: {port: 8001}}
