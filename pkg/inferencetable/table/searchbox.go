/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// fieldSyntax matches a field in a search. An attribute with an unusual name, such as 2fa, needs its prefix.
const fieldSyntax = `score\.(?:[\w.-]+|\*)|metadata\.[^\s!=<>:"]+|[a-z][a-z0-9_.]*|` + WithoutParameter

var fieldPattern = regexp.MustCompile(`^(?:` + fieldSyntax + `)$`)

// conditionPattern matches a name, an operator with the spaces around it, and a value that may be in quotes.
var conditionPattern = regexp.MustCompile(
	`^(` + fieldSyntax + `)(!?:|\s*(?:!=|<=|>=|=|<|>)\s*)` +
		`(?:("(?:[^"\\]|\\.)*")|["“„]([^"”“]*)["”“]|([^\s\pZ]*))`)

// ExpandSearch moves conditions such as status=500 out of the search parameter into URL parameters of their own. It
// also normalizes attribute names, so that team=a and metadata.team=b are values of one field.
func ExpandSearch(values url.Values) url.Values {
	expanded := make(url.Values)
	add := func(name, value string) {
		isField := isFieldParameter(name) && name != TimeColumn.Name && !IsComparisonParameter(name)
		if field := ParseField(name); isField && field.IsMetadata() {
			name = MetadataField(field.MetadataKey)
		}
		expanded.Add(name, value)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		for _, value := range values[name] {
			if name != SearchParameter {
				add(name, value)
				continue
			}
			conditions, words := SplitSearch(value)
			for _, condition := range conditions {
				add(condition.Parameter())
			}
			if words != "" || len(conditions) == 0 {
				add(name, words)
			}
		}
	}
	return expanded
}

// quoteConditions quotes the search words if [ParseFilter] would otherwise read one as a condition or an operator.
func quoteConditions(words string) string {
	if conditions, _ := SplitSearch(words); len(conditions) == 0 && checkWords(words) == nil {
		return words
	}
	return `"` + strings.Join(search.Split(words), `" "`) + `"`
}

// SplitSearch separates what a user typed into a search box into conditions, such as status!=200 or stage="failed
// before", and the rest, which is a [Filter.Search]. Nothing inside a quoted phrase is a condition.
func SplitSearch(text string) (conditions []Comparison, words string) {
	var terms []string
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		if condition, rest, isFound := cutCondition(text); isFound {
			conditions = append(conditions, condition)
			text = rest
			continue
		}
		term, rest := search.CutTerm(text)
		terms = append(terms, term)
		text = rest
	}
	return conditions, strings.Join(terms, " ")
}

// JoinSearch is the inverse of [SplitSearch].
func JoinSearch(conditions []Comparison, words string) string {
	var parts []string
	for _, condition := range conditions {
		needsQuotes := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) || strings.ContainsRune(`"“„<=>`, r) }
		if condition.Value == "" || strings.ContainsFunc(condition.Value, needsQuotes) {
			condition.Value = strconv.Quote(condition.Value)
		}
		if field := ParseField(condition.Field); field.IsMetadata() && !fieldPattern.MatchString(condition.Field) {
			condition.Field = MetadataPrefix + field.MetadataKey
		}
		parts = append(parts, condition.String())
	}
	// Put the words last, because an unclosed quote in them would swallow the conditions.
	return strings.TrimSpace(strings.Join(append(parts, words), " "))
}

// cutCondition parses a condition such as status=500 at the start of text. It is stricter with names that are not
// columns, because code and base64 can look like conditions.
func cutCondition(text string) (condition Comparison, rest string, isFound bool) {
	match := conditionPattern.FindStringSubmatch(text)
	if match == nil {
		return Comparison{}, "", false
	}
	name, operator, quoted, bare := match[1], match[2], match[3], match[5]
	condition = Comparison{Field: name, Operator: Operator(strings.TrimSpace(operator)), Value: match[4] + bare}
	if quoted != "" {
		var err error
		if condition.Value, err = strconv.Unquote(quoted); err != nil {
			condition.Value = quoted[1 : len(quoted)-1]
		}
	}

	isBlank := strings.TrimSpace(condition.Value) == ""
	switch {
	case condition.Operator.SearchesText():
		isFound = condition.searchesText()
	case name == SearchParameter, isBlank && condition.Operator == Equal:
	case !condition.ParsedField().IsMetadata():
		isFound = true
	case isBlank || operator != string(condition.Operator) || strings.IndexAny(bare, "<=>") == 0:
	case condition.Operator == Equal || condition.Operator == NotEqual:
		isFound = true
	default:
		// Take NAME>1x as a condition too, so that validation reports it. NAME<-x and NAME>x are code.
		_, isNumber := ParseNumber(bare)
		isFound = isNumber || strings.IndexAny(bare, "0123456789") == 0
	}
	return condition, text[len(match[0]):], isFound
}
