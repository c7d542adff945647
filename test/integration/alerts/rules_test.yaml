# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Each series has a sample every minute. "5x30" is 31 samples of 5, and "_x30" is 30 minutes without one. The tests read
# the series ALERTS, so that they do not repeat the annotations.

rule_files: [rules.yaml]
evaluation_interval: 1m

tests:
- name: events stay missing
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 76x120
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 75m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 85m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 125m
    exp_samples: []

- name: a new service lacks events from its first scrape on
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: _x60 76x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 75m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: a retry fills the gap
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 76x8 0x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 68m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 80m
    exp_samples: []

- name: events are on their way at most scrapes
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 3 9 4 7 2 0 3 9 4 7 2 0 3 9 4 7 2 0 3 9 4 7 2 0 3 9 4 7 2 0 3 9 4 7 2 0
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 90m
    exp_samples: []

- name: a loss follows a larger gap that was filled
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 500x5 0x24 6x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 115m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: a restart does not report an old loss again
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: 76x119 stale
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="b"}
    values: _x125 76x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 140m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 165m
    exp_samples: []

- name: a loss after midnight is smaller than that of a day which has dropped out
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{service="chat", day="2026-12-19", pod="a"}
    values: 500x119 stale
  - series: sidenote_table_missing_events{service="chat", day="2026-12-21", pod="a"}
    values: _x120 6x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 119m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsMissing", alertstate="firing"})
    eval_time: 135m
    exp_samples: [{labels: '{service="chat"}', value: 1}]

- name: two servers count the same events
  interval: 1m
  input_series:
  - series: sidenote_table_missing_events{namespace="logs", model_namespace="team-a", service="chat", server="a"}
    values: 0x59 76x60
  - series: sidenote_table_missing_events{namespace="logs", model_namespace="team-a", service="chat", server="b"}
    values: 0x64 76x55
  alert_rule_test:
  - alertname: SidenoteEventsMissing
    eval_time: 85m
    exp_alerts:
    - exp_labels: {namespace: logs, model_namespace: team-a, service: chat, severity: warning}
      exp_annotations:
        summary: The inference table lacks events of team-a/chat.
        description: 76 events of the last hour have not arrived, and retries have not brought them.
        runbook_url: https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/monitoring.md#sidenoteeventsmissing

- name: the Broker delivers nothing more, after a sidecar was killed earlier that day
  interval: 1m
  input_series:
  - series: sidenote_table_silent_agents{service="chat", day="2026-12-21", pod="a"}
    values: 1x119 3x120
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 119m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 145m
    exp_samples: [{labels: '{service="chat"}', value: 1}]
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 185m
    exp_samples: []

- name: the Broker catches up after a pause
  interval: 1m
  input_series:
  - series: sidenote_table_silent_agents{service="chat", day="2026-12-21", pod="a"}
    values: 0x59 2x8 0x60
  promql_expr_test:
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 68m
    exp_samples: []
  - expr: count by (service) (ALERTS{alertname="SidenoteEventsStopped", alertstate="firing"})
    eval_time: 80m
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
