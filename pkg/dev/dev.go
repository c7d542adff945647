/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package dev runs Sidenote without a cluster: the agent in front of models, and a
// Broker with Triggers, in one process.
package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
	"github.com/sidenote-dev/sidenote/pkg/dev/manifest"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Options are what a user says.
type Options struct {
	// Files are files and folders with the YAML that goes to a cluster.
	Files []string
	// Targets are URLs of model servers, each as URL, or as NAME=URL for a model of
	// Files.
	Targets []string
	// Metadata are attributes of every event, each as NAME=VALUE.
	Metadata []string
	// Port is where the first agent listens, and the next ones on the ports after it.
	Port int
	// Save is a folder that keeps the exchanges. Without one they are gone at the end.
	Save string
	// OTLP and OTLPContent are those of the table.
	OTLP        string
	OTLPContent bool
	// Redact has members of JSON bodies whose values aren't kept.
	Redact []string
	// UIPort is where the page is, or on the next free port.
	UIPort int
	// Once sends a prediction to each model without a target, shows its events and
	// ends.
	Once bool
	// Full shows bodies whole.
	Full bool
	// JSON shows each event as a line of JSON.
	JSON bool

	Stdout, Stderr io.Writer
	// Abort interrupts the shutdown when it is closed. Events that are still pending are then lost. It may be nil.
	Abort <-chan struct{}
}

// Run serves until ctx is done, or until the prediction of Options.Once is complete. It then shuts down gracefully,
// which takes as long as it takes to deliver all events. It returns an error if the options are invalid or if any
// event was lost.
func Run(ctx context.Context, options Options) error {
	plan, err := planOf(options)
	if err != nil {
		return err
	}
	p, err := newPipeline(ctx, plan, options)
	if err != nil {
		return err
	}

	runErr := p.run(ctx)
	shutdownErr := p.shutdown()
	if options.Once && runErr == nil {
		for _, trigger := range plan.triggers {
			p.screen.showDeliveries(trigger)
		}
	}
	return errors.Join(runErr, shutdownErr)
}

// plan is what runs.
type plan struct {
	models   []model
	triggers []manifest.Trigger
	unused   []string
}

// model is a model and the agent in front of it.
type model struct {
	manifest.Model
	// target is the URL of the model server. It is empty for the sample model.
	target string
	sample bool
	// broker is the path of the Broker that gets the events. It has the sink as its
	// only subscriber where the sink is no Broker.
	broker string
	direct *loggerspec.Destination
	// address is the URL of the agent.
	address string
}

// planOf decides what runs: the models of the files, or one in front of the target.
func planOf(o Options) (*plan, error) {
	targets := make(map[string]string)
	for _, text := range o.Targets {
		name, url, named := strings.Cut(text, "=")
		if !named || strings.Contains(name, "/") {
			name, url = "", text
		}
		url, err := checkTarget(url)
		if err != nil {
			return nil, err
		}
		if _, twice := targets[name]; twice {
			return nil, fmt.Errorf("--target %s: given twice for one model", text)
		}
		targets[name] = url
	}
	p := new(plan)
	if len(o.Files) == 0 {
		p.models = []model{{Model: manifest.Model{
			Name: "model", Namespace: "default", Service: "model", InferenceService: "model", Component: "predictor",
		}}}
	} else {
		files, err := manifest.Read(o.Files)
		if err != nil {
			return nil, err
		}
		p.triggers, p.unused = files.Triggers, files.Unused
		for _, m := range files.Models {
			p.models = append(p.models, model{Model: m})
		}
	}
	if len(p.models) == 0 {
		return nil, errors.New("no model in these files has a logger: add spec.predictor.logger to an InferenceService, or a LoggerBinding")
	}
	for i := range p.models {
		m := &p.models[i]
		if err := m.complete(targets, len(p.models) == 1, o.Metadata); err != nil {
			return nil, err
		}
	}
	for name, target := range targets {
		return nil, fmt.Errorf("--target %s: no model %q has a logger: write NAME=%s with one of %s", target, name, target, p.names())
	}
	return p, nil
}

func (p *plan) names() string {
	names := make([]string, 0, len(p.models))
	for _, m := range p.models {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}

// complete decides what only flags and defaults say of a model.
func (m *model) complete(targets map[string]string, only bool, attributes []string) error {
	for _, name := range []string{m.Name, ""} {
		if target, given := targets[name]; given && (name != "" || only) {
			m.target = target
			delete(targets, name)
		}
	}
	m.sample = m.target == ""
	m.broker, m.direct = m.sink()

	if m.Settings.Metadata == nil {
		m.Settings.Metadata = make(map[string]string)
	}
	for _, text := range attributes {
		if err := metadata.Set(m.Settings.Metadata).AddArgument(text); err != nil {
			return fmt.Errorf("--metadata %s: %w", text, err)
		}
	}
	return nil
}

// sink returns the path of the Broker that gets the events. Any other sink is a
// subscriber behind a Broker of its own.
func (m *model) sink() (path string, direct *loggerspec.Destination) {
	to := m.Logger.Sink
	switch {
	case to == nil && m.Logger.URL == nil:
		return broker.Path(m.Namespace, "default"), nil
	case to == nil:
		to = &loggerspec.Destination{URI: *m.Logger.URL}
	case to.Ref != nil && to.Ref.Kind == "Broker":
		return broker.Path(cmp.Or(to.Ref.Namespace, m.Namespace), to.Ref.Name), nil
	}
	if address, err := url.Parse(to.URI); err == nil && strings.HasPrefix(address.Host, "broker-ingress.") {
		return strings.TrimSuffix(address.Path, "/"), nil
	}
	return broker.Path(m.Namespace, "sink-of-"+m.Service), to
}

// checkTarget returns the URL of a model server as the agent takes it.
func checkTarget(text string) (string, error) {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	target, err := url.Parse(text)
	if err != nil || target.Scheme != "http" || target.Host == "" || target.User != nil {
		return "", errors.New("--target: write the address of a model server without credentials, such as http://localhost:8000")
	}
	if strings.Trim(target.Path, "/") != "" || target.RawQuery != "" {
		return "", fmt.Errorf("--target: leave out the path: write http://%s", target.Host)
	}
	return "http://" + target.Host, nil
}
