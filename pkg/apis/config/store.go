/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package config parses Sidenote's ConfigMaps, and attaches a snapshot of them to the context of each reconciliation
// and admission request.
package config

import (
	"context"

	"knative.dev/pkg/configmap"
)

type contextKey struct{}

// Config is a snapshot of the parsed ConfigMaps. It is shared and must not be modified.
type Config struct {
	Logger *Logger
	Agent  *Agent
}

// FromContext returns the Config attached to ctx, or nil if there is none.
func FromContext(ctx context.Context) *Config {
	config, _ := ctx.Value(contextKey{}).(*Config)
	return config
}

// FromContextOrDefaults returns the Config attached to ctx, or the defaults if there is none.
func FromContextOrDefaults(ctx context.Context) *Config {
	if config := FromContext(ctx); config != nil {
		return config
	}
	return &Config{Logger: DefaultLogger(), Agent: defaultAgent()}
}

// ToContext returns a copy of ctx with config attached.
func ToContext(ctx context.Context, config *Config) context.Context {
	return context.WithValue(ctx, contextKey{}, config)
}

// Store is a typed wrapper around configmap.UntypedStore that holds the latest version of Sidenote's ConfigMaps.
type Store struct {
	*configmap.UntypedStore
}

// NewStore creates a Store. It calls the onAfterStore callbacks whenever a ConfigMap is updated.
func NewStore(logger configmap.Logger, onAfterStore ...func(name string, value any)) *Store {
	constructors := configmap.Constructors{
		LoggerConfigName: NewLoggerFromConfigMap,
		AgentConfigName:  NewAgentFromConfigMap,
	}
	return &Store{UntypedStore: configmap.NewUntypedStore("sidenote", logger, constructors, onAfterStore...)}
}

// AdmissionConstructors returns the constructors that the webhook validates ConfigMaps with. They reject unknown keys
// in config-logger. Unknown keys in config-agent are allowed, because an upgrade applies the new release's keys while
// the old webhook is still running.
func AdmissionConstructors() configmap.Constructors {
	return configmap.Constructors{
		LoggerConfigName: newLoggerFromConfigMapStrict,
		AgentConfigName:  NewAgentFromConfigMap,
	}
}

// ToContext returns a copy of ctx with the current Config attached.
func (s *Store) ToContext(ctx context.Context) context.Context {
	return ToContext(ctx, s.Load())
}

// Load returns the current Config.
func (s *Store) Load() *Config {
	return &Config{
		Logger: s.UntypedLoad(LoggerConfigName).(*Logger),
		Agent:  s.UntypedLoad(AgentConfigName).(*Agent),
	}
}
