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

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// LoggerConfigName is the name of the ConfigMap that Logger is parsed from.
const LoggerConfigName = "config-logger"

// The keys of config-logger.
const (
	DefaultSinkKey         = "default-sink"
	deniedAnnotationsKey   = "denied-annotations"
	deniedValuesKey        = "denied-values"
	allowedAudiencesKey    = "allowed-audiences"
	PayloadKey             = "payload"
	RedactKey              = "redact"
	crossNamespaceSinksKey = "cross-namespace-sinks"
	allowedURIHostsKey     = "allowed-uri-hosts"
)

// Logger holds the cluster-wide defaults and policy for all loggers.
type Logger struct {
	// DefaultSink receives the events of loggers that specify no sink. A ref without a namespace is resolved in the
	// namespace of the logged service.
	DefaultSink duckv1.Destination
	// DeniedAnnotations matches the annotation keys, label keys and header names that must not be logged.
	DeniedAnnotations metadata.Denylist
	// DeniedValues matches the attribute values that must not be logged, whatever their source.
	DeniedValues metadata.DeniedValues
	// AllowedAudiences are the OIDC audiences that a sink may request a token for, in addition to its own.
	AllowedAudiences []string
	// Payload controls whether events may include bodies. PayloadNone overrides the setting of every logger.
	Payload agentconfig.Payload
	// Redact adds to the rules of every logger.
	Redact agentconfig.Redact
	// CrossNamespaceSinks is the policy for sinks in other namespaces.
	CrossNamespaceSinks CrossNamespaceSinks
	// AllowedURIHosts are lowercase wildcard patterns for the host of a sink URI. If empty, all hosts are allowed.
	AllowedURIHosts []string
}

// Restrictions returns the restrictions that add to those of every logger.
func (l *Logger) Restrictions() agentconfig.Restrictions {
	return agentconfig.NewRestrictions(l.Payload, "", l.Redact)
}

// loggerParsers maps each key of config-logger to the method that parses its value.
var loggerParsers = map[string]func(l *Logger, value string) error{
	DefaultSinkKey:         (*Logger).parseDefaultSink,
	deniedAnnotationsKey:   (*Logger).parseDeniedAnnotations,
	deniedValuesKey:        (*Logger).parseDeniedValues,
	allowedAudiencesKey:    (*Logger).parseAllowedAudiences,
	PayloadKey:             (*Logger).parsePayload,
	RedactKey:              (*Logger).parseRedact,
	crossNamespaceSinksKey: (*Logger).parseCrossNamespaceSinks,
	allowedURIHostsKey:     (*Logger).parseAllowedURIHosts,
}

// NewLoggerFromConfigMap parses config-logger. Missing keys get their defaults, and unknown keys are ignored.
func NewLoggerFromConfigMap(configMap *corev1.ConfigMap) (*Logger, error) {
	logger := DefaultLogger()
	for _, key := range slices.Sorted(maps.Keys(configMap.Data)) {
		parse, ok := loggerParsers[key]
		if !ok {
			continue
		}
		if err := parse(logger, configMap.Data[key]); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	return logger, nil
}

// newLoggerFromConfigMapStrict is like NewLoggerFromConfigMap, but rejects unknown keys. Otherwise a typo in
// "payload" would silently leave bodies in events. It also rejects rules that are too large, which must not stop the
// controllers if they are already stored.
func newLoggerFromConfigMapStrict(configMap *corev1.ConfigMap) (*Logger, error) {
	for _, key := range slices.Sorted(maps.Keys(configMap.Data)) {
		if key != configmap.ExampleKey && loggerParsers[key] == nil {
			knownKeys := slices.Sorted(maps.Keys(loggerParsers))
			return nil, fmt.Errorf("unknown key %q: must be one of %s", key, strings.Join(knownKeys, ", "))
		}
	}
	logger, err := NewLoggerFromConfigMap(configMap)
	if err != nil {
		return nil, err
	}
	if err := (agentconfig.RedactSources{logger.Redact}).CheckLimits(); err != nil {
		return nil, fmt.Errorf("%s: %w", RedactKey, err)
	}
	return logger, nil
}

// DefaultLogger returns the settings of an empty config-logger.
func DefaultLogger() *Logger {
	return &Logger{
		DefaultSink: duckv1.Destination{
			Ref: &duckv1.KReference{APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Name: "default"},
		},
		DeniedAnnotations:   metadata.DefaultDenylist(),
		DeniedValues:        metadata.DefaultDeniedValues(),
		Payload:             agentconfig.PayloadAll,
		CrossNamespaceSinks: CrossNamespaceReview,
	}
}

func (l *Logger) parseDefaultSink(value string) error {
	var sink duckv1.Destination
	if err := yaml.UnmarshalStrict([]byte(value), &sink); err != nil {
		return fmt.Errorf("must be a Knative Destination with a ref or a uri: %w", err)
	}

	switch {
	case sink.Ref != nil:
		if sink.Ref.APIVersion == "" || sink.Ref.Kind == "" || sink.Ref.Name == "" {
			return errors.New("ref must have apiVersion, kind and name")
		}
	case sink.URI == nil:
		return errors.New("must have a ref or a uri")
	case !sink.URI.URL().IsAbs() || sink.URI.Host == "":
		return fmt.Errorf("invalid uri %q: must be absolute, with a scheme and a host", sink.URI)
	}

	l.DefaultSink = sink
	return nil
}

func (l *Logger) parseDeniedAnnotations(value string) error {
	l.DeniedAnnotations = strings.Fields(value)
	return nil
}

// parseDeniedValues parses one pattern per line, skipping blank lines.
func (l *Logger) parseDeniedValues(value string) error {
	var patterns []string
	for line := range strings.Lines(value) {
		if pattern := strings.TrimSpace(line); pattern != "" {
			patterns = append(patterns, pattern)
		}
	}
	if len(patterns) == 0 {
		return errors.New("must not be empty: list one pattern per line, or remove the key to use the defaults")
	}

	deniedValues, err := metadata.ParseDeniedValues(patterns)
	if err != nil {
		return err
	}
	l.DeniedValues = deniedValues
	return nil
}

func (l *Logger) parseAllowedAudiences(value string) error {
	if strings.Contains(value, "*") {
		return errors.New("wildcards are not supported: list each audience in full")
	}
	// Unlike strings.Fields, this leaves the slice nil for an empty value, as in the defaults.
	l.AllowedAudiences = slices.Collect(strings.FieldsSeq(value))
	return nil
}

func (l *Logger) parsePayload(value string) error {
	return parseEnum(&l.Payload, value, agentconfig.PayloadAll, agentconfig.PayloadNone)
}

func (l *Logger) parseRedact(value string) (err error) {
	l.Redact, err = agentconfig.ParseRedact([]byte(value))
	return err
}

func (l *Logger) parseCrossNamespaceSinks(value string) error {
	return parseEnum(&l.CrossNamespaceSinks, strings.TrimSpace(value),
		CrossNamespaceAllowed, CrossNamespaceDenied, CrossNamespaceReview)
}

func (l *Logger) parseAllowedURIHosts(value string) error {
	for host := range strings.FieldsSeq(value) {
		if strings.ContainsAny(host, "/:@") {
			return fmt.Errorf("invalid host %q: must have no scheme, port or path, as in *.example.com", host)
		}
		l.AllowedURIHosts = append(l.AllowedURIHosts, normalizeHost(host))
	}
	return nil
}

// parseEnum stores value in target if it is one of validValues.
func parseEnum[T ~string](target *T, value string, validValues ...T) error {
	if !slices.Contains(validValues, T(value)) {
		return fmt.Errorf("invalid value %q: must be one of %q", value, validValues)
	}
	*target = T(value)
	return nil
}
