# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: v1
kind: ConfigMap
metadata:
  name: config-observability
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: observability
    app.kubernetes.io/version: devel
  annotations:
    knative.dev/example-checksum: "7a20d3be"
data:
  metrics-protocol: prometheus
  # Explicitly empty, so that an upgrade clears an endpoint that was set for another
  # protocol.
  metrics-endpoint: ""
  _example: |
    ################################
    #                              #
    #    EXAMPLE CONFIGURATION     #
    #                              #
    ################################

    # This block is documentation and has no effect. It shows the available options
    # and their defaults. To change an option, copy it out of this block and
    # unindent it into the data block.

    # metrics-protocol selects how the controllers and the webhook export metrics:
    # prometheus (on port 9090), http/protobuf or grpc (both OTLP), or none. Changes
    # to the metrics and tracing options require a restart.
    metrics-protocol: prometheus

    # metrics-endpoint is the destination of the metrics. It is required for
    # http/protobuf and grpc, and must be empty for none. For prometheus, it is an
    # optional host:port to listen on.
    metrics-endpoint: http://collector.observability:4318/v1/metrics

    # metrics-export-interval is the interval between exports. Zero means 60s.
    metrics-export-interval: 60s

    # runtime-profiling enables pprof on port 8008: enabled or disabled.
    runtime-profiling: disabled

    # tracing-protocol selects how the controllers and the webhook export traces:
    # none, http/protobuf, grpc or stdout.
    tracing-protocol: none

    # tracing-endpoint is the destination of the traces. It is required for
    # http/protobuf and grpc, and must be empty for none. For grpc, omit the path.
    tracing-endpoint: http://collector.observability:4318/v1/traces

    # tracing-sampling-rate is the fraction of traces to export, from 0 to 1.
    tracing-sampling-rate: "1"
