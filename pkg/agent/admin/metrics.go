/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package admin

import (
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
)

// Values of Metric.Type, as in the Prometheus text format.
const (
	TypeCounter   = "counter"
	TypeGauge     = "gauge"
	TypeHistogram = "histogram"
)

// Metric describes one Prometheus metric family of the agent.
type Metric struct {
	Name string
	// Type is one of the Type* constants.
	Type string
	Help string
	// Label has the names of the metric's labels, separated by commas. It is empty if there are none.
	Label string
	// Read returns the samples by a key that Labels decodes. A metric without a label has one sample with an empty key.
	// Read is not set for a histogram.
	Read func(Status) map[string]float64
	// SidecarOnly is true if only the sidecar container measures the metric. queue-proxy does not export it.
	SidecarOnly bool
}

// labelSeparator joins the values of a sample's labels. It is not valid UTF-8, so no value has it.
const labelSeparator = "\xff"

// Labels yields the name and the value of each label of the sample with the given key.
func (m Metric) Labels(key string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for name := range strings.SplitSeq(m.Label, ",") {
			var value string
			value, key, _ = strings.Cut(key, labelSeparator)
			if name != "" && !yield(name, value) {
				return
			}
		}
	}
}

// DeliveryDuration is the only histogram. Its buckets are delivery.DurationBounds.
var DeliveryDuration = Metric{
	Name: "sidenote_event_delivery_duration_seconds",
	Type: TypeHistogram,
	Help: "Time from the creation of an event until the sink accepted it, including retries and time in the spool.",
}

// Metrics lists every metric that the agent exports. The metrics reference in the documentation is generated from it.
var Metrics = []Metric{
	{
		Name: "sidenote_events_sent_total",
		Type: TypeCounter,
		Help: "Total number of events delivered to the sink.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Events.Sent) },
	},
	DeliveryDuration,
	{
		Name:  "sidenote_events_lost_total",
		Type:  TypeCounter,
		Help:  "Total number of events that were neither delivered nor dead-lettered, by reason.",
		Label: "reason",
		Read:  func(s Status) map[string]float64 { return labeledSamples(s.Events.Lost, event.LostReasons...) },
	},
	{
		Name: "sidenote_events_dead_lettered_total",
		Type: TypeCounter,
		Help: "Total number of events delivered to the dead letter sink.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Events.DeadLettered) },
	},
	{
		Name:  "sidenote_events_filtered_total",
		Type:  TypeCounter,
		Help:  "Total number of events that were intentionally not sent, for example because of sampling, by reason.",
		Label: "reason",
		Read:  func(s Status) map[string]float64 { return labeledSamples(s.Events.Filtered) },
	},
	{
		Name:  "sidenote_events_without_body_total",
		Type:  TypeCounter,
		Help:  "Total number of events whose body, or only a part, such as its media, was omitted, by reason.",
		Label: "reason",
		Read: func(s Status) map[string]float64 {
			return labeledSamples(s.Omitted, event.OmittedMemory, event.OmittedSettings, event.OmittedUndeliverable)
		},
	},
	{
		Name: "sidenote_exchanges_kept_total",
		Type: TypeCounter,
		Help: "Total number of exchanges that were not sampled, but were kept by a condition of sampling.always.",
		Read: func(s Status) map[string]float64 { return singleSample(s.KeptExchanges) },
	},
	{
		Name:  "sidenote_events_redacted_total",
		Type:  TypeCounter,
		Help:  "Total number of events that a rule for redaction has changed, by the rule's name and type.",
		Label: "rule,type",
		Read:  func(s Status) map[string]float64 { return ruleSamples(s.Redacted) },
	},
	{
		Name:  "sidenote_connections_unsplit_total",
		Type:  TypeCounter,
		Help:  "Total number of WebSockets and gRPC streams whose messages were not logged one by one, by reason.",
		Label: "reason",
		Read:  func(s Status) map[string]float64 { return labeledSamples(s.Unsplit, event.UnsplitReasons...) },
	},
	{
		Name: "sidenote_attributes_omitted_total",
		Type: TypeCounter,
		Help: "Total number of attributes that were omitted from events because they were invalid or too large.",
		Read: func(s Status) map[string]float64 { return singleSample(s.OmittedAttributes) },
	},
	{
		Name: "sidenote_events_pending",
		Type: TypeGauge,
		Help: "Current number of events that wait for settings, for redaction or for the sink, including the spool.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Pending()) },
	},
	{
		Name: "sidenote_oldest_pending_event_age_seconds",
		Type: TypeGauge,
		Help: "Longest time for which a pending event has waited for its current cause. It is 0 if none is pending.",
		Read: func(s Status) map[string]float64 {
			return singleSample(max(s.Events.OldestPendingSeconds, s.Unbuilt.OldestSeconds))
		},
	},
	{
		Name:  "sidenote_backlog",
		Type:  TypeGauge,
		Help:  "1 while exchanges are shed or events have waited for a minute, by cause: settings, redaction, cpu or sink.",
		Label: "cause",
		Read: func(s Status) map[string]float64 {
			samples := labeledSamples(nil, event.BacklogCauses...)
			if s.Backlog != "" {
				samples[s.Backlog] = 1
			}
			return samples
		},
	},
	{
		Name: "sidenote_retries_total",
		Type: TypeCounter,
		Help: "Total number of delivery retries. The first attempt to deliver an event is not counted.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Events.Retried) },
	},
	{
		Name: "sidenote_sink_failing_seconds",
		Type: TypeGauge,
		Help: "Number of seconds for which deliveries to the sink have been failing. It is 0 if the sink is healthy.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Events.FailingSeconds) },
	},
	{
		Name: "sidenote_memory_used_bytes",
		Type: TypeGauge,
		Help: "Number of bytes of memory currently reserved for captured bodies and buffered events.",
		Read: func(s Status) map[string]float64 { return singleSample(s.MemoryUsed) },
	},
	{
		Name: "sidenote_memory_limit_bytes",
		Type: TypeGauge,
		Help: "Maximum number of bytes of memory that captured bodies and buffered events can use.",
		Read: func(s Status) map[string]float64 { return singleSample(s.MemoryLimit) },
	},
	{
		Name: "sidenote_spool_used_bytes",
		Type: TypeGauge,
		Help: "Current size of the spool on disk, in bytes.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Events.SpoolBytes) },
	},
	{
		Name: "sidenote_spool_limit_bytes",
		Type: TypeGauge,
		Help: "Maximum size of the spool on disk, in bytes. It is 0 if the spool is disabled.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Events.SpoolLimit) },
	},
	{
		Name: "sidenote_spool_errors_total",
		Type: TypeCounter,
		Help: "Total number of failed disk operations on the spool.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Events.SpoolErrors) },
	},
	{
		Name: "sidenote_requests_in_flight",
		Type: TypeGauge,
		Help: "Current number of requests being proxied to the model server.",
		Read: func(s Status) map[string]float64 { return singleSample(s.OpenRequests) },
	},
	{
		Name: "sidenote_requests_limit",
		Type: TypeGauge,
		Help: "Maximum number of in-flight HTTP/1 requests. Further ones wait, except for a few probes and scrapes.",
		Read: func(s Status) map[string]float64 { return singleSample(s.RequestLimit) },

		SidecarOnly: true,
	},
	{
		Name: "sidenote_requests_delayed_total",
		Type: TypeCounter,
		Help: "Total number of requests that had to wait in the sidecar, because the request limit was reached.",
		Read: func(s Status) map[string]float64 { return singleSample(s.DelayedRequests) },

		SidecarOnly: true,
	},
	{
		Name:  "sidenote_http2_connections_dropped_total",
		Type:  TypeCounter,
		Help:  "Total number of HTTP/2 connections that the sidecar closed, by reason: dial, undecodable or limit.",
		Label: "reason",
		Read:  func(s Status) map[string]float64 { return labeledSamples(s.DroppedHTTP2Connections) },

		SidecarOnly: true,
	},
	{
		Name: "sidenote_model_dials_refused_total",
		Type: TypeCounter,
		Help: "Total number of connections, for requests and probes, that the model server refused after it had listened.",
		Read: func(s Status) map[string]float64 { return singleSample(s.RefusedDials) },

		SidecarOnly: true,
	},
	{
		Name: "sidenote_settings_errors_total",
		Type: TypeCounter,
		Help: "Total number of invalid arguments, and of invalid or untrusted dynamic settings, that the sidecar ignored.",
		Read: func(s Status) map[string]float64 { return singleSample(s.SettingsErrors) },
	},
	{
		Name: "sidenote_settings_failed_polls",
		Type: TypeGauge,
		Help: "Number of consecutive failed polls for settings. A settings file that has never existed does not count.",
		Read: func(s Status) map[string]float64 { return singleSample(s.Settings.failedPolls()) },
	},
	{
		Name: "sidenote_admin_connections_dropped_total",
		Type: TypeCounter,
		Help: "Total number of connections that the admin port closed because too many were open.",
		Read: func(s Status) map[string]float64 { return singleSample(s.DroppedConnections) },

		SidecarOnly: true,
	},
}

func singleSample[N int64 | uint64 | float64](value N) map[string]float64 {
	return map[string]float64{"": float64(value)}
}

// labeledSamples returns the counts, and 0 for each of alertedValues that has none. Without that 0, a series would
// vanish when the container restarts, and increase() would miss the failure that brings the series back.
func labeledSamples(counts map[string]uint64, alertedValues ...string) map[string]float64 {
	samples := make(map[string]float64, len(counts))
	for _, labelValue := range alertedValues {
		samples[labelValue] = 0
	}
	for labelValue, count := range counts {
		samples[labelValue] = float64(count)
	}
	return samples
}

func ruleSamples(counts RuleCounts) map[string]float64 {
	samples := make(map[string]float64)
	for ruleType, byName := range counts {
		for name, count := range byName {
			samples[strings.ToValidUTF8(name, "\ufffd")+labelSeparator+string(ruleType)] = float64(count)
		}
	}
	return samples
}

// labelEscaper has the escapes of the text format, which are fewer than Go's.
var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func formatLabels(metric Metric, key string) string {
	var pairs []string
	for name, value := range metric.Labels(key) {
		pairs = append(pairs, name+`="`+labelEscaper.Replace(value)+`"`)
	}
	if len(pairs) == 0 {
		return ""
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

// writeMetrics writes all metrics in the Prometheus text exposition format.
func writeMetrics(w io.Writer, status Status) {
	for _, metric := range Metrics {
		fmt.Fprintf(w, "# HELP %s %s\n", metric.Name, metric.Help)
		fmt.Fprintf(w, "# TYPE %s %s\n", metric.Name, metric.Type)

		if metric.Type == TypeHistogram {
			writeHistogram(w, metric.Name, status.Events.DeliveryDurations)
			continue
		}
		samples := metric.Read(status)
		for _, key := range slices.Sorted(maps.Keys(samples)) {
			fmt.Fprintf(w, "%s%s %v\n", metric.Name, formatLabels(metric, key), samples[key])
		}
	}
}

func writeHistogram(w io.Writer, name string, histogram delivery.Histogram) {
	var count uint64
	for bucket, bucketCount := range histogram.Counts {
		count += bucketCount
		bound := "+Inf"
		if bucket < len(delivery.DurationBounds) {
			bound = strconv.FormatFloat(delivery.DurationBounds[bucket], 'g', -1, 64)
		}
		fmt.Fprintf(w, "%s_bucket{le=%q} %d\n", name, bound, count)
	}
	fmt.Fprintf(w, "%s_sum %v\n", name, histogram.SumSeconds)
	fmt.Fprintf(w, "%s_count %d\n", name, count)
}
