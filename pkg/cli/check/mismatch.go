/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/logger/metadata"
)

const (
	// maxTypoEdits is the edit distance up to which two strings can be taken for the same.
	maxTypoEdits = 2
	// maxComparedBytes bounds the work for an edit distance.
	maxComparedBytes = 128
	// maxQuotedRunes is how much of a value a message shows.
	maxQuotedRunes = 64
)

// bareNegation matches a CESQL expression such as NOT team = 'ads', which negates the attribute itself.
var bareNegation = regexp.MustCompile(`(?i)^NOT\s+\w+\s*=`)

// mismatch says why a Trigger receives none of a model's exchanges.
type mismatch struct {
	// description follows the Trigger's name: `wants team "ads", not "risk"`.
	description string
	// summary is description without the model's values.
	summary string
	// cause is a remedy for a mistake that is likely even if the Trigger is not known to be meant for this model.
	cause string
	// guess is a remedy that is likely only if it is.
	guess string
	// distance is lower the closer the Trigger comes to a match.
	distance int
}

func (m mismatch) remedy(match *triggerMatch) string {
	if m.cause != "" {
		return m.cause
	}
	return fmt.Sprintf("%s\nkubectl -n %s edit trigger %s",
		cmp.Or(m.guess, "Change the model's attribute, or the filter:"), match.Namespace, match.Name)
}

// describeMismatch is the result for a Trigger that receives nothing.
func describeMismatch(s *Snapshot, m *Model, match *triggerMatch, isRequired bool) Result {
	name := s.qualify(match.Namespace, match.Name)
	found := findMismatch(s, m, match)
	switch {
	case isRequired:
		return failuref("Trigger %s %s", name, found.description).withRemedy("%s", found.remedy(match))
	case len(s.Models) > maxDetailedModels && found.cause == "":
		return infof("Trigger %s does not match: it %s", name, found.summary)
	case cmp.Or(found.cause, found.guess) != "" && reachesOnlyTables(s, m):
		// The table's Trigger matches everything, so it hides a mistake in the only other one.
		return infof("only the table gets these events: Trigger %s %s", name, found.description).
			withRemedy("%s\nTo make this a failure, add --trigger %s.", found.remedy(match), match.Name)
	default:
		return infof("Trigger %s does not match: it %s", name, found.description).withRemedy("%s", found.cause)
	}
}

// reachesOnlyTables reports whether Triggers get the model's exchanges, and all of them are those of table servers.
func reachesOnlyTables(s *Snapshot, m *Model) bool {
	matches := s.matchTriggers(m)
	isForOthers := func(match *triggerMatch) bool {
		return match.getsExchanges() && s.findTable(match.subscriber()) == nil
	}
	return slices.ContainsFunc(matches, (*triggerMatch).getsExchanges) && !slices.ContainsFunc(matches, isForOthers)
}

func findMismatch(s *Snapshot, m *Model, match *triggerMatch) mismatch {
	set, conditions := match.closestSet()
	if len(conditions) == 0 {
		const description = "has a filter that no event passes"
		return mismatch{description: description, summary: description}
	}

	// The other conditions on the same attribute are usually alternatives.
	first := conditions[0]
	found := mismatch{distance: maxComparedBytes * len(conditions)}
	var wanted []string
	for _, condition := range conditions {
		if condition.Attribute == first.Attribute && !slices.Contains(wanted, describeWanted(condition)) {
			wanted = append(wanted, describeWanted(condition))
			found.distance = min(found.distance, editDistance(condition.Wanted, condition.Actual))
		}
	}
	found.summary = "wants " + joinWords(wanted[:min(len(wanted), maxListedNames)], "or")
	found.description = found.summary + match.describeActual(set, first)
	if others := otherAttributes(conditions); len(others) > 0 {
		found.description += "; " + joinWords(others, "and") + " must change too"
		found.distance += maxComparedBytes * len(others)
	}

	if first.Actual == "" && !first.Varies {
		found.cause = explainMissing(m, match, set, first)
	}
	if first.Operator == triggerfilter.CESQL && bareNegation.MatchString(first.Wanted) {
		found.cause = "NOT binds more tightly than a comparison. Put the comparison in parentheses."
	}
	found.cause = cmp.Or(found.cause, explainSettings(s, m, match))
	if found.cause != "" {
		found.distance = 0
	}
	if similar := match.findSimilarValue(first); similar != "" && isAboutType(first) {
		found.cause = cmp.Or(found.cause, "Did you mean "+quote(similar)+"?")
	} else if similar != "" {
		found.guess = "Did you mean " + quote(similar) + "?"
	}
	return found
}

// closestSet returns the events that a filter was most likely written for, and the conditions that they fail.
func (t *triggerMatch) closestSet() (eventSet, []triggerfilter.Condition) {
	rank := func(i int) int {
		conditions := t.explanations[i].Conditions
		rank := len(conditions)
		if slices.ContainsFunc(conditions, isAboutType) {
			rank += maxComparedBytes
		}
		return rank
	}
	closest := 0
	for i := range t.sets {
		if rank(i) < rank(closest) {
			closest = i
		}
	}
	return t.sets[closest], t.explanations[closest].Conditions
}

func isAboutType(c triggerfilter.Condition) bool { return c.Attribute == "type" }

func describeWanted(c triggerfilter.Condition) string {
	if c.Operator == triggerfilter.CESQL {
		if c.IsNegated {
			return "NOT (" + shorten(c.Wanted) + ")"
		}
		return shorten(c.Wanted)
	}

	phrases := map[triggerfilter.Operator][2]string{
		triggerfilter.Exact:  {"", "other than "},
		triggerfilter.Prefix: {"to start with ", "not to start with "},
		triggerfilter.Suffix: {"to end with ", "not to end with "},
	}[c.Operator]
	if c.IsNegated {
		return c.Attribute + " " + phrases[1] + quote(c.Wanted)
	}
	return c.Attribute + " " + phrases[0] + quote(c.Wanted)
}

// describeActual returns the end of a sentence that says what the events have instead.
func (t *triggerMatch) describeActual(set eventSet, c triggerfilter.Condition) string {
	isEquality := c.Operator == triggerfilter.Exact
	switch {
	case c.Attribute == "" || c.Varies:
		return ", which is never true here"
	case isAboutType(c) && len(t.sets) > 1:
		return ", but the types are " + t.describeTypes()
	case c.Actual == "" && t.hasAttribute(c.Attribute):
		return ", but " + set.kind + " events have no " + c.Attribute
	case c.Actual == "":
		return ", but the events have no " + c.Attribute
	case isEquality && c.IsNegated:
		return ""
	case isEquality:
		return ", not " + quote(c.Actual)
	default:
		return ", but " + c.Attribute + " is " + quote(c.Actual)
	}
}

// describeTypes returns the types of the exchanges in the form "prefix.{request,response}".
func (t *triggerMatch) describeTypes() string {
	var kinds []string
	for _, set := range t.sets {
		kinds = append(kinds, set.kind)
	}
	return strings.TrimSuffix(t.sets[0].Fixed["type"], kinds[0]) + "{" + strings.Join(kinds, ",") + "}"
}

// hasAttribute reports whether any event of an exchange can have an attribute.
func (t *triggerMatch) hasAttribute(name string) bool {
	return slices.ContainsFunc(t.sets, func(set eventSet) bool {
		return set.Fixed[name] != "" || slices.Contains(set.Varying, name)
	})
}

// otherAttributes returns the attributes of the conditions, except for that of the first.
func otherAttributes(conditions []triggerfilter.Condition) []string {
	var names []string
	for _, c := range conditions {
		if c.Attribute != conditions[0].Attribute && c.Attribute != "" && !slices.Contains(names, c.Attribute) {
			names = append(names, c.Attribute)
		}
	}
	return names
}

// explainMissing returns a remedy for an attribute that the events lack, or "".
func explainMissing(m *Model, match *triggerMatch, set eventSet, c triggerfilter.Condition) string {
	if match.hasAttribute(c.Attribute) {
		return ""
	}
	isEquality := c.Operator == triggerfilter.Exact && !c.IsNegated
	if value := m.Settings.Metadata[c.Attribute]; value != "" && (!isEquality || value == c.Wanted) {
		return fmt.Sprintf("The logger lists %s, but the agent does not send it. "+
			"See the step settings, or wait ten seconds if the logger has just changed.", c.Attribute)
	}
	// A key whose value differs would not help, so it is no sign of a mistake.
	findKey := func(values map[string]string) string {
		for _, key := range sortedKeys(values) {
			if metadata.DefaultName(key) == c.Attribute && (!isEquality || values[key] == c.Wanted) {
				return key
			}
		}
		return ""
	}

	if metadata.ValidateName(c.Attribute) == nil {
		podKey := cmp.Or(findKey(m.Metadata.Annotations), findKey(m.Metadata.Labels))
		if podKey != "" && m.Logger == plainLogger {
			return fmt.Sprintf("The pod has %s, but the agent does not send it. Add --metadata=%s=$(VARIABLE) to %s.",
				podKey, c.Attribute, m.Logger)
		}
		if key := findKey(m.Metadata.Annotations); key != "" {
			return fmt.Sprintf("The annotation %s exists, but is not listed. ", key) +
				cmp.Or(m.addAttribute, "Add it to metadataAnnotations in "+m.Logger+".")
		}
		if key := findKey(m.Metadata.Labels); key != "" {
			addLabel := fmt.Sprintf("Add {attribute: %s, label: %s} to metadata in %s.", c.Attribute, key, m.Logger)
			return fmt.Sprintf("The label %s exists, but is not listed. ", key) + cmp.Or(m.addAttribute, addLabel)
		}
	}

	names := slices.Concat(sortedKeys(set.Fixed), set.Varying)
	similar := findSimilar(c.Attribute, names)
	if similar != "" && (!isEquality || !differs(set, similar, c.Wanted)) {
		return "Did you mean the attribute " + similar + "?"
	}
	// The name of an attribute has neither the prefix nor the punctuation of its annotation.
	for _, name := range sortedKeys(m.Settings.Metadata) {
		if isEquality && set.Fixed[name] == c.Wanted {
			return "Did you mean the attribute " + name + "? It has this value."
		}
	}
	return ""
}

// differs reports whether an attribute is known to have another value.
func differs(set eventSet, name, value string) bool {
	actual, isFixed := set.Fixed[name]
	return isFixed && actual != value
}

// explainSettings returns a remedy if the Trigger would match with another mode or profile, or "".
func explainSettings(s *Snapshot, m *Model, match *triggerMatch) string {
	wouldMatch := func(settings agentconfig.Settings) bool {
		exchanges, _ := s.eventSets(m, settings)
		return matchTrigger(match.Trigger, exchanges, nil).getsExchanges()
	}
	// Only the type, and the attributes that come with it, change with these settings.
	_, conditions := match.closestSet()
	if slices.ContainsFunc(conditions, func(c triggerfilter.Condition) bool { return !metadata.IsReserved(c.Attribute) }) {
		return ""
	}

	settings := m.Settings
	settings.Mode = agentconfig.ModeAll
	if wouldMatch(settings) {
		return fmt.Sprintf("The logger sends only %ss. Set mode: all in %s, or change the filter.", m.Settings.Mode, m.Logger)
	}

	settings = m.Settings
	settings.Profile = agentconfig.ProfileKServe
	if m.Settings.Profile == agentconfig.ProfileKServe {
		settings.Profile = agentconfig.ProfileSidenote
	}
	if wouldMatch(settings) {
		return fmt.Sprintf("The filter is for the profile %s. Change it, or the profile of the logger.", settings.Profile)
	}
	return ""
}

// findSimilarValue returns a value of the condition's attribute of which the wanted one looks like a typo, or "".
func (t *triggerMatch) findSimilarValue(c triggerfilter.Condition) string {
	if c.Operator != triggerfilter.Exact || c.IsNegated {
		return ""
	}
	var values []string
	for _, set := range t.sets {
		values = append(values, set.Fixed[c.Attribute])
	}
	return findSimilar(c.Wanted, values)
}

// findSimilar returns the candidate of which a string looks like a typo, or "".
func findSimilar(wrong string, candidates []string) string {
	similar := ""
	// In a short string, two edits make a different word.
	limit := min(maxTypoEdits, len(wrong)/2)
	for _, candidate := range candidates {
		if distance := editDistance(wrong, candidate); distance <= limit && candidate != wrong && candidate != "" {
			similar = candidate
			limit = distance - 1
		}
	}
	return similar
}

// editDistance ignores case, and is at most maxComparedBytes.
func editDistance(a, b string) int {
	if max(len(a), len(b)) > maxComparedBytes {
		return maxComparedBytes
	}
	return levenshtein.ComputeDistance(strings.ToLower(a), strings.ToLower(b))
}

func quote(value string) string {
	return strconv.Quote(shorten(value))
}

func shorten(text string) string {
	return truncate(text, maxQuotedRunes)
}
