/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// checkSettings reports the settings that the agent follows, and why they may differ from the logger.
func (m *managedModel) checkSettings(s *Snapshot, _ *Model) []Result {
	ignored, revisions := m.checkIgnoredFields()
	results := append([]Result{m.checkFollowed(s)}, ignored...)
	for _, problem := range m.problems {
		result := problemResult(Warning, &problem)
		switch {
		case problem.Type == v1beta1.SinkResolved || problem.Type == v1beta1.LoggerReady:
			continue // The steps sink and agent report these.
		case namesIgnoredFields(&problem) && revisions.HasAny(strings.Fields(problem.Message)...):
			continue // The sidecar has named the fields itself.
		case problem.Reason == v1beta1.ReasonBehind:
			result.Status = Info
		case problem.Type == v1beta1.MetadataReady && problem.Remedy == "":
			result = result.withRemedy("Correct the model's annotations, or the list in %s.", m.Logger)
		}
		results = append(results, result)
	}
	if slices.ContainsFunc(m.truncated, func(t apis.ConditionType) bool { return t != v1beta1.SinkResolved }) {
		results = append(results, m.explainTruncated())
	}
	return results
}

// checkIgnoredFields warns of each Revision whose sidecars do not know a field of the controller's settings. An upgrade
// replaces no sidecar, and the logger is Ready all the same. revisions has their names.
func (m *managedModel) checkIgnoredFields() (results []Result, revisions sets.Set[string]) {
	revisions = sets.New[string]()
	for _, r := range m.routes {
		index := slices.IndexFunc(m.Agents, func(agent *Agent) bool {
			hasAnswered := agent.Status != nil && agent.Pod.Labels[revisionLabelKey] == r.RevisionName
			return hasAnswered && len(agent.Status.Settings.UnknownFields) > 0
		})
		if index < 0 {
			continue
		}
		revisions.Insert(r.RevisionName)
		remedy := m.newRevisionRemedy(r)
		if r.container == queueProxyContainer {
			remedy = "Set Knative's queue-sidecar-image to the current release of Sidenote's queue-proxy."
		}
		settings, effect := m.Agents[index].Status.Settings, "ignores the"
		if settings.Payload.LacksRules() {
			effect = "sends no bodies, because it does not know all of redact; it reports the"
		}
		results = append(results, warningf("the sidecar of %s is older than the controller, and %s %s",
			r.RevisionName, effect, strings.Join(settings.UnknownFields, ", and the ")).withRemedy("%s", remedy))
	}
	return results, revisions
}

func (m *Model) explainTruncated() Result {
	var types []string
	for _, problemType := range m.truncated {
		types = append(types, string(problemType))
	}
	return skippedf("the status of %s omits this model, and problems that may concern it: %s",
		m.Logger, strings.Join(types, ", ")).
		withRemedy("Fix those that it lists, and run the check again.")
}

// checkFollowed reports the settings that the running sidecars use, or the expected settings if none has answered.
func (m *Model) checkFollowed(s *Snapshot) Result {
	// First look for any sidecar that sends forbidden bodies, so that another pod's warning cannot hide that failure.
	for _, agent := range m.Agents {
		isFailing := agent.Status != nil && agent.Status.Settings.Polls.IsFailing()
		if isFailing && m.findIgnoredBan(agent.Status.Settings) != "" {
			return m.explainFailedPoll(s, agent.Status.Settings, agent.logCommand())
		}
	}

	result := infof("should log %s", m.describeExpected())
	for _, agent := range m.Agents {
		if agent.Status == nil {
			continue
		}
		settings := agent.Status.Settings
		readLog := agent.logCommand()
		switch {
		case m.cannotPoll(settings), isWaitOverdue(settings):
			return m.explainFailedPoll(s, settings, readLog)
		case settings.Polling && settings.Polls.LastSuccess.IsZero() && settings.Source == admin.SourceArguments:
			continue // The agent has just started.
		case settings.Invalid:
			return warningf("the sidecar rejects its latest settings, and keeps its last ones").
				withRemedy("Its log says why:\n%s", readLog)
		case settings.Off && findProblem(m.problems, v1beta1.SinkResolved) != nil:
			// Only inform here, because the step "sink" reports the failure with its cause.
			return infof("logging is off, because the controller does not allow the sink")
		case settings.Off:
			return failuref("logging is off in the sidecar").
				withRemedy("A change takes ten seconds to arrive. After that, read the sidecar's log:\n%s", readLog)
		case settings.LacksPseudonymKey:
			return warningf("the sidecar has no key for redact.pseudonyms, and drops those attributes").
				withRemedy("It needs a mount of the Secret %s, with at least 32 bytes in the entry %q. Its log says "+
					"what is missing:\n%s", agentconfig.PseudonymSecretName, agentconfig.PseudonymSecretKey, readLog)
		}
		result = okf("logs %s", describeSettings(settings.Mode, settings.Payload,
			slices.Concat(settings.Metadata, settings.RequestAttributes)))
	}
	result.Message += describeEvents(m.Settings)
	return result
}

// cannotPoll reports whether a sidecar's failed polls need attention, as opposed to a brief controller restart.
func (m *Model) cannotPoll(settings admin.SettingsStatus) bool {
	mayPass := m.controller != "" && !isCutOff(settings.Polls)
	return settings.Polls.IsFailing() && (!mayPass || settings.Off || lacksBodies(settings))
}

// isCutOff reports whether an agent's polls fail in a way that a restart of the controller does not explain.
func isCutOff(polls egress.History) bool {
	isUntrusted := polls.IsFailing() && isRootMismatch(polls.LastError)
	return isUntrusted || polls.ConsecutiveErrors > maxMissedPolls
}

func (m *Model) explainFailedPoll(s *Snapshot, settings admin.SettingsStatus, readLog string) Result {
	failure := settings.Polls.LastError
	reason := string(failure.Reason)
	if failure.Reason == egress.ReasonStatus {
		reason = fmt.Sprintf("HTTP %d", failure.Status)
	} else if !settings.Polls.IsFailing() {
		reason = "the first poll is slow"
	}
	result := warningf("the sidecar cannot get its settings (%s), and keeps its last ones", reason)
	if settings.Off {
		result = failuref("the sidecar cannot get its settings (%s), and logs nothing", reason)
	} else if isWaitOverdue(settings) {
		result = failuref("the sidecar has had no settings for %s (%s), and sends no events while it waits",
			formatAge(seconds(settings.WaitingSeconds)), reason)
	} else if settings.Waiting {
		result = warningf("the sidecar cannot get its settings (%s), and its events wait for them", reason)
	} else if lacksBodies(settings) && settings.Profile == agentconfig.ProfileKServe {
		result = failuref("the sidecar has never got its settings (%s), and loses every event until it does", reason)
	} else if lacksBodies(settings) {
		result = failuref("the sidecar has never got its settings (%s), and sends no bodies until it does", reason)
	} else if ban := m.findIgnoredBan(settings); ban != "" {
		result = failuref("the sidecar cannot get its settings (%s), and still sends bodies despite %s", reason, ban)
	}
	if m.controller == "" {
		return result.withRemedy("Check the sidecar's --settings-url. Its log has the error:\n%s", readLog)
	}
	if failure.Status == http.StatusNotFound && (lacksBodies(settings) || isWaitOverdue(settings)) {
		return result.withRemedy("The controller serves no settings for an invalid logger. Correct the logger in %s.", m.Logger)
	}
	if isRootMismatch(failure) {
		return result.withRemedy("Restore the Secret settings-root in %s, or create a new Revision.",
			s.systemNamespace())
	}
	return result.withRemedy("%sSee whether Deployment %s in %s runs, and allow egress to its port 8081 in your "+
		"NetworkPolicies. The sidecar's log has the error:\n%s", s.meshAdvice(m), m.controller, s.systemNamespace(), readLog)
}
