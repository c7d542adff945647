# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Each series has a sample every minute. "5x30" is 31 samples of 5, and "_x30" is 30 minutes without one. The tests read
# the series ALERTS, so that they do not repeat the annotations. The clock starts at 0, and "100000+60x300" is a
# watermark that advances with it.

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
          Services that serve without a sidecar: 2 (reason: obstacle). The binding's status names them, with a remedy.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/monitoring.md#sidenoteservicesnotlogged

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
        summary: The inference table lacks events of team-a/chat.
        description: 76 events were found missing in the last hour. Retries have not brought them.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/table/monitoring.md#sidenoteeventsmissing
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

- name: bodies are omitted for lack of memory, and for other reasons
  interval: 1m
  input_series:
  - series: sidenote_events_without_body_total{service="full", reason="memory"}
    values: _x30 7x60
  - series: sidenote_events_without_body_total{service="private", reason="policy"}
    values: 0+100x90
  - series: sidenote_events_without_body_total{service="coder", reason="history"}
    values: 0+100x90
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteBodiesOmitted", alertstate="firing"})
    eval_time: 35m
    exp_samples: [{labels: '{service="full"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteBodiesOmitted", alertstate="firing"})
    eval_time: 45m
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
