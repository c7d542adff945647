# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: apps/v1
kind: Deployment
metadata:
  name: inferenceservice-controller
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: inferenceservice-controller
    app.kubernetes.io/version: devel
spec:
  # Every replica serves settings. While none answers, a new pod of a model logs by its arguments.
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: sidenote
      app.kubernetes.io/component: inferenceservice-controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: sidenote
        app.kubernetes.io/component: inferenceservice-controller
        app.kubernetes.io/version: devel
    spec:
      serviceAccountName: inferenceservice-controller
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      # Prefer to run replicas on different nodes.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: sidenote
                  app.kubernetes.io/component: inferenceservice-controller
      containers:
      - name: inferenceservice-controller
        image: ko://github.com/sidenote-dev/sidenote/cmd/inferenceservice-controller
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: SYSTEM_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        # The namespace of Knative Eventing, whose CA trust bundles Sidenote also uses.
        - name: EVENTING_NAMESPACE
          value: knative-eventing
        # The namespace of Knative Serving, whose configuration determines what is valid in a
        # Knative Service.
        - name: SERVING_NAMESPACE
          value: knative-serving
        - name: CONFIG_LOGGING_NAME
          value: config-logging
        - name: CONFIG_OBSERVABILITY_NAME
          value: config-observability
        # A change to a trust bundle or the default sink resyncs every InferenceService. client-go's
        # default of 5 QPS is too low for that.
        - name: KUBE_API_QPS
          value: "50"
        - name: KUBE_API_BURST
          value: "100"
        # Set below the memory limit, so that in a cluster with thousands of models the Go runtime
        # collects garbage before the controller is OOM-killed.
        - name: GOMEMLIMIT
          value: 400MiB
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
        - name: probes
          containerPort: 8080
        - name: settings
          containerPort: 8081
        readinessProbe:
          periodSeconds: 5
          httpGet:
            path: /readiness
            port: probes
        livenessProbe:
          periodSeconds: 10
          failureThreshold: 6
          httpGet:
            path: /health
            port: probes
---
# The settings server, which sidecars poll for their dynamic settings.
apiVersion: v1
kind: Service
metadata:
  name: inferenceservice-controller
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: inferenceservice-controller
    app.kubernetes.io/version: devel
spec:
  selector:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: inferenceservice-controller
  ports:
  - name: http
    port: 80
    targetPort: settings
