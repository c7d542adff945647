/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// Source is the source of the events of a rig's agent.
const Source = "my-model-predictor-default"

// Revision is the Revision of a rig's agent.
const Revision = Source + "-00001"

// Harness is an agent between a model and a sink, each on the loopback.
type Harness struct {
	*Agent
	Model *Server
	Sink  *Sink
	// DeadLetterSink is the dead letter sink, or nil.
	DeadLetterSink *Sink

	t       testing.TB
	launch  Launcher
	handler http.Handler
	noSink  bool
	// settings are lines of YAML.
	settings, line []string
}

// Option changes a rig before its agent starts.
type Option func(*Harness)

// WithArgs gives the agent arguments. Of two that set the same, the last counts.
func WithArgs(line ...string) Option { return func(r *Harness) { r.line = append(r.line, line...) } }

// WithSettings gives the agent settings, as lines of YAML.
func WithSettings(settings ...string) Option {
	return func(r *Harness) { r.settings = append(r.settings, settings...) }
}

// WithModel sets the model. Without it the model is Predictor.
func WithModel(model http.Handler) Option { return func(r *Harness) { r.handler = model } }

// WithSink sets the sink. Without it the sink accepts everything.
func WithSink(sink *Sink) Option { return func(r *Harness) { r.Sink = sink } }

// WithSinkResponder has the sink respond in this way.
func WithSinkResponder(respond Responder) Option {
	return func(r *Harness) { WithSink(NewSink(r.t, WithResponder(respond)))(r) }
}

// WithDeadLetterSink sets the dead letter sink.
func WithDeadLetterSink(letters *Sink) Option { return func(r *Harness) { r.DeadLetterSink = letters } }

// WithDeadLetterResponder has a dead letter sink respond in this way.
func WithDeadLetterResponder(respond Responder) Option {
	return func(r *Harness) { WithDeadLetterSink(NewSink(r.t, WithResponder(respond)))(r) }
}

// WithoutSink gives the agent no --sink.
func WithoutSink(r *Harness) { r.noSink = true }

// NewHarness starts an agent. Its sink is the rig's, unless the arguments have
// another --sink.
func NewHarness(t testing.TB, launch Launcher, options ...Option) *Harness {
	t.Helper()
	r := &Harness{t: t, launch: launch, handler: Predictor()}
	for _, set := range options {
		set(r)
	}
	r.Model = Serve(t, r.handler)
	if r.Sink == nil {
		r.Sink = NewSink(t)
	}
	if r.DeadLetterSink != nil {
		r.settings = append(r.settings, "delivery: {deadLetterSink: {url: "+r.DeadLetterSink.URL+"}}")
	}
	settings := append([]string{"service: " + Source}, r.settings...)
	line := []string{"--target=" + r.Model.URL, "--log-level=debug", "--settings=" + strings.Join(settings, "\n")}
	if !r.noSink && !slices.ContainsFunc(r.line, func(argument string) bool { return strings.HasPrefix(argument, "--sink=") }) {
		line = append(line, "--sink="+r.Sink.URL)
	}
	r.line = append(line, r.line...)
	r.Agent = launch(t, r.line)
	return r
}

// Restart starts another agent with the same arguments, after the one before
// has ended.
func (r *Harness) Restart() {
	r.t.Helper()
	r.Agent = r.launch(r.t, r.line)
}
