/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction/internal/values"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
	"github.com/sidenote-dev/sidenote/pkg/payload/unescape"
)

const secretKind = "secret"

// secretNames are the field names that the kind "secret" also redacts, because many secrets have no recognizable
// format. "token" is not listed, as it would match an LLM's token limits and counts.
var secretNames = append(secretname.Suffixes(), secretKind)

// ruleMatcher judges values by the rules of all sources. It numbers a rule by its position in [Redactor.Rules].
type ruleMatcher struct {
	names  sensitiveNames
	finder *values.Finder
	// entries maps each kind and each pattern, as NAME=REGEXP, to what the sources say about it.
	entries map[string]*entry
}

// entry is a kind of value or a pattern.
type entry struct {
	rule int
	// keeps has the exceptions of each source that has the entry.
	keeps []keepSet
}

// keepSet has the exceptions of a source.
type keepSet struct {
	values  map[string]bool
	lengths map[int]bool
}

func newRuleMatcher(sources []Rules, rules []Rule, labels Labels) (*ruleMatcher, error) {
	numbers := map[Rule]int{}
	for i, rule := range rules {
		numbers[rule] = i
	}
	m := &ruleMatcher{entries: map[string]*entry{}}
	lists := map[RuleType][]string{}
	for _, source := range sources {
		keep := keepSet{values: map[string]bool{}, lengths: map[int]bool{}}
		for _, value := range source.Keep {
			keep.values[value], keep.lengths[len(value)] = true, true
		}
		for ruleType, list := range map[RuleType][]string{TypeValue: source.Values, TypePattern: source.Patterns} {
			for _, text := range list {
				// A pattern without a name may be spelled like a kind, and must still be parsed.
				if !slices.Contains(lists[ruleType], text) {
					lists[ruleType] = append(lists[ruleType], text)
					m.entries[text] = &entry{rule: numbers[newRule(ruleType, text)]}
				}
				m.entries[text].keeps = append(m.entries[text].keeps, keep)
			}
		}
	}

	for i, rule := range rules {
		if rule.Type == TypeField {
			m.names.add(rule.Name, i)
		}
	}
	if secret := m.entries[secretKind]; secret != nil {
		for _, name := range secretNames {
			m.names.add(name, secret.rule)
		}
	}

	var err error
	if m.finder, err = values.NewFinder(lists[TypeValue], lists[TypePattern]); err != nil {
		return nil, fmt.Errorf("%s %w", labels.Patterns, err)
	}
	m.finder.IsKept = func(text string, match values.Match) bool {
		return m.entries[match.Rule].isKept(text, match.Start, match.End) || isInPseudonym(text, match.Start, match.End)
	}
	return m, nil
}

// isKept reports whether every source of the entry has an exception for a range of a text.
func (e *entry) isKept(text string, start, end int) bool {
	return !slices.ContainsFunc(e.keeps, func(keep keepSet) bool { return !keep.covers(text, start, end) })
}

// covers reports whether a range of a text is a kept value, or is a part of one that stands there as a whole.
func (k keepSet) covers(text string, start, end int) bool {
	for length := range k.lengths {
		for first := max(0, end-length); first <= min(start, len(text)-length); first++ {
			isWhole := length == end-start || (!isInWord(text, first) && !isInWord(text, first+length))
			if isWhole && k.values[text[first:first+length]] {
				return true
			}
		}
	}
	return false
}

// isInWord reports whether an offset is between two letters or digits of ASCII.
func isInWord(text string, i int) bool {
	isAlphanumeric := func(c byte) bool { return c < 0x80 && !isSeparator(rune(c)) }
	return i > 0 && i < len(text) && isAlphanumeric(text[i-1]) && isAlphanumeric(text[i])
}

// withoutNames returns a matcher that judges values by their form alone.
func (m *ruleMatcher) withoutNames() *ruleMatcher {
	return &ruleMatcher{finder: m.finder, entries: m.entries}
}

// Label also finds a name that is joined to its parent's, as in card.number.
func (m *ruleMatcher) Label(parent, name string) *rewrite.Label {
	path := name
	if parent != "" && len(m.names.list) > 0 {
		path = parent + "." + name
	}
	rules := m.names.appendRules(nil, path, len(path)-len(name))
	if folded, isFolded := unescape.Fold(name); isFolded {
		name = folded.String()
		rules = m.names.appendRules(rules, name, 0)
	}
	hint := m.finder.Hint(name)
	if len(rules) == 0 && hint == "" {
		return nil
	}
	return &rewrite.Label{Rules: rules, Hint: hint, HintsAtNumbers: m.finder.HintsAtCard(hint)}
}

// Masks applies the exceptions of the kind "secret" to the names that it implies. A rule for a field has none.
func (m *ruleMatcher) Masks(label *rewrite.Label, value rewrite.Value) []int {
	secret := m.entries[secretKind]
	if secret == nil || !slices.Contains(label.Rules, secret.rule) || !secret.isKept(value.Text, 0, len(value.Text)) {
		return label.Rules
	}
	return slices.DeleteFunc(slices.Clone(label.Rules), func(rule int) bool { return rule == secret.rule })
}

func (m *ruleMatcher) FindLabelled(label *rewrite.Label, value rewrite.Value) []rewrite.Match {
	if !value.IsString {
		return m.convert(m.finder.FindInNumber(label.Hint, value.Text))
	}
	folded, _ := unescape.Fold(value.Text)
	matches := m.convert(m.finder.FindAfter(label.Hint, folded.String()))
	for i, match := range matches {
		matches[i].Start, matches[i].End = folded.Source(match.Start, match.End)
	}
	return matches
}

func (m *ruleMatcher) Find(text string) (matches []rewrite.Match, mayNeedLabel bool) {
	found, mayNeedLabel := m.finder.Find(text)
	return m.convert(found), mayNeedLabel
}

func (m *ruleMatcher) convert(found []values.Match) []rewrite.Match {
	if len(found) == 0 {
		return nil
	}
	matches := make([]rewrite.Match, len(found))
	for i, match := range found {
		rule := m.entries[match.Rule].rule
		matches[i] = rewrite.Match{Start: match.Start, End: match.End, Replacement: match.Placeholder, Rule: rule}
	}
	return matches
}

func (m *ruleMatcher) NextName(text string, from int) (start, end int) {
	return m.names.next(text, from)
}

func (m *ruleMatcher) MayMatch(text string) bool {
	found, _ := m.finder.Find(text)
	return len(found) > 0 || m.names.occurIn(text)
}
