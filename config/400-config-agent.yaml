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
    knative.dev/example-checksum: "aa8469b8"
data:
  # The container image of the sidecar.
  image: ko://github.com/sidenote-dev/sidenote/cmd/agent
  # The image of Sidenote's queue-proxy. See docs/install/knative.md#log-from-queue-proxy.
  queue-proxy-image: ko://github.com/sidenote-dev/sidenote/cmd/queue-proxy
  _example: |
    ################################
    #                              #
    #    EXAMPLE CONFIGURATION     #
    #                              #
    ################################

    # This block is documentation and has no effect. It shows the available options
    # and their defaults. To change an option, copy it out of this block and
    # unindent it into the data block.

    # Running sidecars pick up a change to max-payload-bytes. All other options apply
    # to a service the next time its template is changed. Editing this ConfigMap
    # never restarts a model.

    # image is the container image of the sidecar. It is required.
    image: registry.example.com/sidenote/agent:v0.7.0

    # queue-proxy-image is a build of Knative's queue-proxy that embeds the sidecar.
    # If queue-sidecar-image in Knative Serving's config-deployment ConfigMap is
    # from the same image repository, most models need no separate sidecar container.
    queue-proxy-image: registry.example.com/sidenote/queue-proxy:v0.7.0

    # cpu-request, cpu-limit, memory-request and memory-limit set the resources of
    # the sidecar container. A logger can override them in its resources field.
    #
    # There is no default cpu-limit, because throttling pauses a container for up to
    # 100 ms and every request passes through the sidecar.
    #
    # Buffered events can use up to a quarter of memory-limit, and a single body up
    # to an eighth.
    #
    # Unless memory-limit is set here or by the logger, it is 128Mi in a namespace
    # with a ResourceQuota on limits.memory, or with a LimitRange that refuses 512Mi
    # or would raise the request.
    cpu-request: 25m
    memory-request: 64Mi
    memory-limit: 512Mi

    # mount-pseudonym-key mounts the Secret sidenote-pseudonyms of a model's
    # namespace in every new Revision, so that a later redact.pseudonyms needs none.
    # The sidecar then always has its own container.
    mount-pseudonym-key: "false"

    # max-payload-bytes is the maximum size of a body in an event, unless the logger
    # sets maxPayloadBytes. Without either, a body of up to 8 MiB is offered whole,
    # and is shortened to 700 KiB if the sink refuses it. This example never offers
    # more than that.
    #
    # max-payload-bytes: "716800"
