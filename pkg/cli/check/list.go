/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Inventory is the JSON output of sidenote list.
type Inventory struct {
	// Items are sorted by namespace and name.
	Items []ListedModel `json:"items"`
	// Gaps describes the reads that have failed, so that Items may lack a model or a restriction.
	Gaps []string `json:"gaps,omitempty"`
}

// Logged says whether the requests of a model become events, according to the cluster's objects.
type Logged string

// The values of Logged.
const (
	LoggedYes Logged = "yes"
	// LoggedPartly means that the model has a sidecar, but that not every request is sure to pass it.
	LoggedPartly  Logged = "partly"
	LoggedNo      Logged = "no"
	LoggedUnknown Logged = "unknown"
)

// ListedModel is one line of sidenote list.
type ListedModel struct {
	Namespace string `json:"namespace"`
	// Name, Resource and Component are those of the Model.
	Name      string `json:"name"`
	Resource  string `json:"resource"`
	Component string `json:"component,omitempty"`

	Logged Logged `json:"logged"`
	// Reason says why Logged is not LoggedYes, or else is a warning about the logger.
	Reason string `json:"reason,omitempty"`
	// Logger names the binding or the other object that configures the logging.
	Logger string `json:"logger,omitempty"`
	// Sink is an object, or the origin of a URL.
	Sink string `json:"sink,omitempty"`
	// Bodies is true if events have bodies. It is nil if the model sends no events, if a ban may be unreadable, or if
	// the sidecars cannot apply their settings.
	Bodies *bool `json:"bodies,omitempty"`
	// Restrictions names each restriction with its source, as in "redact in ClusterLoggerBinding privacy".
	Restrictions []string `json:"restrictions,omitempty"`
	// Rules has the values of those restrictions, and the attributes of amendments.
	Rules []SourceRules `json:"rules,omitempty"`
	// Unenforced lists where these restrictions, or others that select the model, may not hold.
	Unenforced []Unenforced `json:"unenforced,omitempty"`

	displayName string
}

func describeModel(s *Snapshot, m *Model, modelLabels labels.Set) ListedModel {
	listed := ListedModel{
		Namespace: s.Namespace, Name: m.Name, Resource: m.Resource, Component: m.Component, displayName: m.String(),
		Logger: m.Logger, Sink: describeSink(s, m),
	}
	restrictions := m.allRestrictions()
	var amendments loggerspec.Amendments
	if m.knative != nil && m.kserveLogger == nil {
		amendments = m.knative.decision.Amendments
	}
	listed.Logged, listed.Reason = judgeLogging(s, m)
	hasBodies, isKnown := m.Settings.Payload != agentconfig.PayloadNone, m.Logger != ""

	if own := m.kserveLogger; own != nil && own.runsKServeAgent() {
		listed.Logger, listed.Sink, restrictions, hasBodies = "KServe's logger", describeSink(s, own.Model), nil, true
		switch {
		case loggerspec.HasSidenoteScheme(own.logURL):
			listed.Logged = LoggedNo
		case !own.isLeftToKServe():
			listed.Logged = LoggedYes
		case own.Model != m: // The reason says why the binding does not apply.
			listed.Logged, _ = judgeLogging(s, own.Model)
		}
	} else if hasBodies && m.controller != "" {
		hasBodies = !m.addedRestrictions().Union().OmitsBodies
		isKnown = !hasBodies || cmp.Or(s.LoggerConfig.Err, s.ClusterBindings.Err, s.Bindings.Err) == nil
	}

	listed.Restrictions, listed.Rules = restrictions.Strings(), describeRuleSources(restrictions, amendments)
	if listed.Unenforced = m.findUnenforced(s, modelLabels, listed.Logged); len(listed.Unenforced) > 0 {
		isKnown = isKnown && hasBodies
		listed.Reason = cmp.Or(listed.Reason, listed.Unenforced[0].Reason)
	}

	// These sidecars may not do what their logger says.
	if problem := findFunc(m.problems, isAgentMismatch); problem != nil && listed.Logged != LoggedNo {
		isKnown = false
		listed.Reason = cmp.Or(listed.Reason, problem.Message)
		if listed.Logged == LoggedYes {
			listed.Logged = LoggedUnknown
		}
	}

	if problem := findFunc(m.problems, namesIgnoredFields); problem != nil {
		listed.Reason = cmp.Or(listed.Reason, problem.Message)
	}

	if listed.Logged != LoggedNo && isKnown && !m.isMalformed {
		listed.Bodies = &hasBodies
	}
	listed.Reason = sanitize(listed.Reason)
	return listed
}

// isAgentMismatch reports whether a problem says that sidecars cannot apply their settings.
func isAgentMismatch(problem *v1beta1.ProblemStatus) bool {
	return problem.Type == v1beta1.AgentCurrent && problem.Reason != v1beta1.ReasonBehind && !namesIgnoredFields(problem)
}

func namesIgnoredFields(problem *v1beta1.ProblemStatus) bool {
	return problem.Reason == v1beta1.ReasonFieldsIgnored
}

// judgeLogging runs the model's own rules, which end with the step settings, and then looks at its sink.
func judgeLogging(s *Snapshot, m *Model) (_ Logged, reason string) {
	for _, agent := range m.Agents {
		agent.Err = errNotAsked
	}
	logged := LoggedYes
	for _, rule := range m.rules {
		if rule.step == StepSettings && m.controller != "" {
			continue // Without a sidecar's status, this costly step would only warn.
		}
		results := rule.run(s, m)
		for _, result := range results {
			switch {
			case result.Status == notLogged:
				return LoggedNo, result.Message
			case result.Status == Failure:
				return m.loggedDespite(rule.step), result.Message
			case rule.step == StepSettings && !result.isConclusion:
				// The settings in effect are unknown anyway, as no pod is asked.
			case result.Status == Skipped && !result.isBeyondLimits && result.BlockedBy == "" && logged == LoggedYes:
				logged, reason = LoggedUnknown, result.Message
			case result.Status == Warning:
				reason = cmp.Or(reason, result.Message)
			}
		}
		if slices.ContainsFunc(results, Result.concludesModel) {
			return logged, reason
		}
	}

	hasURL := m.Settings.Sink.URL != ""
	switch problem := findProblem(m.problems, v1beta1.SinkResolved); {
	case problem != nil:
		return LoggedNo, problem.Message
	case m.Settings.Off && hasURL && m.controller == "":
		return LoggedNo, "its settings turn logging off"
	case logged == LoggedYes && slices.Contains(m.truncated, v1beta1.SinkResolved):
		return LoggedUnknown, m.explainTruncated().Message
	case logged == LoggedYes && m.SinkRef == nil && !hasURL:
		return LoggedUnknown, unknownSink.Message
	default:
		return logged, reason
	}
}

// loggedDespite says how much of a model is logged if a step has failed.
func (m *Model) loggedDespite(failed Step) Logged {
	isRefused := findProblem(m.problems, v1beta1.SinkResolved) != nil
	switch hasAgent := m.deploysAgent || len(m.Agents) > 0; {
	case !hasAgent, isRefused, failed == StepOptIn:
		return LoggedNo
	case failed == StepAgent:
		return LoggedPartly
	default:
		return LoggedUnknown
	}
}

func describeSink(s *Snapshot, m *Model) string {
	sink := newDestination(m.SinkRef, m.Settings.Sink.URL, s.Namespace)
	switch {
	case m.Settings.Sink.URL == agentconfig.Stdout:
		return agentconfig.Stdout
	case sink.isAmbiguous:
		return sink.origin
	default:
		return s.describe(sink)
	}
}

// allRestrictions returns the restrictions of the model's logger, and then those that others add.
func (m *Model) allRestrictions() selection.Restrictions {
	own := m.restrictions.From(m.Logger)
	if m.controller == "" {
		own = selection.NewRestrictions(m.Logger, m.Settings.Restrictions())
	}
	return slices.Concat(own, m.addedRestrictions(), m.restrictions.From(configSource))
}

// WriteText writes the items as a table in the style of kubectl.
func (i *Inventory) WriteText(out io.Writer, showsNamespace bool) error {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	writeRow := func(cells ...string) {
		if !showsNamespace {
			cells = cells[1:]
		}
		for i, cell := range cells {
			cells[i] = cmp.Or(strings.Join(strings.Fields(cell), " "), "<none>")
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}

	writeRow("NAMESPACE", "NAME", "LOGGED", "LOGGER", "SINK", "BODIES", "RESTRICTIONS", "REASON")
	for _, item := range i.Items {
		var bodies string
		switch {
		case item.Logged == LoggedNo:
		case item.Bodies == nil:
			bodies = "unknown"
		case *item.Bodies:
			bodies = "yes"
		default:
			bodies = "no"
		}
		writeRow(item.Namespace, item.displayName, string(item.Logged), item.Logger, item.Sink, bodies,
			strings.Join(item.Restrictions, ", "), item.Reason)
	}
	return table.Flush()
}
