/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// excerptLeadBytes is the context that an excerpt shows before the difference, extended to the start of a word.
	excerptLeadBytes = 60
	// maxWholeOutputBytes is the size up to which an output is shown whole instead of as an excerpt.
	maxWholeOutputBytes = 100
)

// ExcerptDifference returns a one-line excerpt of each text that starts shortly before the first replaced number, or
// else before the first difference other than white space. An ellipsis marks each cut.
//
// For two responses, prefer the excerpts of [Comparer.Compare], which skip differences that do not count.
func ExcerptDifference(before, now string) (beforeExcerpt, nowExcerpt string) {
	before = collapseSpace(before)
	now = collapseSpace(now)
	beforeOffset, nowOffset, isReplaced := findReplacedNumber(before, now)
	if !isReplaced {
		beforeOffset = strutil.CommonPrefixLen(before, now)
		nowOffset = beforeOffset
	}
	if before == now {
		return table.Excerpt(before), table.Excerpt(now)
	}
	return excerptAt(before, beforeOffset), excerptAt(now, nowOffset)
}

// excerptAt returns an excerpt that begins shortly before an offset, with a whole word if possible.
func excerptAt(text string, offset int) string {
	start := strutil.WordStart(text, max(offset-excerptLeadBytes, 0))
	if start == 0 {
		return table.Excerpt(text)
	}
	return "…" + table.Excerpt(text[start:])
}

// change is a pair of values that differ.
type change struct {
	severity Severity
	// location is the path of the values, such as outputs[1].data[17]. It is empty for a whole response or text.
	location string
	// before and now are nodes of the compared trees, or absent.
	before, now any
}

// absent stands for the value that one of two responses lacks.
type absent struct{}

// visibleSpace shows a change that is only in the white space of a tool's argument.
var visibleSpace = strings.NewReplacer(" ", "·", "\t", `\t`, "\r", `\r`, "\n", `\n`)

// excerpts returns one line each for the old and the new value. Short outputs are shown whole.
func (c change) excerpts(beforeOutput, nowOutput string) (before, now string) {
	_, wasBinary := c.before.(binaryBody)
	_, isBinary := c.now.(binaryBody)
	if wasBinary || isBinary {
		return table.Excerpt(formatValue(c.before)), table.Excerpt(formatValue(c.now))
	}
	if max(len(beforeOutput), len(nowOutput)) <= maxWholeOutputBytes {
		before, now = table.Excerpt(beforeOutput), table.Excerpt(nowOutput)
		if before != now {
			return before, now
		}
	}
	beforeValue, nowValue := formatValue(c.before), formatValue(c.now)
	before, now = ExcerptDifference(beforeValue, nowValue)
	if before == now {
		before, now = ExcerptDifference(visibleSpace.Replace(beforeValue), visibleSpace.Replace(nowValue))
	}
	return c.locate(c.before, before), c.locate(c.now, now)
}

// locate prefixes an excerpt with its tool's name or its JSON path.
func (c change) locate(value any, excerpt string) string {
	if call, isCall := value.(toolCall); isCall && strings.HasPrefix(excerpt, "…") {
		return table.Excerpt(call.name) + "(" + excerpt
	}
	if c.location == "" {
		return excerpt
	}
	return table.Excerpt(c.location) + ": " + excerpt
}

func formatValue(value any) string {
	switch value := value.(type) {
	case absent:
		return "(none)"
	case string:
		return cmp.Or(value, "(empty)")
	case toolCall:
		return value.line
	case fmt.Stringer:
		return value.String()
	}
	if encoded, err := json.Marshal(value); err == nil {
		return string(encoded)
	}
	// Fall back to fmt for values that JSON cannot encode, such as NaN.
	return fmt.Sprint(value)
}
