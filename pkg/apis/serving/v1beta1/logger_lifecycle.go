/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// The conditions of a logger. The model keeps serving regardless of them.
const (
	// SinkResolved: the sink has an address, and sidecars may request the OIDC token that it requires.
	SinkResolved apis.ConditionType = "SinkResolved"
	// MetadataReady: every metadata attribute that the logger lists is added to events, and every Revision with traffic
	// has the current values.
	MetadataReady apis.ConditionType = "MetadataReady"
	// LoggerValid: all other logger settings, such as the dead letter sink, are in effect.
	LoggerValid apis.ConditionType = "LoggerValid"
	// AgentCurrent: running sidecars can apply the current settings, and have the same image as a newly injected sidecar
	// would.
	AgentCurrent apis.ConditionType = "AgentCurrent"
	// SinkShareable: the URLs of the sink and the dead letter sink have no query string. The model's pods show these URLs,
	// so they must not hold a secret. This is only a warning: events are still sent.
	SinkShareable apis.ConditionType = "SinkShareable"
)

// ReasonNotResolved is the condition reason for a sink that has no address.
const ReasonNotResolved = "NotResolved"

// ReasonSinkNotAllowed is the condition reason for a sink that the cluster's policy forbids.
const ReasonSinkNotAllowed = "SinkNotAllowed"

// ReasonNoSink is the reason of LoggerReady while SinkResolved is false.
const ReasonNoSink = "NoSink"

// ReasonBehind is the condition reason for a sidecar that works, but differs from a newly injected one.
const ReasonBehind = "Behind"

// ReasonFieldsIgnored is the condition reason for a sidecar that works, but is older than a field that the logger sets.
const ReasonFieldsIgnored = "FieldsIgnored"

// ReasonKeyMissing is the condition reason for a sidecar that is too old to have a key, and therefore logs nothing.
const ReasonKeyMissing = "KeyMissing"

// SinkLoopError explains that a sink points to the logged service itself. sink starts the message, as in "the sink".
func SinkLoopError(sink string) error {
	return fixable.Errorf("%s is this service itself, which would cause an infinite loop", sink).
		WithRemedy("use another sink")
}

// Limits on a condition message and on a ProblemStatus. An object can have any number of problems, of any length.
const (
	maxJoinedMessages = 8
	maxMessageBytes   = 400
	maxProblemBytes   = 1000
)

// LoggerConditions returns the logger conditions that InferenceServices and bindings have in common.
func LoggerConditions() []apis.ConditionType {
	return []apis.ConditionType{SinkResolved, MetadataReady, LoggerValid, AgentCurrent, SinkShareable}
}

// Problems collects the logger problems found during a reconciliation, keyed by the condition that reports them.
//
// +k8s:deepcopy-gen=false
type Problems map[apis.ConditionType][]Problem

// Problem is one reason for a condition to be false.
//
// +k8s:deepcopy-gen=false
type Problem struct {
	// Reason is the CamelCase reason of the condition.
	Reason string
	// Err describes the problem, and may carry a remedy.
	Err fixable.Error
}

// Add records a problem for a condition, with the remedy that err carries. It puts the message on one line.
func (p Problems) Add(conditionType apis.ConditionType, reason string, err error) {
	problem := Problem{Reason: reason, Err: fixable.From(err)}
	problem.Err.Message = strings.Join(strings.Fields(problem.Err.Message), " ")
	p[conditionType] = append(p[conditionType], problem)
}

// Merge adds the problems of one subject or component, starting each message with prefix.
func (p Problems) Merge(prefix string, other Problems) {
	for conditionType, problems := range other {
		for _, problem := range problems {
			p.Add(conditionType, problem.Reason, fmt.Errorf("%s%w", prefix, problem.Err))
		}
	}
}

// Statuses returns the problems for a status, sorted by type. Each type has its own limit, so that many missing
// attributes cannot hide a missing sink.
func (p Problems) Statuses() []ProblemStatus {
	var statuses []ProblemStatus
	for _, conditionType := range slices.Sorted(maps.Keys(p)) {
		problems := p[conditionType]
		if omitted := len(problems) - maxJoinedMessages; omitted > 0 {
			err := fixable.Errorf("the status omits %s of %s", strutil.Count(omitted, "more problem"), conditionType)
			summary := Problem{Reason: "TooManyProblems", Err: err}
			problems = append(slices.Clone(problems[:maxJoinedMessages]), summary)
		}
		for _, problem := range problems {
			statuses = append(statuses, ProblemStatus{
				Type:    conditionType,
				Reason:  problem.Reason,
				Message: strutil.Truncate(problem.Err.Message, maxProblemBytes),
				Remedy:  strutil.Truncate(problem.Err.Remedy, maxProblemBytes),
			})
		}
	}
	return statuses
}

// AddLoggerProblems records the problems that LoggerSpec.Resolve returned. It skips sink problems, which are reported
// in more detail when the sink's address is resolved, and those of amendments, which have their own status.
func (p Problems) AddLoggerProblems(problems []loggerspec.Problem) {
	p.AddAmendmentProblems("", problems)
}

// AddAmendmentProblems is like AddLoggerProblems, for the problems of the named amendment.
func (p Problems) AddAmendmentProblems(amendment string, problems []loggerspec.Problem) {
	for _, problem := range problems {
		if problem.Amendment != amendment {
			continue
		}
		switch problem.Reason {
		case loggerspec.AttributeMissing:
			p.Add(MetadataReady, string(problem.Reason), fmt.Errorf("an attribute is omitted from events: %w", problem))
		case loggerspec.Invalid:
			p.Add(LoggerValid, string(loggerspec.Ignored), fmt.Errorf(
				"sidecars keep their last settings, and new pods send no bodies: %w", problem))
		case loggerspec.Ignored, loggerspec.PatternsTooLarge:
			p.Add(LoggerValid, string(problem.Reason), problem)
		}
	}
}

// HasUnresolvedSink reports whether any problem is an unresolved sink. Such a sink can get an address without
// triggering a reconciliation, so the caller should requeue.
func (p Problems) HasUnresolvedSink() bool {
	for _, problems := range p {
		for _, problem := range problems {
			if problem.Reason == ReasonNotResolved {
				return true
			}
		}
	}
	return false
}

// Mark sets each of conditionTypes to true if it has no problems. Otherwise it sets the condition to false, with the
// reason of the first problem and the joined messages of all.
func (p Problems) Mark(manager apis.ConditionManager, conditionTypes ...apis.ConditionType) {
	for _, conditionType := range conditionTypes {
		problems := p[conditionType]
		if len(problems) == 0 {
			manager.MarkTrue(conditionType)
			continue
		}

		messages := make([]string, 0, len(problems))
		for _, problem := range problems {
			messages = append(messages, problem.Err.Error())
		}
		if conditionType == SinkShareable {
			// MarkFalse cannot set this severity.
			manager.SetCondition(apis.Condition{
				Type:     conditionType,
				Status:   corev1.ConditionFalse,
				Severity: apis.ConditionSeverityWarning,
				Reason:   problems[0].Reason,
				Message:  JoinTruncated(messages),
			})
			continue
		}
		manager.MarkFalse(conditionType, problems[0].Reason, "%s", JoinTruncated(messages))
	}
}

// JoinTruncated joins messages with semicolons for use in a condition. It truncates each message to 400 bytes, and
// replaces all but the first 8 with "and N more".
func JoinTruncated(messages []string) string {
	parts := make([]string, 0, maxJoinedMessages+1)
	for i, message := range messages {
		if i == maxJoinedMessages {
			parts = append(parts, fmt.Sprintf("and %d more", len(messages)-i))
			break
		}
		parts = append(parts, strutil.Truncate(message, maxMessageBytes))
	}
	return strings.Join(parts, "; ")
}
