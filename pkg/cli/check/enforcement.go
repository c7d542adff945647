/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Unenforced says where requests can become events that break restrictions.
type Unenforced struct {
	// Revision is empty if the model has no Revisions, or if only Reason names it.
	Revision string `json:"revision,omitempty"`
	// Restrictions are those that may not hold, as in "redact in ClusterLoggerBinding privacy".
	Restrictions []string `json:"restrictions"`
	Reason       string   `json:"reason"`
}

// enforcement collects where a model cannot be followed to its restrictions.
type enforcement struct {
	// required are the restrictions that the owners of the model and of the cluster expect to hold.
	required selection.Restrictions
	found    []Unenforced
}

// compare adds an entry if a sidecar is sure to follow only the restrictions in followed, and more are required.
func (e *enforcement) compare(revision string, followed agentconfig.Restrictions, reason string) {
	isMet := func(r selection.Restriction) bool {
		isUnreadable := r.Value.IsZero()
		return (followed.OmitsBodies || !isUnreadable) && followed.Covers(r.Value)
	}
	if unmet := slices.DeleteFunc(slices.Clone(e.required), isMet); len(unmet) > 0 {
		e.found = append(e.found, Unenforced{Revision: revision, Restrictions: unmet.Strings(), Reason: sanitize(reason)})
	}
}

// requiredRestrictions returns the model's restrictions, and those that are meant for it although its sidecar reads no
// bindings. A cluster's amendment is meant for any kind of model that its selectors match.
func (m *Model) requiredRestrictions(s *Snapshot, modelLabels labels.Set) selection.Restrictions {
	required := slices.Concat(m.allRestrictions().NotFrom(configSource), m.ignoredRestrictions)
	for _, b := range s.bindings.Bindings() {
		isMeant := m.controller == "" && b.IsClusterScoped() && b.Amends() && b.Selects(&metav1.ObjectMeta{Labels: modelLabels})
		if isMeant && len(required.From(b.String())) == 0 {
			required = append(required, b.Restrictions()...)
		}
	}
	return append(required, s.configRestrictions()...)
}

// findUnenforced returns where the model can send what its logger, a binding or config-logger forbids. A Revision without
// a sidecar sends nothing.
func (m *Model) findUnenforced(s *Snapshot, modelLabels labels.Set, logged Logged) []Unenforced {
	e := &enforcement{required: m.requiredRestrictions(s, modelLabels)}
	switch {
	case m.knative != nil:
		for _, r := range m.knative.routes {
			m.knative.checkRoute(e, r)
		}
	case logged == LoggedNo:
	case m.kserveLogger != nil:
		m.kserveLogger.checkURL(e, "", m.kserveLogger.logURL)
	default:
		e.compare("", m.Settings.Restrictions(), "its sidecar has its own settings, and "+readsNoPolicy)
	}

	for _, problem := range m.problems {
		// A sidecar without the sink's token or the key for pseudonyms still follows its settings.
		if isAgentMismatch(&problem) && problem.Reason != "TokenMissing" && problem.Reason != "PseudonymKeyMissing" {
			e.compare("", agentconfig.Restrictions{}, problem.Message)
		}
	}
	return e.found
}

const readsNoPolicy = "reads neither bindings nor the ConfigMap config-logger"

func (m *managedModel) checkRoute(e *enforcement, r route) {
	name := r.RevisionName
	if r.revision == nil {
		if m.Logger != "" {
			e.compare(name, agentconfig.Restrictions{}, "Revision "+name+" could not be read")
		}
		return
	}
	if hasKServeLogger(r.revision) {
		m.kserveLogger.checkURL(e, name, r.revision.Annotations[kserveURLKey])
	}

	initial := r.config.SettingsFor(nil)
	switch {
	case initial.Off:
	case r.lacksKey:
		e.compare(name, initial.Restrictions(), "the sidecar of "+name+" is too old to wait for its settings: "+
			"a new pod logs until the controller answers")
	case r.container != "" && !r.config.HasController():
		e.compare(name, initial.Restrictions(), "the sidecar of "+name+" has its own settings, and "+readsNoPolicy)
	}
}

// checkURL compares the agent that KServe injects for a logger's URL. logURL is empty for KServe's default. m is nil if
// only an older Revision has a logger, whose agent is then unknown.
func (m *kserveModel) checkURL(e *enforcement, revision, logURL string) {
	if m == nil {
		e.compare(revision, agentconfig.Restrictions{}, "Revision "+revision+" has KServe's logger, which "+readsNoPolicy)
		return
	}
	logURL = cmp.Or(logURL, m.kserve.defaultURL)
	switch {
	case !m.runsKServeAgent() && loggerspec.AsksForSidenote(logURL):
		e.compare(revision, loggerspec.URLRestrictions(logURL),
			"its sidecar follows the URL of KServe's logger, and "+readsNoPolicy)
	case !loggerspec.HasSidenoteScheme(logURL):
		e.compare(revision, agentconfig.Restrictions{}, "KServe's own agent logs it, and obeys no restriction")
	}
}
