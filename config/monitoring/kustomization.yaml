# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Requires the Prometheus Operator. Install with: kubectl apply -k config/monitoring
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [podmonitors.yaml, rules.yaml]
# Grafana's sidecar reads dashboards from ConfigMaps with this label.
configMapGenerator:
- name: sidenote-dashboard
  namespace: sidenote-system
  files: [sidenote.json]
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/name: sidenote
      app.kubernetes.io/version: devel
      grafana_dashboard: "1"
