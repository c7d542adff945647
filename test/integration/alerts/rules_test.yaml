# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Each series has a sample every minute. "5x30" is 31 samples of 5, and "_x30" is 30 minutes without one. The tests read
# the series ALERTS, so that they do not repeat the annotations. The clock starts at 0, and "100000+60x300" is a
# watermark that advances with it.
#
# alerts_test.go demands for each alert a case in which it fires, and one in which it does not. It counts an
# alert_rule_test, and an expression with ALERTS{alertname="NAME", alertstate="firing"}.

rule_files: [rules.yaml]
evaluation_interval: 1m

tests:
- name: events stay missing
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x300
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 76x120
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 62m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 64m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 119m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 121m
    exp_samples: []

- name: a new service lacks events from its first scrape on
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x300
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: _x60 76x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 65m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: a service stays unlogged while the leader changes, until it is fixed
  interval: 1m
  input_series:
  - series: sidenote_binding_unlogged_services{binding_namespace="a", binding="payloads", reason="waiting", pod="a"}
    values: 2x7 stale
  - series: sidenote_binding_unlogged_services{binding_namespace="a", binding="payloads", reason="waiting", pod="b"}
    values: _x10 2x10 stale
  promql_expr_test:
  - expr: count by (binding) (ALERTS{alertname="SidenoteServicesNotLogged", alertstate="firing"})
    eval_time: 14m
    exp_samples: []
  - expr: count by (binding) (ALERTS{alertname="SidenoteServicesNotLogged", alertstate="firing"})
    eval_time: 16m
    exp_samples: [{labels: '{binding="payloads"}', value: 1}]
  - expr: count by (binding) (ALERTS{alertname="SidenoteServicesNotLogged", alertstate="firing"})
    eval_time: 26m
    exp_samples: []

- name: a service is unlogged for a few minutes
  interval: 1m
  input_series:
  - series: sidenote_binding_unlogged_services{binding_namespace="a", binding="payloads", reason="waiting", pod="a"}
    values: 1x9 stale
  promql_expr_test:
  - expr: count_over_time(ALERTS{alertname="SidenoteServicesNotLogged", alertstate="firing"}[1h])
    eval_time: 30m
    exp_samples: []

- name: two replicas report the same services of a ClusterLoggerBinding
  interval: 1m
  input_series:
  - series: sidenote_binding_unlogged_services{binding="audit", reason="obstacle", pod="a"}
    values: 2x20
  - series: sidenote_binding_unlogged_services{binding="audit", reason="obstacle", pod="b"}
    values: 2x20
  alert_rule_test:
  - alertname: SidenoteServicesNotLogged
    eval_time: 16m
    exp_alerts:
    - exp_labels: {binding: audit, reason: obstacle, severity: warning}
      exp_annotations:
        summary: The binding audit selects services that are not logged.
        description: >-
          Services that it does not log: 2 (reason: obstacle). Its status names them, with a remedy.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/check.md#sidenoteservicesnotlogged

- name: a team's restriction is overruled while the leader changes, until the audit excludes the service
  interval: 1m
  input_series:
  - series: sidenote_binding_overruled_services{binding_namespace="a", binding="quiet", pod="a"}
    values: 2x3 stale
  - series: sidenote_binding_overruled_services{binding_namespace="a", binding="quiet", pod="b"}
    values: _x6 2x3 stale
  alert_rule_test:
  - alertname: SidenoteRestrictionOverruled
    eval_time: 5m
    exp_alerts:
    - exp_labels: {binding_namespace: a, binding: quiet, severity: warning}
      exp_annotations:
        summary: A restriction of the binding a/quiet is overridden.
        description: >-
          Services whose bodies a ClusterLoggerBinding logs despite that restriction: 2. The status of the binding names
          them.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/check.md#sidenoterestrictionoverruled
  - alertname: SidenoteRestrictionOverruled
    eval_time: 16m
    exp_alerts: []

- name: the sink of an InferenceService is refused
  interval: 1m
  input_series:
  - series: sidenote_inferenceservice_unlogged_services{inferenceservice_namespace="a", inferenceservice="iris", reason="sink_refused"}
    values: 1x20
  alert_rule_test:
  - alertname: SidenoteServicesNotLogged
    eval_time: 16m
    exp_alerts:
    - exp_labels: {inferenceservice_namespace: a, inferenceservice: iris, reason: sink_refused, severity: warning}
      exp_annotations:
        summary: The InferenceService a/iris has services that are not logged.
        description: >-
          Services that it does not log: 1 (reason: sink_refused). Its status names them, with a remedy.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/check.md#sidenoteservicesnotlogged

- name: a late event fills the gap
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x300
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 76x8 0x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 68m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (count_over_time(ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"}[55m]))
    eval_time: 125m
    exp_samples: []

- name: a loss follows a larger gap that was filled
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x300
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 500x5 0x24 6x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 85m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 95m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: a long restart does not report an old loss again
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x119 stale
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 76x119 stale
  - series: sidenote_table_watermark_timestamp_seconds{pod="b"}
    values: _x190 0x4 111700+60x100
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="b"}
    values: _x195 76x100
  promql_expr_test:
  - expr: count by (service) (count_over_time(ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"}[225m]))
    eval_time: 290m
    exp_samples: []

- name: a restart does not resolve the alert
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x69 stale
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 76x9 stale
  - series: sidenote_table_watermark_timestamp_seconds{pod="b"}
    values: _x80 104800+60x60
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="b"}
    values: _x80 76x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 78m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 81m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: a watermark that steps back does not report an old loss again
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x119 90000x89 112600+60x100
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 76x119 0x91 76x60 80x30
  promql_expr_test:
  - expr: count by (service) (count_over_time(ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"}[207m]))
    eval_time: 272m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 280m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: a loss after midnight is smaller than that of a day which has dropped out
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x300
  - series: sidenote_table_missing_events{service="chat", day="2026-12-19", pod="a"}
    values: 500x119 stale
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: _x120 6x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 119m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 125m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: the server with the later watermark is down for a while
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x119 stale _x29 109000+60x100
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 76x119 stale _x29 76x100
  - series: sidenote_table_watermark_timestamp_seconds{pod="b"}
    values: 90000x250
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="b"}
    values: 0x250
  promql_expr_test:
  - expr: count by (service) (count_over_time(ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"}[185m]))
    eval_time: 250m
    exp_samples: []

- name: two servers reach a loss at different times, and count the same events
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{namespace="logs", server="a"}
    values: 100000x59 103600x120
  - series: sidenote_table_watermark_timestamp_seconds{namespace="logs", server="b"}
    values: 98200x29 101800x59 105400x90
  - series: sidenote_table_watermark_timestamp_seconds{namespace="other", server="a"}
    values: 200000+60x180
  - series: sidenote_table_missing_events{namespace="logs", model_namespace="team-a", service="chat", server="a"}
    values: 0x59 76x120
  - series: sidenote_table_missing_events{namespace="logs", model_namespace="team-a", service="chat", server="b"}
    values: 0x89 76x90
  alert_rule_test:
  - alertname: SidenoteEventsMissing
    eval_time: 65m
    exp_alerts: &oneLoss
    - exp_labels: {namespace: logs, model_namespace: team-a, service: chat, severity: warning}
      exp_annotations:
        summary: The inference table is missing events of team-a/chat.
        description: 76 events were found missing in the last hour. Retries have not brought them.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/table/operate.md#sidenoteeventsmissing
  - {alertname: SidenoteEventsMissing, eval_time: 100m, exp_alerts: *oneLoss}
  - {alertname: SidenoteEventsMissing, eval_time: 125m, exp_alerts: []}

- name: the Broker delivers nothing more, after a sidecar was killed earlier that day
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x300
  - series: sidenote_table_silent_agents{service="chat", day="2026-12-21", pod="a"}
    values: 1x119 3x120
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 119m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 125m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 185m
    exp_samples: []

- name: the Broker catches up after the table was down
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x300
  - series: sidenote_table_silent_agents{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 2x1 0x60
  promql_expr_test:
  - expr: count by (service) (count_over_time(ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"}[120m]))
    eval_time: 120m
    exp_samples: []

- name: a watermark that steps back does not report a silent sidecar again
  interval: 1m
  input_series:
  - series: sidenote_table_watermark_timestamp_seconds{pod="a"}
    values: 100000+60x119 90000x89 112600+60x100
  - series: sidenote_table_silent_agents{service="chat", day="2026-12-21", pod="a"}
    values: 1x119 0x89 1x100
  promql_expr_test:
  - expr: count by (service) (count_over_time(ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"}[235m]))
    eval_time: 300m
    exp_samples: []

- name: an unpaired event, a restart and a flush of the other server hold the watermark back
  interval: 1m
  input_series:
  - series: sidenote_table_flush_interval_seconds{server="table"}
    values: 3600x480
  - series: sidenote_table_watermark_timestamp_seconds{server="table"}
    values: 1x186 7200x59 10800x59
  promql_expr_test:
  - expr: count by (server) (count_over_time(ALERTS{alertname="SidenoteTableWatermarkStalled", alertstate="firing"}[300m]))
    eval_time: 300m
    exp_samples: []

- name: a redelivered event steps the watermark far back until the next flush
  interval: 1m
  input_series:
  - series: sidenote_table_flush_interval_seconds{server="table"}
    values: 3600x480
  - series: sidenote_table_watermark_timestamp_seconds{server="table"}
    values: 0+60x299 1x65 21360+60x60
  promql_expr_test:
  - expr: count by (server) (count_over_time(ALERTS{alertname="SidenoteTableWatermarkStalled", alertstate="firing"}[420m]))
    eval_time: 420m
    exp_samples: []

- name: the other server stops flushing, and recovers
  interval: 1m
  input_series:
  - series: sidenote_table_flush_interval_seconds{server="table"}
    values: 3600x480
  - series: sidenote_table_watermark_timestamp_seconds{server="table"}
    values: 0+60x59 3600x239 17400+60x60
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableWatermarkStalled", alertstate="firing"})
    eval_time: 255m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableWatermarkStalled", alertstate="firing"})
    eval_time: 265m
    exp_samples: [{labels: '{server="table"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableWatermarkStalled", alertstate="firing"})
    eval_time: 301m
    exp_samples: []

- name: the count of missing events fails briefly, and later for good
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events_unknown{server="table", pod="a"}
    values: 1x5 0x23 1x30
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableCountFailing", alertstate="firing"})
    eval_time: 5m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableCountFailing", alertstate="firing"})
    eval_time: 50m
    exp_samples: [{labels: '{server="table"}', value: 1}]

- name: the table begins to refuse a sender
  interval: 1m
  input_series:
  - series: sidenote_table_events_unauthorized_total{reason="token"}
    values: 0x59 5x60
  - series: sidenote_table_events_invalid_total{reason="malformed"}
    values: 0x120
  promql_expr_test:
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 5m
    exp_samples: []
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 59m
    exp_samples: []
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 62m
    exp_samples: [{labels: '{reason="token"}', value: 1}]
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 75m
    exp_samples: []

- name: the table refuses a sender before its first scrape
  interval: 1m
  input_series:
  - series: sidenote_table_events_unauthorized_total{reason="token"}
    values: _x60 5x60
  promql_expr_test:
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 62m
    exp_samples: [{labels: '{reason="token"}', value: 1}]
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 75m
    exp_samples: []

- name: the table refuses malformed events
  interval: 1m
  input_series:
  - series: sidenote_table_events_unauthorized_total{reason="token"}
    values: 0x120
  - series: sidenote_table_events_invalid_total{reason="malformed"}
    values: 5x59 6x60
  promql_expr_test:
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 2m
    exp_samples: [{labels: '{reason="malformed"}', value: 1}]
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 59m
    exp_samples: []
  - expr: count by (reason) (ALERTS{alertname="SidenoteTableRefusingEvents", alertstate="firing"})
    eval_time: 62m
    exp_samples: [{labels: '{reason="malformed"}', value: 1}]

- name: retention cannot read a file
  interval: 1m
  input_series:
  - series: sidenote_table_retention_blocked_files{server="table"}
    values: 0x4 2x20
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRetentionBlocked", alertstate="firing"})
    eval_time: 15m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRetentionBlocked", alertstate="firing"})
    eval_time: 22m
    exp_samples: [{labels: '{server="table"}', value: 1}]

- name: a retention is no longer given
  interval: 1m
  input_series:
  - series: sidenote_table_retention_missing{server="table", flag="retention"}
    values: 0x4 1x20
  - series: sidenote_table_retention_missing{server="table", flag="body-retention"}
    values: 0x25
  promql_expr_test:
  - expr: count by (flag) (ALERTS{alertname="SidenoteTableRetentionMissing", alertstate="firing"})
    eval_time: 10m
    exp_samples: []
  - expr: count by (flag) (ALERTS{alertname="SidenoteTableRetentionMissing", alertstate="firing"})
    eval_time: 17m
    exp_samples: [{labels: '{flag="retention"}', value: 1}]

- name: large bodies give way
  interval: 1m
  input_series:
  - series: sidenote_table_large_bodies_reduced_total{server="table", result="shortened"}
    values: 0x9 1x80
  - series: sidenote_table_large_bodies_reduced_total{server="table", result="omitted"}
    values: 0x90
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableReducingBodies", alertstate="firing"})
    eval_time: 8m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableReducingBodies", alertstate="firing"})
    eval_time: 15m
    exp_samples: [{labels: '{server="table"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableReducingBodies", alertstate="firing"})
    eval_time: 80m
    exp_samples: []

- name: a table server cannot be scraped
  interval: 1m
  input_series:
  - series: up{job="sidenote-table", server="table", pod="a"}
    values: 1x9 0x20
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDown", alertstate="firing"})
    eval_time: 12m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDown", alertstate="firing"})
    eval_time: 16m
    exp_samples: [{labels: '{server="table"}', value: 1}]

- name: the target of one table server is gone
  interval: 1m
  input_series:
  - series: up{job="sidenote-table", server="table", pod="a"}
    values: 1x9 stale
  - series: up{job="sidenote-table", server="other", pod="b"}
    values: 1x30
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDown", alertstate="firing"})
    eval_time: 12m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDown", alertstate="firing"})
    eval_time: 16m
    exp_samples: [{labels: '{server="table"}', value: 1}]

- name: a table server's pod is replaced
  interval: 1m
  input_series:
  - series: up{job="sidenote-table", server="table", pod="a"}
    values: 1x9 stale
  - series: up{job="sidenote-table", server="table", pod="b"}
    values: _x12 1x20
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDown", alertstate="firing"})
    eval_time: 11m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDown", alertstate="firing"})
    eval_time: 25m
    exp_samples: []

- name: sidecars cannot get their settings
  interval: 1m
  input_series:
  - series: sidenote_settings_failed_polls{service="blocked", pod="a"}
    values: 4+4x20 0x20
  - series: sidenote_settings_failed_polls{service="blocked", pod="b"}
    values: 0x40
  - series: sidenote_settings_failed_polls{service="scales-to-zero", pod="c"}
    values: 4 8 stale _ _ 4 8 stale _ _ 4 8 stale
  - series: sidenote_settings_failed_polls{service="short-outage", pod="d"}
    values: 6 12 18 0x40
  - series: sidenote_settings_failed_polls{service="busy-controller", pod="e"}
    values: 2x40
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteSettingsUnreachable", alertstate="firing"})
    eval_time: 6m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteSettingsUnreachable", alertstate="firing"})
    eval_time: 11m
    exp_samples: [{labels: '{service="blocked"}', value: 1}, {labels: '{service="scales-to-zero"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteSettingsUnreachable", alertstate="firing"})
    eval_time: 27m
    exp_samples: []

- name: requests wait in a sidecar
  interval: 1m
  input_series:
  - series: sidenote_requests_delayed_total{service="busy"}
    values: 0x29 1400x60
  - series: sidenote_requests_delayed_total{service="short-lived"}
    values: _x30 12 stale
  - series: sidenote_requests_delayed_total{service="idle"}
    values: 0x90
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteRequestsDelayed", alertstate="firing"})
    eval_time: 29m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteRequestsDelayed", alertstate="firing"})
    eval_time: 35m
    exp_samples: [{labels: '{service="busy"}', value: 1}, {labels: '{service="short-lived"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteRequestsDelayed", alertstate="firing"})
    eval_time: 45m
    exp_samples: []

- name: bodies are omitted for lack of memory, for a failing sink, and for other reasons
  interval: 1m
  input_series:
  - series: sidenote_events_without_body_total{service="full", reason="memory"}
    values: _x30 7x60
  - series: sidenote_events_without_body_total{service="rejected", reason="undeliverable"}
    values: 0x29 3x60
  - series: sidenote_events_without_body_total{service="large", reason="size"}
    values: 0+100x90
  - series: sidenote_events_without_body_total{service="private", reason="policy"}
    values: 0+100x90
  - series: sidenote_events_without_body_total{service="coder", reason="history"}
    values: 0+100x90
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteBodiesOmitted", alertstate="firing"})
    eval_time: 35m
    exp_samples: [{labels: '{service="full"}', value: 1}, {labels: '{service="rejected"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteBodiesOmitted", alertstate="firing"})
    eval_time: 45m
    exp_samples: []

- name: a new pod omits bodies for lack of settings
  interval: 1m
  input_series:
  - series: sidenote_events_without_body_total{service="scraped-once", reason="settings"}
    values: _x30 4
  - series: sidenote_events_without_body_total{service="blocked", reason="settings"}
    values: 0x29 2+2x60
  - series: sidenote_events_without_body_total{service="healthy", reason="settings"}
    values: 0x90
  - series: sidenote_events_without_body_total{service="private", reason="policy"}
    values: 0+100x90
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteSettingsMissing", alertstate="firing"})
    eval_time: 25m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteSettingsMissing", alertstate="firing"})
    eval_time: 35m
    exp_samples:
    - {labels: '{service="scraped-once"}', value: 1}
    - {labels: '{service="blocked"}', value: 1}
  - expr: count by (service) (ALERTS{alertname="SidenoteSettingsMissing", alertstate="firing"})
    eval_time: 45m
    exp_samples: [{labels: '{service="blocked"}', value: 1}]

- name: a backlog raises only the alert of its cause
  interval: 1m
  input_series:
  - series: sidenote_oldest_pending_event_age_seconds{service="new-pod"}
    values: 5 65 125 0x10
  - series: sidenote_backlog{service="new-pod", cause="settings"}
    values: 0 1 1 0x10
  - series: sidenote_backlog{service="new-pod", cause="sink"}
    values: 0x13
  - series: sidenote_oldest_pending_event_age_seconds{service="patterns"}
    values: 5 65 125 0x10
  - series: sidenote_backlog{service="patterns", cause="redaction"}
    values: 0 1 1 0x10
  - series: sidenote_oldest_pending_event_age_seconds{service="slow-sink"}
    values: 5 65 125 0x10
  - series: sidenote_backlog{service="slow-sink", cause="sink"}
    values: 0 1 1 0x10
  - series: sidenote_backlog{service="slow-sink", cause="redaction"}
    values: 0x13
  promql_expr_test:
  - expr: count by (alertname, service) (ALERTS{alertstate="firing"})
    eval_time: 0m
    exp_samples: []
  - expr: count by (alertname, service) (ALERTS{alertstate="firing"})
    eval_time: 1m
    exp_samples:
    - {labels: '{alertname="SidenoteSettingsMissing", service="new-pod"}', value: 1}
    - {labels: '{alertname="SidenoteSidecarOverloaded", service="patterns"}', value: 1}
    - {labels: '{alertname="SidenoteEventsDelayed", service="slow-sink"}', value: 1}
  - expr: count by (service, cause) (ALERTS{alertname="SidenoteSidecarOverloaded", alertstate="firing"})
    eval_time: 5m
    exp_samples: [{labels: '{service="patterns", cause="redaction"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteSidecarOverloaded", alertstate="firing"})
    eval_time: 8m
    exp_samples: []

- name: a backlog alerts unless the sink is down
  interval: 1m
  input_series:
  - series: sidenote_oldest_pending_event_age_seconds{service="batches", pod="a"}
    values: 10+60x10
  - series: sidenote_sink_failing_seconds{service="batches", pod="a"}
    values: 0 5 0x8
  - series: sidenote_oldest_pending_event_age_seconds{service="outage", pod="b"}
    values: 10+60x10
  - series: sidenote_sink_failing_seconds{service="outage", pod="b"}
    values: 5+60x10
  - series: sidenote_oldest_pending_event_age_seconds{service="slow", pod="c"}
    values: 3x10
  - series: sidenote_sink_failing_seconds{service="slow", pod="c"}
    values: 0x10
  promql_expr_test:
  - expr: count by (alertname, service) (ALERTS{alertstate="firing"})
    eval_time: 1m
    exp_samples: [{labels: '{alertname="SidenoteEventsDelayed", service="batches"}', value: 1}]
  - expr: count by (alertname, service) (ALERTS{alertstate="firing"})
    eval_time: 6m
    exp_samples:
    - {labels: '{alertname="SidenoteEventsDelayed", service="batches"}', value: 1}
    - {labels: '{alertname="SidenoteSinkFailing", service="outage"}', value: 1}

- name: events are lost for the first time, again, and by a pod that is scraped once
  interval: 1m
  input_series:
  - series: sidenote_events_lost_total{service="first", reason="rejected"}
    values: _x30 1x60
  - series: sidenote_events_lost_total{service="again", reason="rejected"}
    values: 4x29 5x60
  - series: sidenote_events_lost_total{service="short-lived", reason="shutdown"}
    values: _x30 3 stale
  - series: sidenote_events_lost_total{service="healthy", reason="rejected"}
    values: 0x90
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsLost", alertstate="firing"})
    eval_time: 29m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsLost", alertstate="firing"})
    eval_time: 30m
    exp_samples:
    - {labels: '{service="first"}', value: 1}
    - {labels: '{service="again"}', value: 1}
    - {labels: '{service="short-lived"}', value: 1}
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsLost", alertstate="firing"})
    eval_time: 38m
    exp_samples:
    - {labels: '{service="first"}', value: 1}
    - {labels: '{service="again"}', value: 1}
    - {labels: '{service="short-lived"}', value: 1}
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsLost", alertstate="firing"})
    eval_time: 41m
    exp_samples: []

# The sidecar exports each reason from its start. Without the zeros, this loss would raise no alert.
- name: a container restarts, and loses fewer events than before
  interval: 1m
  input_series:
  - series: sidenote_events_lost_total{service="chat", reason="rejected"}
    values: 9x29 0x29 2x20
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsLost", alertstate="firing"})
    eval_time: 35m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsLost", alertstate="firing"})
    eval_time: 60m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: a WebSocket is not split for the first time, and again
  interval: 1m
  input_series:
  - series: sidenote_connections_unsplit_total{service="first", reason="memory"}
    values: _x30 1x60
  - series: sidenote_connections_unsplit_total{service="again", reason="memory"}
    values: 4x29 5x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteConnectionsUnsplit", alertstate="firing"})
    eval_time: 29m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteConnectionsUnsplit", alertstate="firing"})
    eval_time: 30m
    exp_samples: [{labels: '{service="first"}', value: 1}, {labels: '{service="again"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteConnectionsUnsplit", alertstate="firing"})
    eval_time: 41m
    exp_samples: []

- name: a sink restarts, and another stays down
  interval: 1m
  input_series:
  - series: sidenote_sink_failing_seconds{service="restart"}
    values: 0+60x4 0x10
  - series: sidenote_sink_failing_seconds{service="outage"}
    values: 0+60x9 0x5
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteSinkFailing", alertstate="firing"})
    eval_time: 4m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteSinkFailing", alertstate="firing"})
    eval_time: 6m
    exp_samples: [{labels: '{service="outage"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteSinkFailing", alertstate="firing"})
    eval_time: 10m
    exp_samples: []

- name: a slow sink catches up
  interval: 1m
  input_series:
  - series: sidenote_oldest_pending_event_age_seconds{service="chat"}
    values: 5 55 90 5
  - series: sidenote_sink_failing_seconds{service="chat"}
    values: 0x3
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsDelayed", alertstate="firing"})
    eval_time: 1m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsDelayed", alertstate="firing"})
    eval_time: 2m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsDelayed", alertstate="firing"})
    eval_time: 3m
    exp_samples: []

- name: components lose one replica, all replicas, and their target
  interval: 1m
  input_series:
  - series: up{job="sidenote", component="webhook", pod="a"}
    values: 1x9 0x20
  - series: up{job="sidenote", component="webhook", pod="b"}
    values: 1x30
  - series: up{job="sidenote", component="controller", pod="c"}
    values: 1x9 0x9 1x10
  - series: up{job="sidenote", component="inferenceservice-controller", pod="d"}
    values: 1x9 stale
  promql_expr_test:
  - expr: count by (component) (ALERTS{alertname="SidenoteControlPlaneDown", alertstate="firing"})
    eval_time: 14m
    exp_samples: []
  - expr: count by (component) (ALERTS{alertname="SidenoteControlPlaneDown", alertstate="firing"})
    eval_time: 15m
    exp_samples:
    - {labels: '{component="controller"}', value: 1}
    - {labels: '{component="inferenceservice-controller"}', value: 1}
  - expr: count by (component) (ALERTS{alertname="SidenoteControlPlaneDown", alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{component="inferenceservice-controller"}', value: 1}]

- name: a reconciliation fails once, fails at the longest backoff, or hangs
  interval: 1m
  input_series:
  - series: sidenote_reconcile_errors_total{component="once"}
    values: 0 1x80
  - series: sidenote_reconcile_errors_total{component="retried"}
    values: 0 1x16 2x16 3x45
  - series: kn_workqueue_unfinished_work_seconds{job="sidenote", component="stuck"}
    values: 0+60x49 0x30
  - series: kn_workqueue_unfinished_work_seconds{job="knative", component="foreign"}
    values: 0+60x80
  promql_expr_test:
  - expr: count by (component) (ALERTS{alertname="SidenoteReconcileErrors", alertstate="firing"})
    eval_time: 30m
    exp_samples: []
  - expr: count by (component) (ALERTS{alertname="SidenoteReconcileErrors", alertstate="firing"})
    eval_time: 32m
    exp_samples: [{labels: '{component="retried"}', value: 1}]
  - expr: count by (component) (ALERTS{alertname="SidenoteReconcileErrors", alertstate="firing"})
    eval_time: 45m
    exp_samples: [{labels: '{component="retried"}', value: 1}, {labels: '{component="stuck"}', value: 1}]
  - expr: count by (component) (ALERTS{alertname="SidenoteReconcileErrors", alertstate="firing"})
    eval_time: 60m
    exp_samples: []

- name: the root key is lost, and restored
  interval: 1m
  input_series:
  - series: sidenote_settings_frozen_services{namespace="system"}
    values: 0x9 3x9 0x5
  promql_expr_test:
  - expr: count by (namespace) (ALERTS{alertname="SidenoteSettingsFrozen", alertstate="firing"})
    eval_time: 14m
    exp_samples: []
  - expr: count by (namespace) (ALERTS{alertname="SidenoteSettingsFrozen", alertstate="firing"})
    eval_time: 15m
    exp_samples: [{labels: '{namespace="system"}', value: 1}]
  - expr: count by (namespace) (ALERTS{alertname="SidenoteSettingsFrozen", alertstate="firing"})
    eval_time: 20m
    exp_samples: []

- name: settings are withheld briefly, and for long
  interval: 1m
  input_series:
  - series: sidenote_settings_withheld_total{component="brief"}
    values: 0+6x8 48x30
  - series: sidenote_settings_withheld_total{component="long"}
    values: 0+6x20 120x20
  promql_expr_test:
  - expr: count by (component) (ALERTS{alertname="SidenoteSettingsWithheld", alertstate="firing"})
    eval_time: 15m
    exp_samples: []
  - expr: count by (component) (ALERTS{alertname="SidenoteSettingsWithheld", alertstate="firing"})
    eval_time: 17m
    exp_samples: [{labels: '{component="long"}', value: 1}]
  - expr: count by (component) (ALERTS{alertname="SidenoteSettingsWithheld", alertstate="firing"})
    eval_time: 26m
    exp_samples: []

- name: table servers reject few events, many, and all
  interval: 1m
  input_series:
  - series: sidenote_table_events_accepted_total{server="few"}
    values: 0+1000x30
  - series: sidenote_table_events_rejected_total{server="few"}
    values: 0+9x30
  - series: sidenote_table_events_accepted_total{server="many"}
    values: 0+1000x30
  - series: sidenote_table_events_rejected_total{server="many"}
    values: 0x9 11+11x9 110x10
  - series: sidenote_table_events_accepted_total{server="all"}
    values: 0x30
  - series: sidenote_table_events_rejected_total{server="all"}
    values: 0x9 1x20
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRejectingEvents", alertstate="firing"})
    eval_time: 9m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRejectingEvents", alertstate="firing"})
    eval_time: 12m
    exp_samples: [{labels: '{server="all"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRejectingEvents", alertstate="firing"})
    eval_time: 17m
    exp_samples: [{labels: '{server="many"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRejectingEvents", alertstate="firing"})
    eval_time: 26m
    exp_samples: []

- name: flushes fail briefly, and by timing out for long
  interval: 1m
  input_series:
  - series: sidenote_table_flush_failures_total{server="brief"}
    values: 0+1x5 5x40
  - series: sidenote_table_flush_failures_total{server="long"}
    values: 0 1x2 2x2 3x2 4x2 5x2 6x2 7x20
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableFlushFailing", alertstate="firing"})
    eval_time: 15m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableFlushFailing", alertstate="firing"})
    eval_time: 17m
    exp_samples: [{labels: '{server="long"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableFlushFailing", alertstate="firing"})
    eval_time: 25m
    exp_samples: []

- name: one block is stored outside the catalog
  interval: 1m
  input_series:
  - series: sidenote_table_diverted_blocks_total{server="table"}
    values: 0x9 1x130
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableBlocksDiverted", alertstate="firing"})
    eval_time: 9m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableBlocksDiverted", alertstate="firing"})
    eval_time: 10m
    exp_samples: [{labels: '{server="table"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableBlocksDiverted", alertstate="firing"})
    eval_time: 125m
    exp_samples: [{labels: '{server="table"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableBlocksDiverted", alertstate="firing"})
    eval_time: 131m
    exp_samples: []

- name: a row waits for longer than its server's flush interval
  interval: 1m
  input_series:
  - series: sidenote_table_oldest_unflushed_row_age_seconds{server="hourly"}
    values: 0+60x89 0x5
  - series: sidenote_table_flush_interval_seconds{server="hourly"}
    values: 3600x95
  - series: sidenote_table_oldest_unflushed_row_age_seconds{server="daily"}
    values: 0+60x95
  - series: sidenote_table_flush_interval_seconds{server="daily"}
    values: 86400x95
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableFlushOverdue", alertstate="firing"})
    eval_time: 80m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableFlushOverdue", alertstate="firing"})
    eval_time: 81m
    exp_samples: [{labels: '{server="hourly"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableFlushOverdue", alertstate="firing"})
    eval_time: 90m
    exp_samples: []

- name: the clock jumps ahead, and is corrected
  interval: 1m
  input_series:
  - series: sidenote_table_retention_delay_seconds{server="table"}
    values: 0x4 86400x14 0x5
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRetentionDelayed", alertstate="firing"})
    eval_time: 14m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRetentionDelayed", alertstate="firing"})
    eval_time: 15m
    exp_samples: [{labels: '{server="table"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableRetentionDelayed", alertstate="firing"})
    eval_time: 20m
    exp_samples: []

- name: corrupt data is found at startup, and later
  interval: 1m
  input_series:
  - series: sidenote_table_quarantined_records_total{server="startup"}
    values: _x70 1x70
  - series: sidenote_table_quarantined_records_total{server="later"}
    values: 0x69 1x70
  - series: sidenote_table_quarantined_records_total{server="healthy"}
    values: 0x140
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDataCorrupt", alertstate="firing"})
    eval_time: 69m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDataCorrupt", alertstate="firing"})
    eval_time: 70m
    exp_samples: [{labels: '{server="startup"}', value: 1}, {labels: '{server="later"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableDataCorrupt", alertstate="firing"})
    eval_time: 131m
    exp_samples: []

- name: a head grows beyond 2 GiB, and is flushed
  interval: 1m
  input_series:
  - series: sidenote_table_head_bytes{server="table"}
    values: 2.1e9x14 2.2e9x14 1e6x5
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteTableHeadLarge", alertstate="firing"})
    eval_time: 24m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteTableHeadLarge", alertstate="firing"})
    eval_time: 25m
    exp_samples: [{labels: '{server="table"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteTableHeadLarge", alertstate="firing"})
    eval_time: 30m
    exp_samples: []

- name: volumes fill
  interval: 1m
  input_series:
  - series: kubelet_volume_stats_available_bytes{persistentvolumeclaim="sidenote-table"}
    values: 16x14 14x20
  - series: kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="sidenote-table"}
    values: 100x35
  - series: kubelet_volume_stats_available_bytes{persistentvolumeclaim="sidenote-table-1"}
    values: 16x14 14x20
  - series: kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="sidenote-table-1"}
    values: 100x35
  - series: kubelet_volume_stats_available_bytes{persistentvolumeclaim="postgres"}
    values: 1x35
  - series: kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="postgres"}
    values: 100x35
  promql_expr_test:
  - expr: count by (persistentvolumeclaim) (ALERTS{alertname="SidenoteTableVolumeFilling", alertstate="firing"})
    eval_time: 24m
    exp_samples: []
  - expr: count by (persistentvolumeclaim) (ALERTS{alertname="SidenoteTableVolumeFilling", alertstate="firing"})
    eval_time: 25m
    exp_samples:
    - {labels: '{persistentvolumeclaim="sidenote-table"}', value: 1}
    - {labels: '{persistentvolumeclaim="sidenote-table-1"}', value: 1}

- name: a model drifts until its gauge is gone, and one with a short history does not count
  interval: 1m
  input_series:
  - series: sidenote_table_drift_features{service="old"}
    values: 0x9 2x9 stale
  - series: sidenote_table_drift_models{service="old", result="compared"}
    values: 1x19 stale
  - series: sidenote_table_drift_features{service="new"}
    values: 2x150
  - series: sidenote_table_drift_models{service="new", result="short_history"}
    values: 1x150
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteModelDrifting", alertstate="firing"})
    eval_time: 9m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteModelDrifting", alertstate="firing"})
    eval_time: 10m
    exp_samples: [{labels: '{service="old"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteModelDrifting", alertstate="firing"})
    eval_time: 130m
    exp_samples: [{labels: '{service="old"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteModelDrifting", alertstate="firing"})
    eval_time: 141m
    exp_samples: []

- name: a check for drift fails for a while, for good, or cannot list the models
  interval: 1m
  input_series:
  - series: sidenote_table_drift_models{server="brief", service="a", result="failed"}
    values: 1x119 stale
  - series: sidenote_table_drift_models{server="failed", service="b", result="failed"}
    values: 1x160
  - series: sidenote_table_drift_incomplete{server="incomplete"}
    values: 1x160
  - series: sidenote_table_drift_incomplete{server="healthy"}
    values: 0x160
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteDriftCheckFailing", alertstate="firing"})
    eval_time: 149m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteDriftCheckFailing", alertstate="firing"})
    eval_time: 150m
    exp_samples: [{labels: '{server="failed"}', value: 1}, {labels: '{server="incomplete"}', value: 1}]

- name: a model that was compared yesterday has no rows, and another never has any
  interval: 1m
  input_series:
  - series: sidenote_table_drift_models{server="changed", service="a", result="compared"}
    values: 1x1439 stale
  - series: sidenote_table_drift_models{server="changed", service="a", result="no_rows"}
    values: _x1440 1x160
  - series: sidenote_table_drift_models{server="never", service="b", result="no_rows"}
    values: 1x1600
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteDriftCheckFailing", alertstate="firing"})
    eval_time: 1589m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteDriftCheckFailing", alertstate="firing"})
    eval_time: 1590m
    exp_samples: [{labels: '{server="changed"}', value: 1}]

- name: a drift event waits for its sink
  interval: 1m
  input_series:
  - series: sidenote_table_drift_events_pending{server="table"}
    values: 0x4 1x34 0x5
  promql_expr_test:
  - expr: count by (server) (ALERTS{alertname="SidenoteDriftEventsUndelivered", alertstate="firing"})
    eval_time: 34m
    exp_samples: []
  - expr: count by (server) (ALERTS{alertname="SidenoteDriftEventsUndelivered", alertstate="firing"})
    eval_time: 35m
    exp_samples: [{labels: '{server="table"}', value: 1}]
  - expr: count by (server) (ALERTS{alertname="SidenoteDriftEventsUndelivered", alertstate="firing"})
    eval_time: 40m
    exp_samples: []
