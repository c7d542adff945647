# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Puts the agent in front of each LLMInferenceService of KServe that names it:
#   spec: {baseRefs: [{name: sidenote}]}
# KServe fills in what is in {{ }}, for each model. docs/install/llminferenceservice.md has more.
apiVersion: serving.kserve.io/v1alpha2
kind: LLMInferenceServiceConfig
metadata:
  name: sidenote
  # For the models of all namespaces. In a model's own namespace, it is for those there.
  namespace: kserve
spec:
  template:
    containers:
      - name: main
        # vLLM leaves its port to the agent, and takes 8002. A model may replace one of the two.
        args: [--port=8002]
        env: [{name: VLLM_ADDITIONAL_ARGS, value: --port=8002}]
    initContainers:
      - name: sidenote-agent
        image: ko://github.com/sidenote-dev/sidenote/cmd/agent
        restartPolicy: Always
        args:
          - --listen=
          # Behind llm-d's sidecar it is 8001.
          - --port={{ if .Spec.Prefill }}8001{{ else }}8000{{ end }}
          - --target={{ if .GlobalConfig.EnableTLS }}https{{ else }}http{{ end }}://127.0.0.1:8002
          - --tls-dir={{ if .GlobalConfig.EnableTLS }}/var/run/kserve/tls{{ end }}
          - --sink=http://broker-ingress.knative-eventing.svc.cluster.local/{{ .ObjectMeta.Namespace }}/default
          # The attributes of events, from the model's annotations. KServe fills them into JSON as they are, so they
          # are quoted twice: for the settings, and for that.
          - |-
            --settings=
            metadata:
              team: {{ with printf `%q` (printf `%q` (index .ObjectMeta.Annotations `team`)) }}{{ slice . 1 (len (slice . 1)) }}{{ end }}
              owner: {{ with printf `%q` (printf `%q` (index .ObjectMeta.Annotations `owner`)) }}{{ slice . 1 (len (slice . 1)) }}{{ end }}
            service: {{ .ObjectMeta.Name }}
            inferenceService: {{ .ObjectMeta.Name }}
            namespace: {{ .ObjectMeta.Namespace }}
          # The ConfigMap of the model's namespace replaces the other settings while the model runs.
          - --settings-url=file:///etc/sidenote/settings
        volumeMounts:
          - {name: sidenote, mountPath: /etc/sidenote}
          - {name: tls-certs, mountPath: /var/run/kserve/tls, readOnly: true}
        resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 128Mi}}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
    volumes:
      - name: sidenote
        configMap: {name: sidenote, optional: true}
