/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"fmt"
	"slices"
)

// Severity is the kind of a change. Higher values need more attention. JSON encodes it by name.
type Severity int

// The severities in ascending order.
const (
	SeverityNone Severity = iota
	// SeverityBinary means that the bytes changed in a format that is not decoded, such as audio.
	SeverityBinary
	// SeverityWording means that the words of a text changed, but no number in it was replaced.
	SeverityWording
	// SeverityNumber means that a number changed, in a field or within a text.
	SeverityNumber
	// SeverityLabel means that a label, rank, boolean or type changed, or that a value was added or removed.
	SeverityLabel
	// SeverityToolCall means that a tool call was added or removed, or that its tool or arguments changed.
	SeverityToolCall
	// SeverityEmpty means that an LLM now answers with neither text nor a tool call.
	SeverityEmpty
)

var severityNames = []string{"none", "binary", "wording", "number", "label", "tool call", "empty answer"}

// String returns a phrase for a report, such as "tool call".
func (s Severity) String() string {
	if s < 0 || int(s) >= len(severityNames) {
		return fmt.Sprintf("Severity(%d)", int(s))
	}
	return severityNames[s]
}

// MarshalText implements encoding.TextMarshaler.
func (s Severity) MarshalText() ([]byte, error) {
	return []byte(s.String()), nil
}

// UnmarshalText implements encoding.TextUnmarshaler. An unknown name, as from a later version, is SeverityNone.
func (s *Severity) UnmarshalText(name []byte) error {
	*s = Severity(max(slices.Index(severityNames, string(name)), 0))
	return nil
}

// Rank is the sort key of a result. It contains no payload.
type Rank struct {
	// Outcome is one of [Outcomes].
	Outcome string
	// Severity and Share are copied from the result's [Difference].
	Severity Severity
	Share    float64
}

// CompareRanks orders results for [slices.SortStableFunc], the worst first: like [Outcomes], then by severity, and then
// by how much of the response changed.
func CompareRanks(a, b Rank) int {
	return cmp.Or(
		cmp.Compare(slices.Index(Outcomes, a.Outcome), slices.Index(Outcomes, b.Outcome)),
		cmp.Compare(b.Severity, a.Severity),
		cmp.Compare(b.Share, a.Share),
	)
}

// exceeds reports whether d has a higher Severity or a higher Share than other. Two differences can exceed each other:
// changing "20 minutes" to "25 minutes" is more severe, but replacing the answer with a refusal changes a larger share.
func (d Difference) exceeds(other Difference) bool {
	return d.Severity > other.Severity || d.Share > other.Share
}
