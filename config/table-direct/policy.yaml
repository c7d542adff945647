# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Lets the pods in the table server's own namespace send events to it, without a Broker. It takes the place of the
# Trigger.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sidenote-table-direct
spec:
  podSelector:
    matchLabels: {app: sidenote-table}
  ingress:
    - from:
        - podSelector: {}
      ports: [{port: events}]
