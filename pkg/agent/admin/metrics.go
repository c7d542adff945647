/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package admin

import (
	"fmt"
	"io"
	"maps"
	"slices"
)

// Metric is one metric of an agent. docs/guides/troubleshooting.md says when to act on it.
type Metric struct {
	// Kind is counter or gauge.
	Name, Type, Help string
	// Label is the name of its label, or empty.
	Label string
	// Read returns the value for each value of the label.
	Read func(Status) map[string]float64
}

// Metrics are all of them.
var Metrics = []Metric{
	{"sidenote_events_sent_total", "counter", "Events that the sink took.", "", one(func(s Status) uint64 { return s.Events.Sent })},
	{"sidenote_events_lost_total", "counter", "Events that are lost, by reason.", "reason", each(func(s Status) map[string]uint64 { return s.Events.Lost })},
	{"sidenote_events_dead_lettered_total", "counter", "Events that the dead letter sink took.", "", one(func(s Status) uint64 { return s.Events.DeadLettered })},
	{"sidenote_events_filtered_total", "counter", "Events that the settings leave out, by reason.", "reason", each(func(s Status) map[string]uint64 { return s.Events.Filtered })},
	{"sidenote_events_without_body_total", "counter", "Events that were sent without their body, by reason.", "reason", each(func(s Status) map[string]uint64 { return s.Omitted })},
	{"sidenote_events_pending", "gauge", "Events that wait for a sink or are on their way, in memory or on the disk.", "", one(func(s Status) uint64 { return s.Events.Pending })},
	{"sidenote_retries_total", "counter", "Attempts to send an event after its first one.", "", one(func(s Status) uint64 { return s.Events.Retried })},
	{"sidenote_sink_failing_seconds", "gauge", "How long the sink has taken nothing. 0 if it takes events.", "", one(func(s Status) float64 { return s.Events.FailingSeconds })},
	{"sidenote_memory_used_bytes", "gauge", "Memory that events hold.", "", one(func(s Status) int64 { return s.MemoryUsed })},
	{"sidenote_memory_limit_bytes", "gauge", "Memory that events may hold.", "", one(func(s Status) int64 { return s.MemoryLimit })},
	{"sidenote_spool_used_bytes", "gauge", "Bytes that the spool takes on the disk.", "", one(func(s Status) int64 { return s.Events.SpoolBytes })},
	{"sidenote_spool_limit_bytes", "gauge", "Bytes that the spool may take. 0 without a spool.", "", one(func(s Status) int64 { return s.Events.SpoolLimit })},
	{"sidenote_spool_errors_total", "counter", "Failures of the spool's disk.", "", one(func(s Status) uint64 { return s.Events.SpoolErrors })},
	{"sidenote_requests_in_flight", "gauge", "Requests that are under way.", "", one(func(s Status) int64 { return s.OpenRequests })},
	{"sidenote_requests_limit", "gauge", "Open requests from which on the agent accepts no new connection.", "", one(func(s Status) int64 { return s.RequestLimit })},
	{"sidenote_settings_errors_total", "counter", "Arguments and documents of settings that could not be used.", "", one(func(s Status) uint64 { return s.SettingsErrors })},
}

type number interface{ int64 | uint64 | float64 }

func one[N number](read func(Status) N) func(Status) map[string]float64 {
	return func(s Status) map[string]float64 { return map[string]float64{"": float64(read(s))} }
}

func each(read func(Status) map[string]uint64) func(Status) map[string]float64 {
	return func(s Status) map[string]float64 {
		values := make(map[string]float64)
		for label, value := range read(s) {
			values[label] = float64(value)
		}
		return values
	}
}

// write writes all metrics in the text format of Prometheus.
func write(w io.Writer, s Status) {
	for _, m := range Metrics {
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n", m.Name, m.Help, m.Name, m.Type)
		values := m.Read(s)
		for _, label := range slices.Sorted(maps.Keys(values)) {
			labels := ""
			if m.Label != "" {
				labels = fmt.Sprintf("{%s=%q}", m.Label, label)
			}
			fmt.Fprintf(w, "%s%s %v\n", m.Name, labels, values[label])
		}
	}
}
