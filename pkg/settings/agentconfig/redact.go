/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

// Redact lists what one source has the agent replace in bodies before they leave the pod. The zero value lists nothing.
//
// Spools store a digest of its JSON, so a new field must be omitted there while it is empty.
type Redact struct {
	// Fields are the names of fields, columns and tensors whose values are replaced.
	Fields []string `yaml:"fields,omitempty"`
	// Values are the kinds of values that are found in text, such as email.
	Values []string `yaml:"values,omitempty"`
	// Patterns are regular expressions whose matches are replaced, each as NAME=REGEXP.
	Patterns []string `yaml:"patterns,omitempty"`
	// Keep lists exact values that this source's Values and Patterns leave alone.
	Keep []string `json:",omitempty" yaml:"keep,omitempty"`
	// Pseudonyms are the names of the attributes that keyed pseudonyms replace. See RedactSources.Pseudonymized.
	Pseudonyms []string `json:",omitempty" yaml:"pseudonyms,omitempty"`
}

// IsZero reports whether there is no rule. Exceptions alone are none.
func (r Redact) IsZero() bool {
	return len(r.Fields)+len(r.Values)+len(r.Patterns)+len(r.Pseudonyms) == 0
}

// Names returns the fields, the values and the names of the patterns, whose expressions can be long or secret.
func (r Redact) Names() []string {
	names := slices.Concat(r.Fields, r.Values)
	for _, pattern := range r.Patterns {
		name, _, _ := strings.Cut(pattern, "=")
		names = append(names, name)
	}
	return names
}

// Validate returns an error that names the invalid rule, or nil.
func (r Redact) Validate() error {
	if len(r.Keep) > 0 && len(r.Values)+len(r.Patterns) == 0 {
		return fixable.Errorf("redact.keep: has no effect, because it applies only to the values and patterns beside it").
			WithRemedy("add it to the logger that has those rules")
	}
	if r.IsZero() {
		return nil
	}
	if (RedactSources{r}).exceedsSizeLimit() {
		return errSizeLimit
	}
	return errors.Join(validatePseudonyms(r.Pseudonyms), RedactSources{r}.validate())
}

// RedactSources are the rules of several sources, such as a team's binding and the cluster's. They stay apart, so that
// one source's exceptions never weaken another's rules.
type RedactSources []Redact

// IsZero reports whether no source has a rule.
func (rs RedactSources) IsZero() bool {
	return all(rs, Redact.IsZero)
}

// compact merges the sources, unless exceptions keep them apart.
func (rs RedactSources) compact() RedactSources {
	if len(rs) <= 1 || rs.HasExceptions() {
		return rs
	}
	return RedactSources{rs.Merged()}
}

// Compile returns the Redactor for the rules, or an error that names the invalid one.
func (rs RedactSources) Compile() (*redaction.Redactor, error) {
	return redaction.New(redactLabels, rs.rules()...)
}

// validate returns the error of Compile.
func (rs RedactSources) validate() error {
	return redaction.Validate(redactLabels, rs.rules()...)
}

var redactLabels = redaction.Labels{
	Fields: "redact.fields", Values: "redact.values", Patterns: "redact.patterns", Keep: "redact.keep",
}

func (rs RedactSources) rules() (sources []redaction.Rules) {
	for _, source := range rs {
		sources = append(sources, redaction.Rules{
			Fields: source.Fields, Values: source.Values, Patterns: source.Patterns, Keep: source.Keep,
		})
	}
	return sources
}

// maxRedactBytes limits the YAML of a service's rules. Exceptions make the settings repeat the rules, and a sidecar
// rejects settings above 1 MiB, which would leave it with its earlier rules.
const maxRedactBytes = 256 << 10

var errSizeLimit = fixable.Errorf("the lists in redact are too long, so sidecars send no bodies: those of a model's "+
	"logger, its other bindings and the ConfigMap config-logger may have %d KiB in all", maxRedactBytes>>10).
	WithRemedy("shorten fields, patterns or keep")

// ErrPatternLimit is the error of [RedactSources.CheckLimits] for patterns that would take too much memory.
var ErrPatternLimit = fixable.Errorf("the patterns in redact are too large, so sidecars send no bodies: with repeats "+
	"such as {100} expanded, those of a model's logger, its other bindings and the ConfigMap config-logger may have %d "+
	"characters and operators in all", redaction.MaxPatternSize).
	WithRemedy("write + instead of a long repeat, or shorten a list")

// CheckLimits returns an error if the rules together are too large for a sidecar. It compiles none of them.
func (rs RedactSources) CheckLimits() error {
	switch rs = rs.compact(); {
	case len(rs) == 0:
	case rs.exceedsSizeLimit():
		return errSizeLimit
	case rs.exceedsPatternLimit():
		return ErrPatternLimit
	}
	return nil
}

// CountsTowards reports whether rs has rules of the kind that an error of CheckLimits is about.
func (rs RedactSources) CountsTowards(limit error) bool {
	if errors.Is(limit, ErrPatternLimit) {
		return slices.ContainsFunc(rs, func(r Redact) bool { return len(r.Patterns) > 0 })
	}
	return limit != nil && len(rs) > 0
}

func (rs RedactSources) exceedsSizeLimit() bool {
	rulesYAML, _ := yaml.Marshal(rs) // Cannot fail: all fields have plain data types.
	return len(rulesYAML) > maxRedactBytes
}

func (rs RedactSources) exceedsPatternLimit() bool {
	// Sources that stay apart are compiled apart, so a pattern that several of them have counts for each.
	size := 0
	for _, source := range rs {
		if size += redaction.PatternSize(source.Patterns); size > redaction.MaxPatternSize {
			return true
		}
	}
	return false
}

// matchAll stands for rules that a sidecar cannot be given, together with PayloadNone. It hides the attributes, such as
// the path, in which those rules might have found a value. The pseudonyms stay, because they also apply to headers.
func (rs RedactSources) matchAll() RedactSources {
	return RedactSources{{Patterns: []string{`PATTERNS_TOO_LARGE=(?s).+`}, Pseudonyms: rs.Pseudonyms()}}
}

// HasExceptions reports whether any source has Keep.
func (rs RedactSources) HasExceptions() bool {
	return slices.ContainsFunc(rs, func(r Redact) bool { return len(r.Keep) > 0 })
}

// Merged returns the rules of the first source, followed by those that only later ones have. It has no exceptions.
func (rs RedactSources) Merged() (merged Redact) {
	if len(rs) == 0 {
		return merged
	}
	merged = rs[0] // Even its repetitions stay, because they are a part of the digest.
	merged.Keep = nil
	for _, source := range rs[1:] {
		merged.Fields = union(merged.Fields, source.Fields)
		merged.Values = union(merged.Values, source.Values)
		merged.Patterns = union(merged.Patterns, source.Patterns)
		merged.Pseudonyms = union(merged.Pseudonyms, source.Pseudonyms)
	}
	return merged
}

// covers reports whether rs replaces every value that other replaces.
func (rs RedactSources) covers(other Redact) bool {
	keepsMore := func(source Redact) bool { return !containsAll(other.Keep, source.Keep) }
	strict := slices.DeleteFunc(slices.Clone(rs), keepsMore).Merged()
	return containsAll(rs.Merged().Fields, other.Fields) && containsAll(strict.Values, other.Values) &&
		containsAll(strict.Patterns, other.Patterns) && rs.coversPseudonyms(other)
}

func (rs RedactSources) coversPseudonyms(other Redact) bool {
	return len(other.Pseudonyms) == 0 || containsAll(rs.Pseudonyms(), other.Pseudonyms)
}

// validateRedact checks the rules of all sources.
func (s Settings) validateRedact() error {
	if !s.Redact.HasExceptions() {
		return s.Redact.Merged().Validate()
	}
	if err := s.Redact.CheckLimits(); err != nil {
		return err
	}
	return s.Redact.validate()
}

// union returns first, followed by the rules that only second has. It does not modify first.
func union(first, second []string) []string {
	result, known := slices.Clone(first), toSet(first)
	for _, rule := range second {
		if !known[rule] {
			result, known[rule] = append(result, rule), true
		}
	}
	return result
}

func containsAll(rules, wanted []string) bool {
	known := toSet(rules)
	return all(wanted, func(rule string) bool { return known[rule] })
}

func toSet(rules []string) map[string]bool {
	set := make(map[string]bool, len(rules))
	for _, rule := range rules {
		set[rule] = true
	}
	return set
}
