# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: v1
kind: ConfigMap
metadata:
  name: config-leader-election
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
  annotations:
    knative.dev/example-checksum: "1fa3d656"
data:
  _example: |
    ################################
    #                              #
    #    EXAMPLE CONFIGURATION     #
    #                              #
    ################################

    # This block is documentation and has no effect. It shows the available options
    # and their defaults. To change an option, copy it out of this block and
    # unindent it into the data block.

    # lease-duration is how long other replicas wait before they take over a lease
    # that has not been renewed.
    lease-duration: "60s"

    # renew-deadline is how long the leader retries renewing its lease before it
    # gives up leadership.
    renew-deadline: "40s"

    # retry-period is the interval between attempts to acquire or renew a lease.
    retry-period: "10s"

    # buckets is the number of partitions of the key space. Each bucket elects its
    # own leader, so more buckets spread the work over more replicas.
    buckets: "1"
