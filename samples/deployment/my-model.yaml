# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# A model server with Sidenote as a native sidecar. It needs Kubernetes 1.33, but no KServe, Knative or controller.
# See docs/install/deployment.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: my-model
spec:
  selector:
    matchLabels: {app: my-model}
  template:
    metadata:
      labels: {app: my-model}
      # The sidecar reads the annotations of its pod, not the Deployment's annotations.
      annotations: {team: risk}
    spec:
      # The model's preStop sleep, plus the longest request, plus 300 s for the sidecar to wait for a sink that is down.
      terminationGracePeriodSeconds: 430
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: sidenote-agent
          image: ko://github.com/sidenote-dev/sidenote/cmd/agent
          restartPolicy: Always
          args:
            - --listen=0.0.0.0
            - --target=http://127.0.0.1:8000
            - --sink=http://sidenote-table
            - --metadata=team=$(TEAM)
            - "--settings={service: my-model, namespace: $(NAMESPACE)}"
          env:
            - {name: TEAM, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['team']"}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          ports: [{name: http, containerPort: 9081}]
          readinessProbe: {httpGet: {path: /readyz, port: 9082}, periodSeconds: 2}
          lifecycle: {preStop: {httpGet: {path: /prestop, port: 9082}}}
          resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 512Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      containers:
        # A stand-in for your model server, on vLLM's port.
        - name: model
          image: ko://github.com/sidenote-dev/sidenote/test/test_images/model
          env: [{name: PORT, value: "8000"}]
          # This port must not be named "http", or the Service would bypass the sidecar.
          ports: [{name: model, containerPort: 8000}]
          readinessProbe: {httpGet: {path: /v2/health/ready, port: model}, periodSeconds: 2}
          # Keeps serving until the Service has stopped sending requests to this pod.
          lifecycle: {preStop: {sleep: {seconds: 10}}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
---
apiVersion: v1
kind: Service
metadata:
  name: my-model
spec:
  selector: {app: my-model}
  ports: [{port: 80, targetPort: http}]
