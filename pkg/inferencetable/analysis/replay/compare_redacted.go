/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// skipRedacted reports whether the recorded value a was redacted, and may originally have equalled b. Such a pair
// counts as neither the same nor changed.
func (c *comparison) skipRedacted(a, b any) bool {
	if !c.isRedactedRow {
		return false
	}
	isUnknown := mayHaveBeen(a, b)
	text, _ := a.(string)
	c.hasRedactedValue = c.hasRedactedValue || isUnknown || table.HasPlaceholder(text)
	return isUnknown
}

func mayHaveBeen(recorded, replayed any) bool {
	switch recorded := recorded.(type) {
	case nil:
		// Redaction replaces token IDs and log probabilities with null.
		return replayed != nil
	case map[string]any:
		// Redaction also changes a tensor's datatype to BYTES.
		return recorded["datatype"] == "BYTES" && firstScalar(recorded["data"]) == any(table.RedactedValue)
	case string:
		switch replayed := replayed.(type) {
		case string:
			return fillsPlaceholders(recorded, replayed)
		case json.Number:
			return fillsPlaceholders(recorded, replayed.String())
		}
		return recorded == table.RedactedValue
	default:
		return false
	}
}

func firstScalar(value any) any {
	if list, _ := value.([]any); len(list) > 0 {
		return firstScalar(list[0])
	}
	return value
}

// fillsPlaceholders reports whether a redacted text has placeholders, and equals another text apart from them.
func fillsPlaceholders(redacted, text string) bool {
	parts := table.SplitAtPlaceholders(redacted)
	if len(parts) < 2 {
		return false
	}
	rest, hasFirst := strings.CutPrefix(withoutFraming(text), withoutFraming(parts[0]))
	rest, hasLast := strings.CutSuffix(rest, withoutFraming(parts[len(parts)-1]))
	for _, part := range parts[1 : len(parts)-1] {
		var isFound bool
		if _, rest, isFound = strings.Cut(rest, withoutFraming(part)); !isFound {
			return false
		}
	}
	return hasFirst && hasLast
}

// withoutFraming drops white space, and the quotes that a number in JSON gets when it is redacted.
func withoutFraming(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '"' || unicode.IsSpace(r) {
			return -1
		}
		return r
	}, text)
}

// asIntactLabels is like asRankedLabels, but returns false if a label was redacted. Such a list cannot be matched by
// label, so it is compared by position.
func (c *comparison) asIntactLabels(value any) (keyedList, bool) {
	list, isRanked := asRankedLabels(value)
	return list, isRanked && !(c.isRedactedRow && slices.ContainsFunc(list.names, table.HasPlaceholder))
}
