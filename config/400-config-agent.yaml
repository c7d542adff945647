# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: v1
kind: ConfigMap
metadata:
  name: config-agent
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: agent
    app.kubernetes.io/version: devel
  annotations:
    knative.dev/example-checksum: "df5dbdae"
data:
  # The container image of the agent.
  image: ko://github.com/sidenote-dev/sidenote/cmd/agent
  # The same for Knative's queue-proxy: see docs/install/queue-proxy.md.
  queue-proxy-image: ko://github.com/sidenote-dev/sidenote/cmd/queue-proxy
  _example: |
    ################################
    #                              #
    #    EXAMPLE CONFIGURATION     #
    #                              #
    ################################

    # This block is not configuration: it shows the options with their
    # defaults. To change one, copy it to the data block, unindented.

    # Running agents follow max-payload-bytes. All else reaches an InferenceService
    # with the next change that its owner makes: nothing here rolls a running model.

    # image is the container image of the agent. It has no default.
    image: registry.example.com/sidenote/agent:v0.1.0

    # queue-proxy-image is Knative's queue-proxy, which also sends the events. Where
    # queue-sidecar-image in Knative Serving's ConfigMap config-deployment is from the
    # same repository, models get no agent's container.
    queue-proxy-image: registry.example.com/sidenote/queue-proxy:v0.1.0

    # cpu-request, memory-request and memory-limit are those of the agent's
    # container. One service can set its own in spec.predictor.logger.resources.
    # There is no CPU limit unless cpu-limit sets one. A container that has used
    # up its CPU quota is stopped for up to 100 ms, and the agent is on the path
    # of every request. Events may hold a quarter of memory-limit, and one body half
    # of that.
    cpu-request: 25m
    memory-request: 64Mi
    memory-limit: 128Mi

    # max-payload-bytes is the largest body that an event carries, where a logger
    # doesn't say. Kafka brokers refuse events over 1 MiB.
    max-payload-bytes: "716800"
