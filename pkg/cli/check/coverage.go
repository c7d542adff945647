/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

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

// Coverage says how a model is logged according to the cluster's objects, without asking its sidecars.
type Coverage struct {
	Model *Model

	Logged Logged
	// Reason says why Logged is not LoggedYes, or else is a warning about the logger.
	Reason string
	// Logger is the binding or the other object that configures the logging.
	Logger string
	// Sink is an object, or the origin of a URL.
	Sink string
	// Bodies is true if events have bodies. It is nil if the model sends no events, if a binding with payload: None may be
	// unreadable, or if the sidecars cannot apply their settings.
	Bodies *bool

	Restrictions selection.Restrictions
	Amendments   loggerspec.Amendments
	// Unenforced lists where Restrictions, or others that select the model, may not hold.
	Unenforced []Unenforced
}

// Coverage applies the rules of [Run] to the models of a snapshot from [Survey.Split], and sorts them by name. selector
// matches the labels of the object that gives a model its name.
func (s *Snapshot) Coverage(selector labels.Selector) (all []Coverage) {
	modelLabels := s.modelLabels()
	for _, model := range findModels(s) {
		if set := labelsOf(model, modelLabels); selector.Matches(set) {
			all = append(all, describeModel(s, model, set))
		}
	}
	return all
}

func describeModel(s *Snapshot, m *Model, modelLabels labels.Set) Coverage {
	c := Coverage{Model: m, Logger: m.Logger, Sink: describeSink(s, m), Restrictions: m.allRestrictions()}
	if m.knative != nil && m.kserveLogger == nil {
		c.Amendments = m.knative.decision.Amendments
	}
	c.Logged, c.Reason = judgeLogging(s, m)
	hasBodies, isKnown := m.Settings.Payload != agentconfig.PayloadNone, m.Logger != ""

	if own := m.kserveLogger; own != nil && own.runsKServeAgent() {
		c.Logger, c.Sink, c.Restrictions, hasBodies = "KServe's logger", describeSink(s, own.Model), nil, true
		switch {
		case loggerspec.HasSidenoteScheme(own.logURL):
			c.Logged = LoggedNo
		case !own.isLeftToKServe():
			c.Logged = LoggedYes
		case own.Model != m: // The reason says why the binding does not apply.
			c.Logged, _ = judgeLogging(s, own.Model)
		}
	} else if hasBodies && m.controller != "" {
		hasBodies = !m.addedRestrictions().Union().OmitsBodies
		isKnown = !hasBodies || cmp.Or(s.LoggerConfig.Err, s.ClusterBindings.Err, s.Bindings.Err) == nil
	}

	if c.Unenforced = m.findUnenforced(s, modelLabels, c.Logged); len(c.Unenforced) > 0 {
		isKnown = isKnown && hasBodies
		c.Reason = cmp.Or(c.Reason, c.Unenforced[0].Reason)
	}

	// These sidecars may not do what their logger says.
	if problem := findFunc(m.problems, isAgentMismatch); problem != nil && c.Logged != LoggedNo {
		isKnown = false
		c.Reason = cmp.Or(c.Reason, problem.Message)
		if c.Logged == LoggedYes {
			c.Logged = LoggedUnknown
		}
	}

	if problem := findFunc(m.problems, namesIgnoredFields); problem != nil {
		c.Reason = cmp.Or(c.Reason, problem.Message)
	}

	if c.Logged != LoggedNo && isKnown && !m.isMalformed {
		c.Bodies = &hasBodies
	}
	c.Reason = sanitize(c.Reason)
	return c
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

// modelLabels returns the labels of the objects that can be models, by RESOURCE/NAME.
func (s *Snapshot) modelLabels() map[string]labels.Set {
	all := make(map[string]labels.Set)
	addLabels(all, sidenoteResource, s.InferenceServices)
	addLabels(all, kserveResource, s.KServeServices)
	addLabels(all, "llmisvc", s.LLMServices)
	addLabels(all, "ksvc", s.KnativeServices)
	addLabels(all, "deployment", s.Deployments)
	addLabels(all, "statefulset", s.StatefulSets)
	addLabels(all, "pod", s.Pods)
	return all
}

func addLabels[T any, P objectPointer[T]](all map[string]labels.Set, resource string, objects List[T]) {
	for i := range objects.Items {
		object := P(&objects.Items[i])
		all[resource+"/"+object.GetName()] = object.GetLabels()
	}
}

// labelsOf returns the labels of a model. If its object is unreadable, they are those that KServe has copied from there.
func labelsOf(m *Model, all map[string]labels.Set) labels.Set {
	for _, key := range []string{m.Resource + "/" + m.Name, "ksvc/" + m.Workload, "deployment/" + m.Workload} {
		if set, exists := all[key]; exists {
			return set
		}
	}
	return nil
}
