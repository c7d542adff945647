/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/modelmetrics"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func renderMetrics(out *bytes.Buffer) error {
	out.WriteString("# Metrics\n\n" +
		"[The guide to monitoring](../guides/check.md#monitoring) explains how to use these metrics. " +
		"The table server has [its own metrics](../table/metrics.md).\n\n")

	out.WriteString("## Sidecar\n\n" +
		"The sidecar serves these at `:9082/metrics`. " +
		"[Inside queue-proxy](../install/queue-proxy.md#differences-from-the-sidecar), " +
		"they are among Knative's request metrics. " +
		"The values of `reason` are listed under [lost events](delivery.md#lost-events), " +
		"[filtered events](filtering.md#filtered-events) and the attribute [`omitted`](events.md#omitted-bodies). " +
		"The `type` of a [rule](../guides/redact.md#count-what-each-rule-changes) is `field`, `value`, `pattern` or `default`.\n\n")
	agentRows := markdownTable{{"Metric", "Type", "Label", "Description"}}
	for _, metric := range admin.Metrics {
		description := describeMetric(metric.Help)
		if metric.SidecarOnly {
			description += " Sidecar only."
		}
		agentRows = append(agentRows, []string{code(metric.Name), metric.Type, code(metric.Label), description})
	}
	agentRows.writeTo(out)

	// These come from knative.dev/pkg and OpenTelemetry. The tests of pkg/reconciler/metrics check their names.
	out.WriteString("\n## Controllers and webhook\n\n" +
		"They serve these, and Knative's other metrics, at `:9090/metrics`. " +
		"Only the leader reports `sidenote_binding_*`. " +
		"The series for overridden and unlogged services exist only while they are above 0.\n\n")
	markdownTable{
		{"Metric", "Type", "Description"},
		{code("sidenote_binding_overruled_services"), "gauge",
			"Knative Services for which a restriction of a LoggerBinding " +
				"[is overridden](../concepts/bindings.md#when-a-teams-restrictions-are-overridden), " +
				"by `binding_namespace` and `binding`."},
		{code("sidenote_binding_unlogged_services"), "gauge",
			"Knative Services that a binding selects and does not log, by `binding_namespace`, " +
				"`binding` and [`reason`](../guides/check.md#sidenoteservicesnotlogged). It omits opt-outs, the sink " +
				"itself, services that another binding governs, and rollouts in progress."},
		{code("sidenote_inferenceservice_unlogged_services"), "gauge",
			"Components of one of Sidenote's InferenceServices whose sink is not allowed, by " +
				"`inferenceservice_namespace`, `inferenceservice` and `reason`."},
		{code("sidenote_outdated_services"), "gauge",
			"Knative Services that have [an outdated sidecar](../guides/bind-services.md#upgrade-the-sidecars) " +
				"in their template, or in a Revision with traffic or a tag. It includes those of InferenceServices, and " +
				"those that no binding logs any longer. Every replica reports it."},
		{code("sidenote_reconcile_errors_total"), "counter", "Reconciles that failed with an error."},
		{code("sidenote_settings_connections_dropped_total"), "counter",
			"Connections that the settings port closed because too many were open."},
		{code("sidenote_settings_frozen_services"), "gauge",
			"Knative Services whose sidecars reject new settings because their root key was lost."},
		{code("sidenote_settings_withheld_total"), "counter",
			"Polls rejected because the API server did not confirm the cached settings."},
		{code("kn_workqueue_depth"), "gauge", "Objects waiting to be reconciled."},
		{code("kn_workqueue_unfinished_work_seconds"), "gauge", "Time spent in reconciles that are still running."},
	}.writeTo(out)
	return nil
}

func renderTableMetrics(out *bytes.Buffer) error {
	out.WriteString("# Metrics of the table server\n\n" +
		"The table server serves these at `:8080/metrics`, together with the standard metrics of a Go process.\n\n" +
		"To limit cardinality, `sidenote_table_model_*` has the label value `_OTHER` if:\n\n" +
		"- The real value is longer than 128 bytes.\n" +
		"- No request for that model name has succeeded yet.\n" +
		"- Clients have already requested the same model under five other names.\n" +
		"- There are too many label combinations: 20 for one team in a service, 500 in a service, " +
		"1000 in a namespace, or 2000 in all.\n\n")
	families, err := gatherTableMetrics()
	if err != nil {
		return fmt.Errorf("gather the metrics of the table server: %w", err)
	}
	tableRows := markdownTable{{"Metric", "Type", "Label", "Description"}}
	for _, family := range families {
		metricType := strings.ToLower(family.GetType().String())
		tableRows = append(tableRows,
			[]string{code(family.GetName()), metricType, labelNames(family), describeMetric(family.GetHelp())})
	}
	for _, metric := range monitor.ServiceMetrics {
		labels := code(strings.Join(metric.Labels, "`, `"))
		tableRows = append(tableRows, []string{code(metric.Name), "gauge", labels, describeMetric(metric.Help)})
	}
	slices.SortFunc(tableRows[1:], slices.Compare)
	tableRows.writeTo(out)
	return nil
}

// describeMetric returns a metric's help without the words that only repeat its type and its label.
func describeMetric(help string) string {
	help = strings.TrimPrefix(strings.TrimPrefix(help, "Total number of "), "Number of ")
	return escapeMarkup(capitalize(strings.Replace(help, ", by reason.", ".", 1)))
}

// gatherTableMetrics opens an empty table with every option that adds metrics, and returns its metrics sorted by name.
func gatherTableMetrics() ([]*dto.MetricFamily, error) {
	directory, err := os.MkdirTemp("", "sidenote-reference-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(directory)

	// No exchange arrives, so the endpoint and the sink are not used.
	tableServer, err := embedded.Open(embedded.Options{
		DB:      db.Options{Dir: directory},
		Options: server.Options{OTLPEndpoint: "http://localhost:4318", Sink: new(sink.HTTP), ExchangeEvents: true},
	})
	if err != nil {
		return nil, err
	}

	// A service has a count of missing events from its first report on.
	now := time.Now()
	report := &table.Event{
		Kind: table.KindReport, Sequence: 1, Time: now, ReceivedAt: now, Exchange: table.Exchange{AgentInstance: "agent"},
	}
	if err := tableServer.Database.Append(context.Background(), report); err != nil {
		return nil, errors.Join(err, tableServer.Close())
	}

	// The metrics of models have no series before their first row.
	models := modelmetrics.NewCollector("", nil)
	one := new(int64(1))
	models.Observe(&table.Exchange{Failed: new(false), InputTokens: one, DurationMS: one, FirstTokenMS: one})
	modelRegistry := prometheus.NewRegistry()
	modelRegistry.MustRegister(models)

	families, err := prometheus.Gatherers{tableServer.Metrics, modelRegistry}.Gather()
	return families, errors.Join(err, tableServer.Close())
}

// labelNames lists the labels of a gathered family, which has at least one metric.
func labelNames(family *dto.MetricFamily) string {
	var names []string
	for _, label := range family.GetMetric()[0].GetLabel() {
		names = append(names, code(label.GetName()))
	}
	return strings.Join(names, ", ")
}
