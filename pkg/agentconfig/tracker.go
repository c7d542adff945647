/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
)

// SettingsTracker decides which settings hold for an agent: those of its arguments, and then those of the last valid
// document. It does no I/O.
type SettingsTracker struct {
	revision string
	// arguments are those of the container, with the metadata that its Revision had last.
	arguments Config
	// last is the last document, valid or not.
	last     []byte
	settings Settings
}

// NewSettingsTracker follows arguments in a pod of a Revision of a Knative Service, which is written as namespace/name,
// or as name. A template that was copied to another Knative Service has an agent that would send to the first
// one's sink. Then it returns an error, and a Follower that sends nothing.
func NewSettingsTracker(arguments Config, revision, service string) (*SettingsTracker, error) {
	isServed := arguments.SettingsURL != "" && !strings.HasPrefix(arguments.SettingsURL, "file:")
	if isServed && strings.HasSuffix(arguments.SettingsURL, "/") {
		name := service[strings.LastIndex(service, "/")+1:]
		arguments.SettingsURL += name
		arguments.Settings.Service, arguments.Settings.InferenceService = name, cmp.Or(arguments.Settings.InferenceService, name)
	}
	f := &SettingsTracker{revision: revision, arguments: arguments, settings: arguments.SettingsFor(revision, nil)}
	// A pod of a bare Configuration has no name of a Knative Service.
	if isServed && (strings.HasSuffix(arguments.SettingsURL, "/") || !strings.HasSuffix(arguments.SettingsURL, "/"+service)) {
		f.settings.Off, f.arguments.SettingsURL = true, ""
		return f, fmt.Errorf("no event is sent, because --settings-url is for another Knative Service than %q: remove the agent from the template", service)
	}
	return f, nil
}

// URL is where the documents are, or empty if there are none to follow.
func (f *SettingsTracker) URL() string { return f.arguments.SettingsURL }

// Current are those that hold now. Every field whose zero value isn't its default has a value.
func (f *SettingsTracker) Current() Settings { return f.settings }

// Update takes an answer of the URL, and reports whether it is another one than before. An invalid document
// changes nothing.
func (f *SettingsTracker) Update(document []byte) (changed bool, err error) {
	if f.last != nil && bytes.Equal(document, f.last) {
		return false, nil
	}
	f.last = document
	settings, err := ParseSettings(document)
	if err != nil {
		return false, fmt.Errorf("the answer of --settings-url: %w", err)
	}
	f.settings = f.arguments.SettingsFor(f.revision, &settings)
	if settings.Revision != "" && settings.Revision == f.revision && !settings.Off {
		// A later document may be for another Revision.
		f.arguments.Settings.Metadata = f.settings.Metadata
	}
	return true, nil
}
