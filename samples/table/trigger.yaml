# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Subscribes the table server to the Broker "default". Copy this file once, and keep your changes in the copy:
# applying the sample again would reset the route, the retries and the filter.
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: sidenote-table
  annotations:
    # Otherwise the RabbitMQ Broker sends one event at a time, and each waits for the table server's disk.
    rabbitmq.eventing.knative.dev/parallelism: "32"
spec:
  broker: default
  # This matches every event. The Kafka Broker keeps a removed filter in force, so the Trigger always has one.
  # To store fewer events, replace it: spec.filters overrides spec.filter.
  filters: # The RabbitMQ Broker ignores this, and delivers every event.
  - cesql: EXISTS type
  # Retry for over 7 minutes, with pauses of up to 30 s, to outlast a restart of the table server. This replaces the
  # Broker's whole delivery, including its dead letter sink: see docs/table/install.md.
  delivery:
    retry: 30
    backoffPolicy: linear
    backoffDelay: PT1S
  subscriber:
    ref: {apiVersion: v1, kind: Service, name: sidenote-table}
    # A route replaces this path. It is stated for the same reason as the filter.
    uri: /
