/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/configmap"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// LoggerConfigName is the ConfigMap that Logger is read from.
const LoggerConfigName = "config-logger"

// Logger is what holds for every logger of the cluster.
type Logger struct {
	// DefaultSink is where events go for a logger that names no sink. A ref
	// without a namespace is one of the InferenceService's own.
	DefaultSink duckv1.Destination
	// DeniedAnnotations are the keys of annotations and labels and the names of
	// headers that no event may carry.
	DeniedAnnotations metadata.Denylist
	// DeniedValues are the values that no event may carry, whatever brings them.
	DeniedValues metadata.DeniedValues
	// AllowedAudiences are the audiences that a sink may ask a token for beside
	// its own.
	AllowedAudiences []string
	// Payload says whether events may carry bodies. With PayloadNone, none of any
	// logger does.
	Payload agentconfig.Payload
	// CrossNamespaceSinks says whether sinks may be in other namespaces.
	CrossNamespaceSinks CrossNamespaceSinks
	// AllowedURIHosts are patterns of the hosts that a sink by URI may have. None
	// means all.
	AllowedURIHosts []string
}

// options read the value of each key of the ConfigMap into a Logger.
var options = map[string]func(l *Logger, text string) error{
	"default-sink":       (*Logger).setDefaultSink,
	"denied-annotations": func(l *Logger, text string) error { l.DeniedAnnotations = strings.Fields(text); return nil },
	"denied-values":      (*Logger).setDeniedValues,
	"allowed-audiences": func(l *Logger, text string) error {
		if l.AllowedAudiences = slices.Collect(strings.FieldsSeq(text)); strings.Contains(text, "*") {
			return errors.New("an audience can't be a pattern: write each in full")
		}
		return nil
	},
	"payload": func(l *Logger, text string) error {
		return choose(&l.Payload, text, agentconfig.PayloadAll, agentconfig.PayloadNone)
	},
	crossNamespaceSinksKey: func(l *Logger, text string) error {
		return choose(&l.CrossNamespaceSinks, strings.TrimSpace(text), CrossNamespaceAllowed, CrossNamespaceDenied, CrossNamespaceReview)
	},
	allowedURIHostsKey: (*Logger).setAllowedURIHosts,
}

// NewLoggerFromConfigMap reads Logger, with a default for each absent key.
func NewLoggerFromConfigMap(configMap *corev1.ConfigMap) (*Logger, error) {
	logger := defaultLogger()
	for _, key := range slices.Sorted(maps.Keys(configMap.Data)) {
		if read, isOption := options[key]; isOption {
			if err := read(logger, configMap.Data[key]); err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
		}
	}
	return logger, nil
}

// admitLogger also refuses a key that isn't an option: with a misspelt "payload", events would go on having bodies.
func admitLogger(configMap *corev1.ConfigMap) (*Logger, error) {
	for _, key := range slices.Sorted(maps.Keys(configMap.Data)) {
		if key != configmap.ExampleKey && options[key] == nil {
			return nil, fmt.Errorf("%s is not an option: use one of %s", key, strings.Join(slices.Sorted(maps.Keys(options)), ", "))
		}
	}
	return NewLoggerFromConfigMap(configMap)
}

func defaultLogger() *Logger {
	return &Logger{
		Payload:             agentconfig.PayloadAll,
		CrossNamespaceSinks: CrossNamespaceReview,
		DefaultSink: duckv1.Destination{
			Ref: &duckv1.KReference{APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Name: "default"},
		},
		DeniedAnnotations: metadata.DefaultDenylist(),
		DeniedValues:      metadata.DefaultDeniedValues(),
	}
}

func choose[V ~string](value *V, text string, from ...V) error {
	if *value = V(text); !slices.Contains(from, *value) {
		return fmt.Errorf("it is %q: write one of %q", text, from)
	}
	return nil
}

// setDeniedValues reads a pattern from each line that isn't blank.
func (l *Logger) setDeniedValues(text string) (err error) {
	var patterns []string
	for line := range strings.Lines(text) {
		if pattern := strings.TrimSpace(line); pattern != "" {
			patterns = append(patterns, pattern)
		}
	}
	if len(patterns) == 0 {
		return errors.New("empty: write a pattern on each line, or remove the key for the default ones")
	}
	l.DeniedValues, err = metadata.ParseDeniedValues(patterns)
	return err
}

func (l *Logger) setDefaultSink(text string) error {
	var sink duckv1.Destination
	switch err := yaml.UnmarshalStrict([]byte(text), &sink); {
	case err != nil:
		return fmt.Errorf("not a Knative Destination, write ref or uri: %w", err)
	case sink.Ref == nil && sink.URI == nil:
		return errors.New("empty: write ref or uri")
	case sink.Ref != nil && (sink.Ref.Kind == "" || sink.Ref.Name == "" || sink.Ref.APIVersion == ""):
		return errors.New("ref needs apiVersion, kind and name")
	case sink.Ref == nil && (!sink.URI.URL().IsAbs() || sink.URI.Host == ""):
		return fmt.Errorf("uri %q is not absolute: write scheme and host", sink.URI)
	}
	l.DefaultSink = sink
	return nil
}
