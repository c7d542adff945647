# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# A subscriber that prints the events from the ai-platform team's models.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ai-platform
  namespace: sidenote-kserve
spec:
  selector:
    matchLabels: {app: ai-platform}
  template:
    metadata:
      labels: {app: ai-platform}
    spec:
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: event-display
          image: ko://github.com/sidenote-dev/sidenote/test/test_images/event-display
          ports: [{containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: 8080}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: ai-platform
  namespace: sidenote-kserve
spec:
  selector: {app: ai-platform}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: ai-platform
  namespace: sidenote-kserve
spec:
  broker: default
  filter:
    attributes: {team: ai-platform}
  subscriber:
    ref: {apiVersion: v1, kind: Service, name: ai-platform}
