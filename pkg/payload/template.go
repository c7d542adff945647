/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/jsonview"
)

// maxTemplateBytes limits the frame that a frameTemplate keeps.
const maxTemplateBytes = 1 << 10

// frameTemplate saves parsing most frames of a chat completion, which differ only in the text of their token. If all
// that a frame did to the merged form was to extend one text, then so does the same frame with another text.
type frameTemplate struct {
	// changes counts what the latest parsed frame did to the merged form.
	changes int
	// target is the text that it extended, and start and end are the position of its string, without the quotes.
	target     *node
	start, end int
	// frame is a copy of that frame, or empty if it is no template.
	frame []byte
}

// reset must be called before a parsed frame is merged.
func (t *frameTemplate) reset() {
	*t = frameTemplate{frame: t.frame[:0]}
}

func (t *frameTemplate) recordChange() {
	t.changes++
}

// recordAppend records that the string in a field has extended target.
func (t *frameTemplate) recordAppend(target *node, name string, value gjson.Result) {
	t.changes++
	switch name {
	case "content", "text", "reasoning", "reasoning_content", "arguments": // No decision depends on these.
		t.target = target
		t.start = value.Index + len(`"`)
		t.end = value.Index + len(value.Raw) - len(`"`)
	}
}

// learn makes the frame that has just been merged the template, if it is suitable.
func (t *frameTemplate) learn(frame string) {
	if t.changes == 1 && t.target != nil && len(frame) <= maxTemplateBytes {
		t.frame = append(t.frame, frame...)
	}
}

// match returns the text of a frame that equals the template otherwise. A text with escapes does not match.
func (t *frameTemplate) match(frame string) (text string, matches bool) {
	if len(t.frame) == 0 {
		return "", false
	}
	text, hasPrefix := strings.CutPrefix(frame, jsonview.View(t.frame[:t.start]))
	text, hasSuffix := strings.CutSuffix(text, jsonview.View(t.frame[t.end:]))
	needsEscape := func(r rune) bool { return r < ' ' || r == '"' || r == '\\' }
	return text, hasPrefix && hasSuffix && !strings.ContainsFunc(text, needsEscape) && utf8.ValidString(text)
}
