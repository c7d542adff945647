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

// Source is the CloudEvents source of the events that a Harness's agent emits.
const Source = "my-model-predictor-default"

// Revision is the name of the Knative Revision that a Harness's agent belongs to.
const Revision = Source + "-00001"

// Harness wires an agent to a model and a sink, all on loopback.
type Harness struct {
	*Agent
	Model *Server
	Sink  *Sink
	// DeadLetterSink is nil unless an option sets it.
	DeadLetterSink *Sink

	t            testing.TB
	launch       Launcher
	modelHandler http.Handler
	omitSinkFlag bool
	// settings holds the YAML lines of the --settings flag.
	settings []string
	args     []string
}

// Option configures a Harness before its agent starts.
type Option func(*Harness)

// WithArgs appends command-line arguments for the agent. They follow the default arguments, so they override them.
func WithArgs(args ...string) Option {
	return func(h *Harness) { h.args = append(h.args, args...) }
}

// WithSettings appends lines of YAML to the agent's --settings flag.
func WithSettings(lines ...string) Option {
	return func(h *Harness) { h.settings = append(h.settings, lines...) }
}

// WithModel sets the model. The default is Predictor.
func WithModel(model http.Handler) Option {
	return func(h *Harness) { h.modelHandler = model }
}

// WithSink sets the sink. The default sink accepts every event.
func WithSink(sink *Sink) Option {
	return func(h *Harness) { h.Sink = sink }
}

// WithSinkResponder creates a sink that uses the given Responder.
func WithSinkResponder(responder Responder) Option {
	return func(h *Harness) { h.Sink = NewSink(h.t, WithResponder(responder)) }
}

// WithDeadLetterSink sets the dead letter sink.
func WithDeadLetterSink(sink *Sink) Option {
	return func(h *Harness) { h.DeadLetterSink = sink }
}

// WithoutSink is an Option that starts the agent without the --sink flag.
func WithoutSink(h *Harness) {
	h.omitSinkFlag = true
}

// NewHarness starts a model, a sink and an agent, which run until the test finishes. The agent delivers to
// Harness.Sink unless the options include WithoutSink or a --sink argument.
func NewHarness(t testing.TB, launch Launcher, opts ...Option) *Harness {
	t.Helper()
	h := &Harness{t: t, launch: launch, modelHandler: Predictor()}
	for _, opt := range opts {
		opt(h)
	}

	h.Model = Serve(t, h.modelHandler)
	if h.Sink == nil {
		h.Sink = NewSink(t)
	}

	h.args = append(h.defaultArgs(), h.args...)
	h.Agent = launch(t, h.args)
	return h
}

// defaultArgs returns the arguments that connect the agent to the model and the sinks.
func (h *Harness) defaultArgs() []string {
	settings := append([]string{"service: " + Source}, h.settings...)
	if h.DeadLetterSink != nil {
		settings = append(settings, "delivery: {deadLetterSink: {url: "+h.DeadLetterSink.URL+"}}")
	}
	args := []string{"--target=" + h.Model.URL, "--log-level=debug", "--settings=" + strings.Join(settings, "\n")}

	hasSinkFlag := slices.ContainsFunc(h.args, func(arg string) bool { return strings.HasPrefix(arg, "--sink=") })
	if !h.omitSinkFlag && !hasSinkFlag {
		args = append(args, "--sink="+h.Sink.URL)
	}
	return args
}

// Restart starts a new agent with the same arguments. The previous agent must have exited.
func (h *Harness) Restart() {
	h.t.Helper()
	h.Agent = h.launch(h.t, h.args)
}
