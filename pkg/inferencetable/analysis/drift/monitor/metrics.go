/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package monitor

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
)

// These are the values of the "result" label of sidenote_table_drift_models.
const (
	resultCompared     = "compared"
	resultPartial      = "partial"
	resultShortHistory = "short_history"
	resultTooFewRows   = "too_few_rows"
	resultNoRows       = "no_rows"
	resultUnreadable   = "unreadable"
	resultFailed       = "failed"
)

// ServiceMetric describes a gauge that is exported only for the services of the last round.
type ServiceMetric struct {
	Name, Help string
	Labels     []string
}

// Prometheus sets the label namespace to the table server's namespace, so these metrics use model_namespace.
var (
	featuresMetric = ServiceMetric{
		Name: "sidenote_table_drift_features",
		Help: "Number of a service's features and outputs that drift today. The series is absent if no drift was found but " +
			"a model could not be checked completely.",
		Labels: []string{"model_namespace", "service"},
	}
	modelsMetric = ServiceMetric{
		Name: "sidenote_table_drift_models",
		Help: "Number of a service's models by the result of their last check for drift: " +
			"compared, partial (a column or some requests were skipped), short_history, " +
			"too_few_rows, no_rows, unreadable or failed.",
		Labels: []string{"model_namespace", "service", "result"},
	}

	// ServiceMetrics lists the per-service gauges for the documentation generator. It cannot discover them by scraping,
	// because a server with an empty table exports none.
	ServiceMetrics = []ServiceMetric{featuresMetric, modelsMetric}

	featuresDesc = prometheus.NewDesc(featuresMetric.Name, featuresMetric.Help, featuresMetric.Labels, nil)
	modelsDesc   = prometheus.NewDesc(modelsMetric.Name, modelsMetric.Help, modelsMetric.Labels, nil)

	timestampDesc = prometheus.NewDesc("sidenote_table_drift_timestamp_seconds",
		"Start time of the last completed drift check, in seconds since the Unix epoch. It is 0 if this server has not "+
			"completed one.", nil, nil)
	incompleteDesc = prometheus.NewDesc("sidenote_table_drift_incomplete",
		"1 if the last drift check could not list all models, because of an error, an unreadable file, or too many models. "+
			"Otherwise 0.", nil, nil)
)

// round holds the results of one round of checks. It covers at most drift.MaxServices services.
type round struct {
	startedAt time.Time
	// isComplete is true if all models were listed.
	isComplete bool
	services   map[serviceLabels]*serviceResults
	checks     []Check
}

// serviceLabels identifies a service in metrics. It omits team and model, with which clients could add endless series.
type serviceLabels struct{ namespace, service string }

type serviceResults struct {
	drifting int
	// isInconclusive is true if a check failed or its verdict was not Usual. A drifting count of 0 is then not exported,
	// because it would claim that nothing drifted.
	isInconclusive bool
	// models counts the service's models by the value of the label result.
	models map[string]int
}

// add records the check of one model. With an error, result may be nil.
func (r *round) add(service drift.Service, result *drift.Result, err error) {
	labels := serviceLabels{namespace: service.Namespace, service: service.Name}
	results := r.services[labels]
	if results == nil {
		results = &serviceResults{models: make(map[string]int)}
		r.services[labels] = results
	}
	results.models[classify(result, err)]++
	if result != nil {
		results.drifting += len(result.Drifted())
	}
	if err != nil || result.Verdict != drift.Usual {
		results.isInconclusive = true
	}
}

func classify(result *drift.Result, err error) string {
	switch {
	case err != nil:
		return resultFailed
	case len(result.Unreadable) > 0:
		return resultUnreadable
	case result.Rows == 0:
		return resultNoRows
	case result.Verdict == drift.TooFewRows:
		return resultTooFewRows
	case !result.VariationKnown:
		// Report short_history even if the result is also partial, because the drift alert is suppressed for that label.
		return resultShortHistory
	case result.IsPartial:
		return resultPartial
	default:
		return resultCompared
	}
}

// metrics holds the monitor's metrics, and is the collector for the last round. A round is published atomically, so a
// scrape never sees a partial round, or a series of an earlier round.
type metrics struct {
	lastRound atomic.Pointer[round]

	pending                                              prometheus.Gauge
	sent, sendFailures, droppedByLimit, droppedByErasure prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer) *metrics {
	factory := promauto.With(registerer)
	dropped := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "sidenote_table_drift_events_dropped_total",
		Help: "Total number of drift events that were dropped, by reason: limit or erasure. The next check recreates them " +
			"if the feature still drifts.",
	}, []string{"reason"})
	m := &metrics{
		pending: factory.NewGauge(prometheus.GaugeOpts{
			Name: "sidenote_table_drift_events_pending",
			Help: "Number of drift events that the sink has not accepted yet.",
		}),
		sent: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_drift_events_sent_total",
			Help: "Total number of drift events that the sink has accepted.",
		}),
		sendFailures: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_drift_send_failures_total",
			Help: "Total number of failed attempts to deliver a drift event. Each is retried.",
		}),
		droppedByLimit:   dropped.WithLabelValues("limit"),
		droppedByErasure: dropped.WithLabelValues("erasure"),
	}
	m.lastRound.Store(&round{startedAt: time.Unix(0, 0), isComplete: true})
	if registerer != nil {
		registerer.MustRegister(m)
	}
	return m
}

// Describe implements [prometheus.Collector].
func (m *metrics) Describe(descs chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{featuresDesc, modelsDesc, timestampDesc, incompleteDesc} {
		descs <- desc
	}
}

// Collect implements [prometheus.Collector].
func (m *metrics) Collect(samples chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value int64, labels ...string) {
		// A file that another program wrote can contain a service name that is not UTF-8. Skip that series rather than fail
		// the scrape.
		if sample, err := prometheus.NewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...); err == nil {
			samples <- sample
		}
	}

	last := m.lastRound.Load()
	gauge(timestampDesc, last.startedAt.Unix())
	if last.isComplete {
		gauge(incompleteDesc, 0)
	} else {
		gauge(incompleteDesc, 1)
	}
	for labels, results := range last.services {
		if results.drifting > 0 || !results.isInconclusive {
			gauge(featuresDesc, int64(results.drifting), labels.namespace, labels.service)
		}
		for result, count := range results.models {
			gauge(modelsDesc, int64(count), labels.namespace, labels.service, result)
		}
	}
}
