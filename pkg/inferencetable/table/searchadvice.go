/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// These patterns detect other search engines' syntax, such as -word, which would silently match nothing here. They do
// not match ordinary texts such as -5, --flag, (555), llama3:8b and URLs.
var (
	negationPattern    = regexp.MustCompile(`^-[\pL"“„]`)
	parenthesisPattern = regexp.MustCompile(`^\((?:[\pL"“„(]|$)`)
	colonPattern       = regexp.MustCompile(`^([A-Za-z_]+|score\.[\w.-]+):(.+)`)
	plainValuePattern  = regexp.MustCompile(`^(?:\pL+$|["“„])`)
	// spacedComparisonPattern matches a comparison with a number that has become words, as permille > 800 does.
	spacedComparisonPattern = regexp.MustCompile(`(?:^|\s)(` + fieldSyntax + `)\s*(!=|<=|>=|=|<|>)\s*(-?\d\S*)`)
)

// checkWords refuses a [Filter.Search] with an operator of another search engine, and names the form that works.
func checkWords(words string) error {
	for rest := strings.TrimSpace(words); rest != ""; rest = strings.TrimSpace(rest) {
		var term string
		term, rest = search.CutTerm(rest)
		if advice := adviseOnTerm(term); advice != "" {
			return Invalidf("cannot search for %.100s: %s. To search for that text itself, put it in double quotes",
				term, advice)
		}
	}
	return nil
}

// adviseOnTerm returns what to write instead of an operator, or "" for a word or a quoted phrase.
func adviseOnTerm(term string) string {
	const alternatives = "to match any of several values, repeat the field, as in status=429 status=5xx. " +
		"For either of two words, search twice"

	switch {
	case term == "OR":
		return alternatives
	case term == "AND":
		return "leave it out, because all words and conditions must hold anyway"
	case parenthesisPattern.MatchString(term):
		return "a filter has no parentheses, and " + alternatives
	case term == "NOT":
		return "negate a condition instead, as in status!=200, input!:refund or output!:refund"
	case negationPattern.MatchString(term):
		return adviseOnNegation(term[len("-"):])
	}

	match := colonPattern.FindStringSubmatch(term)
	if match == nil {
		return ""
	}
	name, value := strings.ToLower(match[1]), match[2]
	switch {
	case isTextField(name):
		return fmt.Sprintf("write %s:%.100s", name, value)
	case name == TimeColumn.Name || !ParseField(name).IsMetadata():
		return fmt.Sprintf("write %.100s=%.100s", name, value)
	case plainValuePattern.MatchString(value):
		return fmt.Sprintf("write input:%.100[2]s for what the user asked, output:%.100[2]s for the answer, "+
			"or %.100[1]s=%.100[2]s for an attribute", name, value)
	default:
		return ""
	}
}

// adviseOnNegation returns what to write instead of -term. The argument excludes the minus sign.
func adviseOnNegation(term string) string {
	conditions, _ := SplitSearch(term)
	isNegatable := func(c Comparison) bool { return c.Operator == Equal || c.Operator == Contains }
	switch {
	case slices.ContainsFunc(conditions, isNegatable):
		conditions[0].Operator = "!" + conditions[0].Operator
		return fmt.Sprintf("write %.200s", JoinSearch(conditions, ""))
	case len(conditions) > 0:
		return "use the opposite operator"
	default:
		return fmt.Sprintf("to leave out a word, write input!:%.100[1]s or output!:%.100[1]s", term)
	}
}

// ExplainEmpty returns a message for a search without results. It repeats how the filter was understood, and adds hints
// about likely mistakes. The text begins with a space, and is empty if the filter sets only a period.
func (f Filter) ExplainEmpty() string {
	var parts []string
	for _, clause := range f.Clauses() {
		var alternatives []string
		for _, condition := range clause {
			alternatives = append(alternatives, JoinSearch([]Comparison{condition}, ""))
		}
		parts = append(parts, strings.Join(alternatives, " or "))
	}
	for _, exclusion := range f.Exclusions {
		parts = append(parts, "not "+exclusion.String())
	}
	for _, term := range append(search.Split(f.Search), f.Text) {
		switch len(strings.Fields(term)) {
		case 0:
		case 1:
			parts = append(parts, fmt.Sprintf("the word %q", term))
		default:
			parts = append(parts, fmt.Sprintf("the phrase %q", term))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return " Searched for " + strings.Join(parts, ", and ") + "." + f.likelyReasons()
}

// likelyReasons returns hints on why the filter may have matched nothing. Each sentence begins with a space.
func (f Filter) likelyReasons() string {
	var reasons string
	// events collects conditions that could each match a different turn of a chat, such as a tool call and a score. If
	// there are several, the user is told that all must match the same turn.
	events := make(map[string]bool)
	conditions := f.Conditions()
	for _, c := range conditions {
		// Hint at exact matching if the only condition is a name, as in model=llama, which may be incomplete.
		isName := strings.ContainsFunc(c.Value, unicode.IsLetter) && c.Field != "failed" && c.Value != AnyValue
		isOnlyCause := len(conditions) == 1 && !f.HasWords()
		mayBeIncomplete := isName && isOnlyCause && !c.IgnoresCase(f.TeamBy)
		if c.Operator == Equal && (strings.ContainsAny(c.Value, "*%") || mayBeIncomplete) {
			reasons = " A value after = must match exactly: case matters, and there are no wildcards."
		}
		switch {
		case c.Operator == Contains:
			events[c.String()] = true
		case c.Field == ToolField, IsScore(c.Field):
			events[c.Field] = true
		case c.Field == "status", c.Field == "failed":
			events["outcome"] = true
		}
	}
	if match := spacedComparisonPattern.FindStringSubmatch(f.Search); match != nil {
		reasons += fmt.Sprintf(" To compare an attribute, leave out the spaces: %.200s.", strings.Join(match[1:], ""))
	}
	if len(events) > 1 {
		reasons += " All conditions must hold for one turn of a conversation, so try them one at a time."
	}
	return reasons
}
