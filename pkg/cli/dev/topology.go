/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/manifest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// unnamedTarget is the key of a --target flag that has no NAME= prefix.
const unnamedTarget = ""

// topology describes the models and Triggers to run. It is derived from the flags and the manifests.
type topology struct {
	models   []*model
	triggers []manifest.Trigger
	// ignoredObjects names the objects in the manifests that have no effect without a cluster.
	ignoredObjects []string
	// warnings describe the bindings and Triggers that do not work as they are written.
	warnings []string
}

// model is a model server together with the configuration of its agent.
type model struct {
	manifest.Model
	// isSample is true if the model has no --target and is served by the built-in sample model.
	isSample bool
	// revision is the name of a made-up Revision. Only the demo has one.
	revision string
	// target is the model server. For a sample model it is set at startup.
	target *target
	// agentURL is the URL that clients call. It is set at startup.
	agentURL string
	// brokerPath selects the Broker that receives the events.
	brokerPath string
	// brokerURL is the address of the model's Broker, and brokerSink posts to it. Both are set at startup.
	brokerURL  string
	brokerSink sink.Sink
	// nonBrokerSink is the logger's sink, or nil if the sink is a Broker. The agent always sends to the in-memory
	// Broker, so this sink is made the only subscriber at a brokerPath that is generated for the model.
	nonBrokerSink *loggerspec.Destination
}

// newTopology validates the options and reads the manifests.
func newTopology(options Options) (*topology, error) {
	if options.Demo {
		return newDemoTopology(), nil
	}
	targets, err := parseTargets(options.Targets)
	if err != nil {
		return nil, err
	}
	manifests, err := readManifests(options.Files)
	if err != nil {
		return nil, err
	}

	t := &topology{triggers: manifests.Triggers, ignoredObjects: manifests.Ignored, warnings: manifests.Warnings}
	for _, manifestModel := range manifests.Models {
		m := &model{Model: manifestModel}
		m.brokerPath, m.nonBrokerSink = m.resolveSink()
		if err := m.addMetadata(options.Metadata); err != nil {
			return nil, err
		}
		t.models = append(t.models, m)
	}
	if err := t.assignTargets(targets); err != nil {
		return nil, err
	}
	return t, nil
}

// readManifests reads the manifests at paths. Without any paths it returns one default model.
func readManifests(paths []string) (*manifest.Manifests, error) {
	if len(paths) == 0 {
		return &manifest.Manifests{Models: []manifest.Model{manifest.DefaultModel()}}, nil
	}

	manifests, err := manifest.Read(paths)
	if err != nil {
		return nil, err
	}
	if len(manifests.Models) == 0 {
		const problem = "no model in the manifests has a logger: add spec.predictor.logger to an InferenceService, " +
			"or a LoggerBinding that selects a Knative Service"
		lines := slices.Concat([]string{problem}, manifests.Warnings)
		if len(manifests.Ignored) > 0 { // The kind or the apiVersion may be misspelled.
			lines = append(lines, "These objects were ignored: "+strings.Join(manifests.Ignored, ", "))
		}
		return nil, errors.New(strings.Join(lines, "\n"))
	}
	return manifests, nil
}

// parseTargets maps model names to the URLs in the --target flags.
func parseTargets(flagValues []string) (map[string]*target, error) {
	targets := make(map[string]*target)
	for _, flagValue := range flagValues {
		name, rawURL, hasName := strings.Cut(flagValue, "=")
		// Treat the whole value as a URL if its first "=" belongs to the URL, as in http://host?key=1.
		if !hasName || strings.ContainsAny(name, "/:?") {
			name, rawURL = unnamedTarget, flagValue
		}

		parsed, err := parseTarget(rawURL)
		if err != nil {
			return nil, err
		}
		if _, isDuplicate := targets[name]; isDuplicate {
			return nil, fmt.Errorf("invalid --target %s: the model already has a target", parsed)
		}
		targets[name] = parsed
	}
	return targets, nil
}

// assignTargets sets the target of each model from targets, which is keyed by model name, and deletes the entries
// that it uses. If two models share a name, only the first gets the target. An unnamed target is valid only if there is
// exactly one model. Any unused entry is an error.
func (t *topology) assignTargets(targets map[string]*target) error {
	var modelNames []string
	for _, m := range t.models {
		modelNames = append(modelNames, m.Name)

		if named, found := targets[m.Name]; found && m.Name != unnamedTarget {
			m.target = named
			delete(targets, m.Name)
		}
		if unnamed, found := targets[unnamedTarget]; found && len(t.models) == 1 {
			m.target = unnamed
			delete(targets, unnamedTarget)
		}
		m.isSample = m.target == nil
	}

	if len(targets) > 0 {
		name := slices.Sorted(maps.Keys(targets))[0]
		unused := targets[name]
		return fmt.Errorf("invalid --target %s: no model named %q has a logger: use NAME=%s, where NAME is one of %s",
			unused, name, unused, strings.Join(modelNames, ", "))
	}
	return nil
}

// addMetadata adds the attributes in the --metadata flags to the model's settings.
func (m *model) addMetadata(flagValues []string) error {
	if m.Settings.Metadata == nil {
		m.Settings.Metadata = make(map[string]string)
	}
	for _, flagValue := range flagValues {
		if err := metadata.Set(m.Settings.Metadata).AddArgument(flagValue); err != nil {
			return fmt.Errorf("invalid --metadata %s: %w", flagValue, err)
		}
	}
	return nil
}

// resolveSink returns the path of the Broker that receives the model's events. If the logger's sink is not a Broker, it
// returns a generated path together with that sink.
func (m *model) resolveSink() (brokerPath string, nonBrokerSink *loggerspec.Destination) {
	sink := m.Logger.Sink
	switch {
	case sink == nil && m.Logger.URL == nil:
		return broker.Path(m.Namespace, "default"), nil
	case sink == nil:
		sink = &loggerspec.Destination{URI: *m.Logger.URL}
	case sink.Ref != nil && sink.Ref.Kind == "Broker":
		return broker.Path(cmp.Or(sink.Ref.Namespace, m.Namespace), sink.Ref.Name), nil
	}

	if sinkURL, err := url.Parse(sink.URI); err == nil && broker.IsURL(sinkURL) {
		return strings.TrimSuffix(sinkURL.Path, "/"), nil
	}
	return broker.Path(m.Namespace, "sink-of-"+m.Service), sink
}

// samplePredictURL returns the URL at which the agent of a sample model accepts predictions.
func (m *model) samplePredictURL() string {
	return m.agentURL + "/v1/models/" + m.Name + ":predict"
}

// brokerPaths returns the distinct Brokers that the models send events to.
func (t *topology) brokerPaths() []string {
	var paths []string
	for _, m := range t.models {
		if !slices.Contains(paths, m.brokerPath) {
			paths = append(paths, m.brokerPath)
		}
	}
	return paths
}

// findModel returns the model with the given namespace and Knative Service name, or nil.
func (t *topology) findModel(namespace, service string) *model {
	for _, m := range t.models {
		if m.Namespace == namespace && m.Service == service {
			return m
		}
	}
	return nil
}

// matchingTriggers returns the names of the Triggers that receive an event from a model.
func (t *topology) matchingTriggers(m *model, event *cloudevents.Event) []string {
	var names []string
	for _, trigger := range t.triggers {
		if triggerBrokerPath(trigger) == m.brokerPath && trigger.Matches(event) {
			names = append(names, trigger.Name)
		}
	}
	return names
}

func triggerBrokerPath(trigger manifest.Trigger) string {
	return broker.Path(trigger.Namespace, trigger.Broker)
}
