# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Scrapes the sidecars in all namespaces.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: sidenote-agents
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/version: devel
spec:
  namespaceSelector: {any: true}
  selector: {}
  podMetricsEndpoints:
  # Knative allows only one container port per pod, so the metrics port is not declared and cannot
  # be selected by name. Instead, keep the target of the sidecar container's serving port, and rewrite
  # its address to the metrics port.
  - relabelings:
    # Also keep the "agent" container that KServe injects, if it runs Sidenote's image and its
    # logger's URL has #sidenote or sidenote+. A pod does not show KServe's defaultUrl, so an empty URL counts too.
    - action: keep
      sourceLabels:
      - __meta_kubernetes_pod_container_name
      - __meta_kubernetes_pod_container_image
      - __meta_kubernetes_pod_annotation_internal_serving_kserve_io_logger
      - __meta_kubernetes_pod_annotation_internal_serving_kserve_io_logger_sink_url
      regex: sidenote-agent;.*|agent;.*sidenote.*;true;(.*#sidenote.*|sidenote\+.*)?
    - sourceLabels: [__address__]
      regex: (.+):\d+
      targetLabel: __address__
      replacement: $1:9082
    # The service label is the name of the Knative Service or, without Knative, of KServe's
    # Deployment or LLMInferenceService.
    - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_part_of, __meta_kubernetes_pod_label_app_kubernetes_io_name]
      regex: llminferenceservice;(.+)
      targetLabel: service
    - sourceLabels: [__meta_kubernetes_pod_label_serving_kserve_io_inferenceservice, __meta_kubernetes_pod_label_component]
      separator: "-"
      regex: (.+-.+)
      targetLabel: service
    - sourceLabels: [__meta_kubernetes_pod_label_serving_knative_dev_service]
      regex: (.+)
      targetLabel: service
    - sourceLabels: [__meta_kubernetes_pod_label_serving_knative_dev_revision]
      targetLabel: revision
---
# Scrapes the controllers and the webhook.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: sidenote
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/version: devel
spec:
  # Sets the job label to "sidenote", regardless of the namespace that Sidenote is installed in.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: sidenote
  podMetricsEndpoints:
  - port: metrics
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]
      targetLabel: component
---
# Scrapes the table servers in all namespaces. Their NetworkPolicy must allow Prometheus: see
# docs/guides/check.md#monitoring.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: sidenote-table
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/version: devel
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels:
      app.kubernetes.io/name: sidenote
      app.kubernetes.io/component: table
  podMetricsEndpoints:
  - port: events
    relabelings:
    - {targetLabel: job, replacement: sidenote-table}
    # The server label is the name of the Deployment, which outlives its pods.
    - sourceLabels: [__meta_kubernetes_pod_label_app]
      targetLabel: server
