# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: apps/v1
kind: Deployment
metadata:
  name: webhook
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
spec:
  # All replicas serve admission requests. The leader also manages the certificate and the webhook
  # configurations.
  replicas: 2
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: sidenote
      app.kubernetes.io/component: webhook
  template:
    metadata:
      labels:
        app.kubernetes.io/name: sidenote
        app.kubernetes.io/component: webhook
        app.kubernetes.io/version: devel
    spec:
      serviceAccountName: webhook
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      # Spread the replicas across zones and nodes where possible. A single-node cluster runs both.
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: sidenote
            app.kubernetes.io/component: webhook
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: sidenote
            app.kubernetes.io/component: webhook
      containers:
      - name: webhook
        image: ko://github.com/sidenote-dev/sidenote/cmd/webhook
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: SYSTEM_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: CONFIG_LOGGING_NAME
          value: config-logging
        - name: CONFIG_OBSERVABILITY_NAME
          value: config-observability
        # A new Revision may need a read of its sink, and a restore creates many at once. A read that
        # is throttled for too long leaves the Revision without the sink's address.
        - name: KUBE_API_QPS
          value: "200"
        - name: KUBE_API_BURST
          value: "400"
        - name: WEBHOOK_NAME
          value: webhook
        - name: WEBHOOK_PORT
          value: "8443"
        # The namespace of Knative Serving, whose configuration determines what is valid in a
        # Knative Service.
        - name: SERVING_NAMESPACE
          value: knative-serving
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
          limits:
            cpu: "1"
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop: ["ALL"]
          seccompProfile:
            type: RuntimeDefault
        ports:
        - name: metrics
          containerPort: 9090
        - name: profiling
          containerPort: 8008
        - name: https-webhook
          containerPort: 8443
        readinessProbe:
          periodSeconds: 1
          httpGet:
            scheme: HTTPS
            port: https-webhook
        livenessProbe:
          initialDelaySeconds: 20
          periodSeconds: 10
          failureThreshold: 6
          httpGet:
            scheme: HTTPS
            port: https-webhook
      # The webhook keeps serving while its endpoint is being removed from the Service.
      terminationGracePeriodSeconds: 300
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: webhook
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
spec:
  minAvailable: 1
  # An unready replica adds no availability, so it must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: sidenote
      app.kubernetes.io/component: webhook
