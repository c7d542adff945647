/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// Bindings have this condition in addition to v1beta1.LoggerConditions. Together with SinkResolved, it determines
// Ready.
const (
	// SubjectsBound: every selected Knative Service is running with the sidecar or, depending on rollout, is waiting for
	// the next change to its template. status.waiting counts the latter. It is false while a sidecar cannot apply the
	// binding, for example because the sidecar does not have the current root key or the token for the sink. A service
	// that another binding logs to the same sink does not count, unless only this binding sets usageEvents. For a
	// binding that amends, it is true if the amendment holds for every selected service that is logged.
	SubjectsBound apis.ConditionType = "SubjectsBound"
)

// ReasonClusterBindingApplies is the reason of a subject for which a ClusterLoggerBinding takes precedence.
const ReasonClusterBindingApplies = "ClusterBindingApplies"

// ReasonBanOverruled is the reason instead if that ClusterLoggerBinding also ignores a restriction of this binding.
const ReasonBanOverruled = "BanOverruled"

// ReasonOnlyBans is the reason of a subject that a binding does not log, if that binding only restricts. Such a
// subject is counted as NotBound, but needs no action and does not affect Ready.
const ReasonOnlyBans = "OnlyBans"

// ReasonSameSink is the reason of a subject that another binding logs to the same sink. It is treated like
// ReasonOnlyBans.
const ReasonSameSink = "SameSink"

// maxStatusEntries is the maximum length of status.subjects and status.newRevisions.
const maxStatusEntries = 100

// maxSubjectsBytes limits status.subjects as JSON. By default, etcd rejects an object of more than 1.5 MiB.
const maxSubjectsBytes = 256 << 10

var conditionSet = apis.NewLivingConditionSet(v1beta1.SinkResolved, SubjectsBound)

// IsReady reports whether the controller has observed the latest spec and the Ready condition is true.
func (b *LoggerBinding) IsReady() bool {
	return b.Status.ObservedGeneration == b.Generation && b.GetConditionSet().Manage(&b.Status).IsHappy()
}

// MarkLogger sets each logger condition to false if problems has an entry for it, and to true otherwise.
func (s *LoggerBindingStatus) MarkLogger(problems v1beta1.Problems) {
	problems.Mark(conditionSet.Manage(s), v1beta1.LoggerConditions()...)
}

// MarkRestrictions explains the restrictions that other bindings add to this one, since status.subjects may be
// truncated. A restriction is no fault, so it only annotates a LoggerValid that MarkLogger set to true.
func (s *LoggerBindingStatus) MarkRestrictions(explanations []string, omitsBodies bool) {
	if len(explanations) == 0 || !s.GetCondition(v1beta1.LoggerValid).IsTrue() {
		return
	}
	reason := "Restricted"
	if omitsBodies {
		reason = "PayloadBanned"
	}
	conditionSet.Manage(s).MarkTrueWithReason(v1beta1.LoggerValid, reason, "%s", v1beta1.JoinTruncated(explanations))
}

// SetSink records the address of the sink, which may be nil.
func (s *LoggerBindingStatus) SetSink(address *duckv1.Addressable) {
	s.Sink = address
	s.SinkURI = nil
	if address != nil {
		s.SinkURI = address.URL
	}
}

// FullName returns "namespace/name", or just the name if the namespace is not set.
func (s SubjectStatus) FullName() string {
	if s.Namespace == "" {
		return s.Name
	}
	return s.Namespace + "/" + s.Name
}

// MarkSubjects records the state of the selected Knative Services and sets the SubjectsBound condition. newRevisions
// names the Services for which a rollout creates a Revision. If the binding cannot select anything, for example because
// its namespace has not opted in, selectionErr tells the user so. Otherwise it is nil.
//
// Subjects that wait for their next template change do not block Ready, because deployment tools wait for Ready.
func (s *LoggerBindingStatus) MarkSubjects(subjects []SubjectStatus, newRevisions []string, selectionErr error) {
	messagesByState := make(map[SubjectState][]string)
	for _, subject := range subjects {
		if !subject.isLeftToAnother() {
			message := subject.FullName() + ": " + subject.Message
			messagesByState[subject.State] = append(messagesByState[subject.State], message)
		}
	}
	notBoundMessages := messagesByState[SubjectNotBound]
	rollingOutMessages := messagesByState[SubjectRollingOut]
	waitingMessages := messagesByState[SubjectWaiting]

	s.Bound = int32(len(messagesByState[SubjectBound]))
	s.Waiting = int32(len(waitingMessages) + len(rollingOutMessages))
	s.NotBound = int32(len(subjects)) - s.Bound - s.Waiting
	s.Subjects, s.OmittedProblemTypes = truncateSubjects(subjects)
	s.NewRevisions = newRevisions[:min(len(newRevisions), maxStatusEntries)]

	manager := conditionSet.Manage(s)
	switch {
	case selectionErr != nil:
		manager.MarkFalse(SubjectsBound, "NothingSelected", "%v", selectionErr)
	case len(notBoundMessages) > 0:
		manager.MarkFalse(SubjectsBound, "NotBound", "%d of %d Knative Services cannot be bound: %s",
			len(notBoundMessages), len(subjects), v1beta1.JoinTruncated(notBoundMessages))
	case len(rollingOutMessages) > 0:
		manager.MarkUnknown(SubjectsBound, "RollingOut", "%d of %d Knative Services are still rolling out: %s",
			len(rollingOutMessages), len(subjects), v1beta1.JoinTruncated(rollingOutMessages))
	case len(waitingMessages) > 0:
		manager.MarkTrueWithReason(SubjectsBound, "Waiting", "%d of %d Knative Services are waiting to be bound: %s",
			len(waitingMessages), len(subjects), v1beta1.JoinTruncated(waitingMessages))
	case len(subjects) == 0:
		manager.MarkTrueWithReason(SubjectsBound, "NothingSelected",
			"no Knative Service matches the selector yet in a namespace labeled %s=true", bindings.IncludeLabelKey)
	default:
		manager.MarkTrue(SubjectsBound)
	}
}

// MarkAmended is MarkSubjects for a binding that amends. subjects are the selected Knative Services that are logged, and
// unlogged is the number of the others, which are no fault.
func (s *LoggerBindingStatus) MarkAmended(subjects []SubjectStatus, unlogged int, selectionErr error) {
	s.MarkSubjects(subjects, nil, selectionErr)
	if selectionErr == nil && s.NotBound == 0 {
		conditionSet.Manage(s).MarkTrueWithReason(SubjectsBound, "Amended",
			"amends %d of %d selected Knative Services: all that a binding or a Sidenote InferenceService logs",
			len(subjects), len(subjects)+unlogged)
	}
}

// truncateSubjects returns the subjects that fit into a status, preferring those that need attention, and the types of
// the other subjects' problems.
func truncateSubjects(subjects []SubjectStatus) ([]SubjectStatus, []apis.ConditionType) {
	if countFitting(subjects) == len(subjects) {
		return subjects, nil
	}

	subjects = slices.Clone(subjects)
	slices.SortStableFunc(subjects, func(a, b SubjectStatus) int { return cmp.Compare(b.urgency(), a.urgency()) })
	count := countFitting(subjects)

	omittedTypes := sets.New[apis.ConditionType]()
	for _, subject := range subjects[count:] {
		for _, problem := range subject.Problems {
			if needsAction(problem) {
				omittedTypes.Insert(problem.Type)
			}
		}
	}
	return subjects[:count], sets.List(omittedTypes)
}

// countFitting returns how many of the first subjects fit into a status.
func countFitting(subjects []SubjectStatus) int {
	size := 0
	for i, subject := range subjects {
		encoded, _ := json.Marshal(subject) // API types always marshal.
		size += len(encoded)
		if i == maxStatusEntries || size > maxSubjectsBytes {
			return i
		}
	}
	return len(subjects)
}

// urgency is higher for a subject that needs more attention.
func (s SubjectStatus) urgency() int {
	if s.isLeftToAnother() {
		return -1
	}
	states := []SubjectState{SubjectBound, SubjectWaiting, SubjectRollingOut, SubjectNotBound}
	urgency := slices.Index(states, s.State)
	switch {
	case slices.ContainsFunc(s.Problems, needsAction):
		urgency += 2 * len(states)
	case s.isRestrictedByTeam():
		urgency += len(states)
	}
	return urgency
}

// isRestrictedByTeam reports whether a LoggerBinding restricts the subject of a ClusterLoggerBinding.
func (s SubjectStatus) isRestrictedByTeam() bool {
	isFromTeam := func(restriction string) bool { return strings.Contains(restriction, " in LoggerBinding ") }
	return s.Namespace != "" && slices.ContainsFunc(s.Restrictions, isFromTeam)
}

func (s SubjectStatus) isLeftToAnother() bool {
	return slices.ContainsFunc(s.Problems, isHarmlessOverride)
}

func isHarmlessOverride(problem v1beta1.ProblemStatus) bool {
	return problem.Reason == ReasonOnlyBans || problem.Reason == ReasonSameSink
}

// needsAction is false for a harmless override, and for an outdated image, which every subject has after an upgrade.
func needsAction(problem v1beta1.ProblemStatus) bool {
	return problem.Reason != v1beta1.ReasonBehind && !isHarmlessOverride(problem)
}
