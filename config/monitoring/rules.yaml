# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: sidenote
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/version: devel
spec:
  groups:
  - name: sidenote
    rules:
    - alert: SidenoteEventsLost
      # increase() needs two samples, but a model that scales to zero may be scraped only once. So
      # the full value of a new counter is counted, even after its pod has terminated.
      expr: |
        sum by (namespace, service, reason) (
            (last_over_time(sidenote_events_lost_total[10m]) unless present_over_time(sidenote_events_lost_total[1h] offset 10m))
          or
            increase(sidenote_events_lost_total[10m])
        ) > 0
      labels: {severity: warning}
      annotations:
        summary: Sidenote is losing events from {{ $labels.namespace }}/{{ $labels.service }}.
        description: >-
          About {{ $value | printf "%.0f" }} events were lost in the last 10 minutes (reason: {{ $labels.reason }}).
          The model is not affected.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/monitoring.md#sidenoteeventslost
    - alert: SidenoteSinkFailing
      expr: max by (namespace, service) (sidenote_sink_failing_seconds) > 300
      labels: {severity: warning}
      annotations:
        summary: Event delivery from {{ $labels.namespace }}/{{ $labels.service }} is failing.
        description: >-
          The sink has not accepted any events for {{ $value | humanizeDuration }}. Events are buffered, and will be
          lost when the agent's memory or spool is full.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/monitoring.md#sidenotesinkfailing
    - alert: SidenoteControlPlaneDown
      # Only components that were seen in the last day count, because not every cluster runs all of
      # them.
      expr: |
        group by (namespace, component) (present_over_time(up{job="sidenote"}[1d]))
          unless
        group by (namespace, component) (up{job="sidenote"} == 1)
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: Sidenote's {{ $labels.component }} is down.
        description: >-
          No replica can be scraped. Models keep serving and sending events. Changes to loggers and models are
          delayed while a controller is down, and rejected while the webhook is down.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/monitoring.md#sidenotecontrolplanedown
    - alert: SidenoteReconcileErrors
      # A failed reconciliation is retried with a backoff of up to 17 minutes.
      expr: |
        sum by (namespace, component) (increase(sidenote_reconcile_errors_total[20m])) > 0
          or
        max by (namespace, component) (kn_workqueue_unfinished_work_seconds{job="sidenote"}) > 600
      for: 30m
      labels: {severity: warning}
      annotations:
        summary: Sidenote's {{ $labels.component }} is failing to reconcile.
        description: Reconciliation has been failing or stuck for 30 minutes. Agents keep their last settings.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/monitoring.md#sidenotereconcileerrors
