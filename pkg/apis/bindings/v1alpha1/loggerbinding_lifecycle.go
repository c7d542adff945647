/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1alpha1

import (
	"slices"
	"strings"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// The condition of a binding beside those of every logger. Ready derives from it and from SinkResolved.
const (
	// SubjectsBound: each selected Knative Service serves with the agent, or gets it with the next change of its
	// template, as rollout says. status.waiting counts the latter.
	SubjectsBound apis.ConditionType = "SubjectsBound"
)

var conditionSet = apis.NewLivingConditionSet(v1beta1.SinkResolved, SubjectsBound)

// IsReady reports whether the binding does what its specification asks for.
func (b *LoggerBinding) IsReady() bool {
	return b.Status.ObservedGeneration == b.Generation && b.GetConditionSet().Manage(&b.Status).IsHappy()
}

// MarkLogger says what is wrong with the logger.
func (s *LoggerBindingStatus) MarkLogger(problems v1beta1.Problems) {
	problems.Mark(conditionSet.Manage(s), v1beta1.LoggerConditions()...)
}

// FullName returns the name of a Knative Service, after its namespace unless that is the binding's.
func (s SubjectStatus) FullName() string { return strings.TrimPrefix(s.Namespace+"/"+s.Name, "/") }

// maxListed bounds the lists of a status.
const maxListed = 100

// MarkSubjects says how far the selected Knative Services follow, and of which a rollout creates a Revision. Missing says
// what there has to be before the binding can select any, or is empty.
//
// Ready doesn't wait for the owners of Knative Services: tools that deploy a binding wait for Ready.
func (s *LoggerBindingStatus) MarkSubjects(subjects []SubjectStatus, newRevisions []string, missing string) {
	said := make(map[SubjectState][]string)
	for _, subject := range subjects {
		said[subject.State] = append(said[subject.State], subject.FullName()+": "+subject.Message)
	}
	count := func(state SubjectState) int32 { return int32(len(said[state])) }
	s.Bound, s.Waiting, s.NotBound = count(SubjectBound), count(SubjectWaiting)+count(SubjectRollingOut), count(SubjectNotBound)
	manager, all := conditionSet.Manage(s), len(subjects)
	switch {
	case missing != "":
		manager.MarkFalse(SubjectsBound, "NothingSelected", "%s", missing)
	case s.NotBound > 0:
		manager.MarkFalse(SubjectsBound, "NotBound", "%d of %d Knative Services don't follow the binding: %s", s.NotBound, all, v1beta1.JoinTruncated(said[SubjectNotBound]))
	case count(SubjectRollingOut) > 0:
		manager.MarkUnknown(SubjectsBound, "RollingOut", "%d of %d Knative Services are still to serve with the agent: %s", count(SubjectRollingOut), all, v1beta1.JoinTruncated(said[SubjectRollingOut]))
	case s.Waiting > 0:
		manager.MarkTrueWithReason(SubjectsBound, "Waiting", "%d of %d Knative Services follow later: %s", s.Waiting, all, v1beta1.JoinTruncated(said[SubjectWaiting]))
	case all == 0:
		manager.MarkTrueWithReason(SubjectsBound, "NothingSelected", "no Knative Service is selected yet: one needs the labels of the selector, and a namespace with the label %s=true", bindings.IncludeLabelKey)
	default:
		manager.MarkTrue(SubjectsBound)
	}
	if len(subjects) > maxListed {
		subjects = slices.Clone(subjects)
		slices.SortStableFunc(subjects, func(a, b SubjectStatus) int { return rank(a) - rank(b) })
		subjects = subjects[:maxListed]
	}
	s.Subjects, s.NewRevisions = subjects, newRevisions[:min(len(newRevisions), maxListed)]
}

// rank puts those first that need attention.
func rank(subject SubjectStatus) int {
	return slices.Index([]SubjectState{SubjectNotBound, SubjectRollingOut, SubjectWaiting, SubjectBound}, subject.State)
}
