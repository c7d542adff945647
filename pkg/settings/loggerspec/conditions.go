/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/cesql"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// absentFromResponses are the attributes that a response has only if the logger defines them, or in KServe's format.
var absentFromResponses = []string{
	cloudevent.UserID, cloudevent.RecordedTime, cloudevent.KServeMetadata, cloudevent.KServeAnnotations,
}

// checkConditions validates sampling.always. It warns of an attribute that no condition can see, because a typo would
// silently lose the exchanges that the user wants most.
func (r *resolver) checkConditions() {
	isValid := true
	for field, err := range r.settings.ConditionErrors() {
		r.rejectError(Invalid, err, field)
		isValid = false
	}
	if !isValid {
		return
	}
	for i, source := range r.settings.Sampling.Always {
		expression, _ := cesql.Parse(source) // It is valid.
		for _, name := range slices.Compact(slices.Sorted(slices.Values(expression.Attributes))) {
			if cause, remedy := r.explainAbsence(name); cause != "" {
				r.problems = append(r.problems, Problem{
					Fields: []string{r.fieldPath(fmt.Sprintf("sampling.always[%d]", i))}, Reason: UnknownAttribute,
					Message: fmt.Sprintf("a condition never sees the attribute %s, because %s", name, cause), Remedy: remedy,
				})
			}
		}
	}
}

// explainAbsence returns why the conditions never see an attribute, or empty strings if they may.
func (r *resolver) explainAbsence(name string) (cause, remedy string) {
	settings := r.settings
	properties, isDefined := cloudevent.Lookup(name)
	isOnOutcome := slices.Contains(properties.Kinds, cloudevent.KindResponse) ||
		slices.Contains(properties.Kinds, cloudevent.KindFailure)
	_, hasSource := settings.Source(name)
	switch {
	case slices.Contains(agentconfig.HiddenFromConditions, name):
		return "it depends on sampling or delivery", "use another attribute"
	case slices.Contains(settings.ListedAttributes(), name), slices.Contains(settings.SentAttributeNames(), name):
		return "", ""
	case hasSource:
		return "it comes from a body, and payload is None", "take it from a header"
	case name == "specversion", isOnOutcome && !slices.Contains(absentFromResponses, name):
		return "", ""
	case isDefined:
		return "this logger's response events do not have it", "add an attribute with that value to metadata"
	case settings.Listing.MatchesKey != nil:
		return "", "" // A pattern may turn any annotation into an attribute.
	default:
		return "this logger does not define it", "check its spelling, or add it to metadata"
	}
}
