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
      # increase() needs two samples, and a model that scales to zero may live for
      # one. So all that a new counter has counts, also after its pod has ended.
      expr: |
        sum by (namespace, service, reason) (
            (last_over_time(sidenote_events_lost_total[10m]) unless present_over_time(sidenote_events_lost_total[1h] offset 10m))
          or
            increase(sidenote_events_lost_total[10m])
        ) > 0
      labels: {severity: warning}
      annotations:
        summary: Events of {{ $labels.namespace }}/{{ $labels.service }} are lost.
        description: About {{ $value | printf "%.0f" }} events were lost in 10 minutes, for the reason {{ $labels.reason }}. The model serves.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/troubleshooting.md#sidenoteeventslost
    - alert: SidenoteSinkFails
      expr: max by (namespace, service) (sidenote_sink_failing_seconds) > 300
      labels: {severity: warning}
      annotations:
        summary: The sink of {{ $labels.namespace }}/{{ $labels.service }} takes no events.
        description: It has taken nothing for {{ $value | humanizeDuration }}. Events wait, and are lost when the agent's memory or spool is full.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/troubleshooting.md#sidenotesinkfails
    - alert: SidenoteDown
      # What has run in the last day, so that no cluster needs all components.
      expr: |
        group by (namespace, component) (present_over_time(up{job="sidenote"}[1d]))
          unless
        group by (namespace, component) (up{job="sidenote"} == 1)
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: No {{ $labels.component }} of Sidenote responds.
        description: Models serve and send events. Changes of loggers and models wait, or are refused while it is the webhook.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/troubleshooting.md#sidenotedown
    - alert: SidenoteReconcilesFail
      # An object that fails is tried again after 17 minutes at most.
      expr: |
        sum by (namespace, component) (increase(sidenote_reconcile_errors_total[20m])) > 0
          or
        max by (namespace, component) (kn_workqueue_unfinished_work_seconds{job="sidenote"}) > 600
      for: 30m
      labels: {severity: warning}
      annotations:
        summary: Sidenote's {{ $labels.component }} can't do its work.
        description: For half an hour it has failed to reconcile an object, or it hangs. Agents keep their last settings.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/troubleshooting.md#sidenotereconcilesfail
