# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Each team receives only the events from its own models. The Triggers filter on the team attribute,
# which Sidenote copies from the model's annotation.
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: ai-platform
  namespace: sidenote-quickstart
spec:
  broker: default
  filter:
    attributes: {team: ai-platform}
  subscriber:
    ref: {apiVersion: v1, kind: Service, name: ai-platform}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: fraud-detection
  namespace: sidenote-quickstart
spec:
  broker: default
  filter:
    attributes: {team: fraud-detection}
  subscriber:
    ref: {apiVersion: v1, kind: Service, name: fraud-detection}
