/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// State is what a running agent knows of its settings.
type State struct {
	// Settings are the effective ones, with defaults applied as in Config.SettingsFor.
	Settings
	// IsUnconfirmed is true for the arguments of an agent whose controller has not answered yet.
	IsUnconfirmed bool
	// UnknownFields describes the fields that the agent was given, and does not know.
	UnknownFields []string
}

// SettingsStore tracks the effective settings of an agent: first those from its arguments, then the most recent
// valid dynamic settings. With a controller, the arguments allow no bodies, because a ban may be newer. The store does
// no I/O and is not safe for concurrent use.
type SettingsStore struct {
	// config comes from the container's arguments.
	config Config
	// lastYAML is the input of the previous call to Update, whether or not it was valid.
	lastYAML   []byte
	hasUpdated bool
	current    State
}

// NewSettingsStore returns a store for an agent in a pod of the given Knative Service. service is
// "<namespace>/<name>", or "<name>" if the namespace is unknown.
//
// If a pod template with an injected agent is copied to another Knative Service, the copy would send its events to
// the sink of the original. NewSettingsStore detects this from config.SettingsURL. It then returns an error together
// with a usable store that has logging turned off.
func NewSettingsStore(config Config, service string) (*SettingsStore, error) {
	isForeign := config.BelongsToAnotherService(service)
	if config.HasController() && strings.HasSuffix(config.SettingsURL, "/") {
		// The Knative Service uses generateName, so its name was not known when the agent was injected.
		name := service[strings.LastIndex(service, "/")+1:]
		config.SettingsURL += name
		config.Settings.Service = name
		config.Settings.InferenceService = cmp.Or(config.Settings.InferenceService, name)
	}

	store := &SettingsStore{config: config, current: State{Settings: config.SettingsFor(nil), UnknownFields: config.UnknownFields}}
	if isForeign {
		store.current.Off = true
		store.config.SettingsURL = ""
		return store, fmt.Errorf("logging is disabled because --settings-url does not belong to Knative Service %q: "+
			"remove the sidecar from the template", service)
	}
	store.current.IsUnconfirmed = config.HasController()
	if store.current.IsUnconfirmed && store.current.Payload == PayloadAll {
		store.current.Payload = PayloadUnconfirmed
	}
	return store, nil
}

// BelongsToAnotherService reports whether the control plane has written these arguments for another Knative Service than
// service, which is "<namespace>/<name>" or "<name>". Such an agent logs nothing. For example, "kn service import"
// copies Revisions together with their sidecars.
func (c Config) BelongsToAnotherService(service string) bool {
	if !c.HasController() {
		return false
	}
	// The name is empty in a pod of a standalone Configuration, which has no Knative Service.
	name := service[strings.LastIndex(service, "/")+1:]
	settingsURL := c.SettingsURL
	if strings.HasSuffix(settingsURL, "/") {
		settingsURL += name // See NewSettingsStore.
	}
	return name == "" || !strings.HasSuffix(settingsURL, "/"+service)
}

// LacksKey reports whether settingsURL names a controller, and has no key. The controller then says that logging is off.
func LacksKey(settingsURL string) bool {
	return strings.HasPrefix(settingsURL, "http://") && !strings.Contains(settingsURL, "@")
}

// URL returns the URL to poll for dynamic settings, or "" if polling is disabled.
func (s *SettingsStore) URL() string { return s.config.SettingsURL }

// Current returns the effective settings.
func (s *SettingsStore) Current() State { return s.current }

// OmitPayloads turns off payloads until the next valid dynamic settings.
func (s *SettingsStore) OmitPayloads() {
	if s.current.Payload != PayloadUnconfirmed {
		s.current.Payload = PayloadNone
	}
}

// Update applies polled dynamic settings, and reports whether they took effect. Empty or invalid settings keep the
// current ones, and "{}" sets no field. Repeating the previous input is a no-op, so each error is returned once.
//
// An unknown field gives an error, but does not invalidate the known fields. In hand-written settings, an unknown field
// also turns off payloads (see Config.SettingsFor), even if the settings are rejected. A controller's unknown field
// gives only one error. Rejected settings also turn off payloads if they have a restriction.
func (s *SettingsStore) Update(settingsYAML []byte) (changed bool, err error) {
	if s.hasUpdated && bytes.Equal(settingsYAML, s.lastYAML) {
		return false, nil
	}
	s.hasUpdated = true
	s.lastYAML = settingsYAML

	dynamic, unknownFields, err := s.config.parseDynamicSettings(settingsYAML)
	if err == nil && !s.config.HasController() {
		err = dynamic.DiscardUnusableSinkFields()
		if err != nil && s.current.Sink.URL == "" {
			// There is no earlier sink to keep, and a mistake in a CA must not switch logging off.
			s.current = s.stateFor(dynamic, unknownFields)
		}
	}
	isValid := err == nil
	// A newer controller repeats its field in every change, for as long as this sidecar runs.
	newFields := slices.DeleteFunc(slices.Clone(unknownFields), func(field string) bool {
		return s.config.HasController() && slices.Contains(s.current.UnknownFields, field)
	})
	if err = errors.Join(s.config.reportUnknownFields(newFields), err); err != nil {
		err = fmt.Errorf("invalid dynamic settings from --settings-url: %w", err)
	}
	next := s.stateFor(dynamic, unknownFields)
	if !isValid {
		s.current.UnknownFields = next.UnknownFields
		isMisspelled := len(next.UnknownFields) > 0 && !s.config.HasController()
		if isMisspelled || !s.current.Restrictions().Covers(dynamic.Restrictions()) || hasRedactField(settingsYAML) {
			s.OmitPayloads()
		}
		_ = s.current.Restrict(PseudonymsFor(dynamic.Redact.Pseudonyms())) // Headers leave even without bodies.
		return false, err
	}
	s.current = next
	return true, err
}

func (s *SettingsStore) stateFor(dynamic Settings, unknownFields []string) State {
	state := State{Settings: s.config.SettingsFor(&dynamic), UnknownFields: unknownFields}
	if !s.config.HasController() {
		state.UnknownFields = slices.Concat(s.config.UnknownFields, unknownFields)
		if len(unknownFields) > 0 {
			state.Payload = PayloadNone
		}
	}
	return state
}

// hasRedactField reports whether invalid settings have rules for redaction, which may be the part that cannot be read.
func hasRedactField(settingsYAML []byte) bool {
	var fields map[string]any
	_ = yaml.Unmarshal(settingsYAML, &fields) // The caller has reported the error.
	return fields["redact"] != nil
}

// parseDynamicSettings is like Override, but rejects a document that would select the defaults by accident: one
// that is empty, like a file that is being rewritten, or one that has only unknown fields.
//
// A file replaces only the fields of the arguments that it names. It replaces each as a whole, so that a new sink cannot
// inherit the audience of a token.
func (c Config) parseDynamicSettings(settingsYAML []byte) (_ Settings, unknownFields []string, _ error) {
	var fields map[string]any
	_ = yaml.Unmarshal(settingsYAML, &fields) // decode reports the error.
	var base Settings
	if !c.HasController() {
		base = c.Settings
	}
	document := base.document(c.longForms)
	setsKnownField := false
	for name, value := range fields {
		if index, isKnown := fieldIndexes(reflect.TypeFor[Document]())[name]; isKnown {
			field := reflect.ValueOf(&document).Elem().Field(index)
			field.SetZero()
			// "headers:" is a map without its last entry, but "payload:" alone is a file that is half written.
			setsKnownField = setsKnownField || value != nil || field.Kind() == reflect.Map || field.Kind() == reflect.Slice
		}
	}

	settings, unknownFields, err := document.decode(settingsYAML, base)
	sinkFields, _ := fields["sink"].(map[string]any) // A misspelled field is only here, and not in settings.
	switch {
	case err != nil:
	case fields == nil:
		err = errors.New("must not be empty: to set no field, use {}")
	case len(fields) > 0 && !setsKnownField:
		err = errors.New("must set a known field, such as payload: to set none, use {}")
	case len(sinkFields) > 0 && settings.Sink.URL == "" && !c.HasController():
		err = fmt.Errorf("sink.%w", errMissingURL)
	}
	return settings, unknownFields, err
}
