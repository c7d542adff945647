/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmtext

import (
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

// Digest returns a hash for comparing messages of the same role. It hashes the [NormalForm] of the parts, and ignores
// other things that clients change when they resend a message: how the text is split into parts, and the order and the
// IDs of the tool calls. In an assistant's message, only texts and tool calls are hashed.
func Digest(m llm.Message) [sha256.Size]byte {
	var text strings.Builder
	var calls []string
	for _, part := range m.Parts {
		switch {
		case part.Kind == llm.PartToolCall:
			calls = append(calls, NormalForm(m.Role, part))
		case part.Kind == llm.PartText, m.Role != llm.RoleAssistant:
			text.WriteString(NormalForm(m.Role, part))
		}
	}
	slices.Sort(calls)
	lines := append([]string{text.String()}, calls...)
	return sha256.Sum256([]byte(strings.Join(lines, "\n")))
}

// NormalForm returns a part's canonical form, which a client's reformatting does not change. It is for comparison only.
//
// A text loses its white space, and an assistant's text also its reasoning: "<think>Easy.</think> An eel." becomes
// "Aneel.". A tool call becomes name(arguments), with normalized key order, escapes and number notation. Numbers are
// not rounded, so 1.0 equals 1, but 1234567890123456789 differs from its neighbours.
func NormalForm(role string, part llm.Part) string {
	switch {
	case part.Kind == llm.PartToolCall:
		return part.ToolName + "(" + normalArguments(part.Text) + ")"
	case part.Kind == llm.PartText && role == llm.RoleAssistant:
		_, answer := llm.SplitThoughts(part.Text)
		return withoutSpace(answer)
	default:
		return withoutSpace(part.Text)
	}
}

func withoutSpace(text string) string {
	var kept strings.Builder
	kept.Grow(len(text))
	for word := range strings.FieldsSeq(text) {
		kept.WriteString(word)
	}
	return kept.String()
}

func normalArguments(arguments string) string {
	// Do not parse arguments with more values than this, because each decoded value takes up to 400 bytes.
	const maxValues = 20_000
	if strings.Count(arguments, ",")+strings.Count(arguments, "{")+strings.Count(arguments, "[") > maxValues {
		return withoutSpace(arguments)
	}
	var value any
	decoder := json.NewDecoder(strings.NewReader(arguments))
	decoder.UseNumber()
	if !json.Valid([]byte(arguments)) || decoder.Decode(&value) != nil {
		return withoutSpace(arguments)
	}
	normal, _ := json.Marshal(withNormalNumbers(value)) // It was JSON before.
	return string(normal)
}

// withNormalNumbers applies normalNumber to every number in decoded JSON, in place, and returns the value.
func withNormalNumbers(value any) any {
	switch value := value.(type) {
	case json.Number:
		return json.Number(normalNumber(string(value)))
	case []any:
		for i, element := range value {
			value[i] = withNormalNumbers(element)
		}
	case map[string]any:
		for name, field := range value {
			value[name] = withNormalNumbers(field)
		}
	}
	return value
}

// normalNumber writes a JSON number as its significant digits and an exponent: 1.50 and 0.15E1 both become 15e-1.
func normalNumber(number string) string {
	mantissa, exponentText, hasExponent := strings.Cut(strings.ToLower(number), "e")
	exponent, err := strconv.ParseInt(exponentText, 10, 32)
	if hasExponent && err != nil {
		return number
	}
	mantissa, isNegative := strings.CutPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return "0"
	}
	exponent += int64(len(digits) - len(significant) - len(fraction))
	if isNegative {
		significant = "-" + significant
	}
	return significant + "e" + strconv.FormatInt(exponent, 10)
}

// CutMedia replaces long base64 in a plain string with placeholders, as a [media.Cutter] does in JSON. Use it before
// comparing messages, because a later, larger request may contain the same message with its media removed.
func CutMedia(text string) string {
	if !mayContainRun(text) {
		return text
	}
	var cutter media.Cutter
	quoted, _ := json.Marshal(text) // A string cannot fail.
	quoted = cutter.Append(quoted[:0], quoted)
	if cutter.SavedBytes() > 0 {
		_ = json.Unmarshal(quoted, &text) // Valid JSON stays valid.
	}
	return text
}

// mayContainRun quickly checks whether text can contain base64 that is long enough to cut. It divides text into blocks
// of media.MinRunChars/2 bytes. Such base64 would fill at least one block, so it looks for a block without a
// space.
func mayContainRun(text string) bool {
	const blockBytes = media.MinRunChars / 2
	for ; len(text) >= blockBytes; text = text[blockBytes:] {
		if !strings.Contains(text[:blockBytes], " ") {
			return true
		}
	}
	return false
}
