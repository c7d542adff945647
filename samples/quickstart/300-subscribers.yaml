# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# One subscriber for each of two teams. Each prints the events that it receives.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ai-platform
  namespace: sidenote-quickstart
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
  namespace: sidenote-quickstart
spec:
  selector: {app: ai-platform}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fraud-detection
  namespace: sidenote-quickstart
spec:
  selector:
    matchLabels: {app: fraud-detection}
  template:
    metadata:
      labels: {app: fraud-detection}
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
  name: fraud-detection
  namespace: sidenote-quickstart
spec:
  selector: {app: fraud-detection}
  ports: [{port: 80, targetPort: 8080}]
