/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// setDecision records how the readable bindings combine for the model.
func (m *managedModel) setDecision(decision selection.Decision) {
	m.decision, m.restrictions = decision, decision.Restrictions
}

// addAmendmentProblems adds the problems with the attributes of the model's amendments. Only their own statuses have
// these.
func (m *managedModel) addAmendmentProblems(s *Snapshot) {
	for _, binding := range m.decision.Selected {
		if !binding.AddsAttributes() {
			continue
		}
		subject := m.subject(s, binding.Status)
		if subject == nil {
			continue
		}
		for _, problem := range subject.Problems {
			if problem.Type == v1beta1.MetadataReady {
				problem.Message = binding.String() + ": " + problem.Message
				if problem.Remedy == "" {
					problem.Remedy = "correct the model's annotations, or the list in " + binding.String()
				}
				m.problems = append(slices.Clip(m.problems), problem)
			}
		}
	}
}

// describeAdditions returns a suffix such as ", with redact from ClusterLoggerBinding privacy", or "".
func (m *managedModel) describeAdditions() string {
	var phrases []string
	for _, restriction := range m.addedRestrictions() {
		phrases = append(phrases, fmt.Sprintf("%s from %s", restriction.Field, restriction.Source))
	}
	for _, amendment := range slices.Concat(m.decision.Amendments.Cluster, m.decision.Amendments.Team) {
		phrases = append(phrases, "attributes from "+amendment.Source)
	}
	if len(phrases) == 0 {
		return ""
	}
	return ", with " + strings.Join(phrases, ", and ")
}
