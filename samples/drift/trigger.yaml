# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Sends one team the drift events of its own models, and nothing else. It extends samples/quickstart:
#   sidenote dev -f samples/quickstart -f samples/drift --save my-table
# On a cluster, the table server needs --sink: see docs/table/drift.md.
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: ai-platform-drift
  namespace: sidenote-quickstart
spec:
  broker: default
  filter:
    attributes: {type: io.kubeflow.serving.inference.drift, team: ai-platform}
  # A drift event is sent once a day, so do not let a restart of the subscriber lose it.
  delivery:
    retry: 30
    backoffPolicy: linear
    backoffDelay: PT1S
  subscriber:
    # Replace this with what notifies the team.
    ref: {apiVersion: v1, kind: Service, name: ai-platform-alarms}
