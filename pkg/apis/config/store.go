/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package config holds the typed form of the ConfigMaps that steer Sidenote,
// and carries a frozen copy of them in the context of each reconcile and each
// admission.
package config

import (
	"context"

	"knative.dev/pkg/configmap"
)

type contextKey struct{}

// Config is a frozen copy of all ConfigMaps.
type Config struct {
	Logger *Logger
	Agent  *Agent
}

// FromContext returns the configuration that the context carries, or nil.
func FromContext(ctx context.Context) *Config {
	config, _ := ctx.Value(contextKey{}).(*Config)
	return config
}

// FromContextOrDefaults returns the configuration that the context carries, or
// that of empty ConfigMaps.
func FromContextOrDefaults(ctx context.Context) *Config {
	if config := FromContext(ctx); config != nil {
		return config
	}
	return &Config{Logger: defaultLogger(), Agent: defaultAgent()}
}

// ToContext returns a context that carries the configuration.
func ToContext(ctx context.Context, config *Config) context.Context {
	return context.WithValue(ctx, contextKey{}, config)
}

// Store follows the ConfigMaps.
type Store struct {
	*configmap.UntypedStore
}

// NewStore makes a store that calls the functions after each change.
func NewStore(logger configmap.Logger, onAfterStore ...func(name string, value any)) *Store {
	constructors := configmap.Constructors{LoggerConfigName: NewLoggerFromConfigMap, AgentConfigName: NewAgentFromConfigMap}
	return &Store{configmap.NewUntypedStore("sidenote", logger, constructors, onAfterStore...)}
}

// AdmissionConstructors are those of the webhook. They refuse an unknown key of config-logger, and not of config-agent: the
// files of a later version bring new options of that before its webhook runs.
func AdmissionConstructors() configmap.Constructors {
	return configmap.Constructors{LoggerConfigName: admitLogger, AgentConfigName: NewAgentFromConfigMap}
}

// ToContext returns a context that carries the current configuration.
func (s *Store) ToContext(ctx context.Context) context.Context {
	return ToContext(ctx, s.Load())
}

// Load returns the current configuration.
func (s *Store) Load() *Config {
	return &Config{
		Logger: s.UntypedLoad(LoggerConfigName).(*Logger),
		Agent:  s.UntypedLoad(AgentConfigName).(*Agent),
	}
}
