/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package rewrite replaces values in a body of any format, and keeps its shape. Its main type is [Rewriter]. It knows
// where a format has its names and texts, and the caller decides which of them are sensitive.
//
// Package bodyparse decides how a body is read. Everything is pure, and takes time and memory in proportion to the body.
package rewrite

import (
	"errors"
	"iter"
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// maxNesting limits the levels of embedded documents, such as JSON in a string. Deeper levels are plain text.
	maxNesting = 3
	// A body may take memoryFactor times its size plus memoryBaseBytes for its edits.
	memoryFactor, memoryBaseBytes = 4, 4 << 20
)

// ErrUnsafe means that a body may contain a sensitive value, but cannot be parsed well enough to replace it.
var ErrUnsafe = errors.New("the body cannot be rewritten safely")

// ErrMemory means that Source.Reserve has refused the memory for rewriting a body.
var ErrMemory = errors.New("no memory to rewrite the body")

// Rules decide what is replaced.
type Rules interface {
	// HasName reports whether a sensitive name occurs in a text. It is asked about the names of fields and columns.
	HasName(text string) bool
	// Find yields each sensitive range of an unescaped text, with its replacement. Ranges may overlap. The replacement
	// is [payload.Mask] only if the range follows a sensitive name, as in "password: x".
	Find(text string) iter.Seq2[payload.Span, string]
}

// Rewriter replaces sensitive values. It is safe for concurrent use if its Rules are.
type Rewriter struct {
	Rules Rules
}

// Source is the input of [Rewriter.Rewrite]: a body, and the context needed to parse it.
type Source struct {
	Decoder   payload.Decoder
	Body      payload.Body
	IsRequest bool
	// FeatureNames is a comma-separated list that names the columns of a request by their position.
	FeatureNames string
	// Reserve, if set, is asked for the memory that rewriting needs besides the body. bytes is a total, not an increment.
	Reserve func(bytes int) bool
}

// Rewrite returns a body without these, and otherwise with the same bytes:
//
//   - The values of a field, column or tensor with a sensitive name. Each scalar becomes [payload.Mask], or NaN in a
//     binary tensor that keeps other numbers. What a protocol needs for itself stays: see [payload.Decoder.Structure].
//   - What the rules find in a text, also across the parts of a message and the frames of a stream. JSON, escapes and
//     base64 in the text are decoded first.
//   - Other forms of a response's text, if that lost a value: see [payload.OutputRepeats].
//   - Token IDs, token strings and log probabilities, which spell a text in a form that no rule can read.
//
// Images, audio and other files within a body stay. The errors are [ErrUnsafe] and [ErrMemory]. The result may alias
// the source.
func (r Rewriter) Rewrite(source Source) (payload.Body, error) {
	p := r.newPass(source)
	body := source.Body
	kind, text := bodyparse.Classify(body.ContentType, body.Data)
	isGRPC := source.Decoder.IsGRPCInfer() && !body.IsProse()
	switch header, binary, hasTensors := splitTensors(body); {
	case isGRPC:
		body.Data = p.rewriteGRPC(body.Data)
	case hasTensors:
		header, binary = p.rewriteBinaryTensors(header, binary)
		header = apply(header, p.findInBody(bodyparse.JSON, jsonview.View(header)))
		body.Data = append(header[:len(header):len(header)], binary...)
		if body.JSONBytes > 0 {
			body.JSONBytes = int64(len(header))
		}
	case kind == bodyparse.Multipart:
		body.Data = apply(body.Data, p.findInMultipart(text))
	case kind != bodyparse.Binary:
		body.Data = apply(jsonview.Bytes(text), p.findInBody(kind, text))
	case !isMedia(body.ContentType, text):
		p.fail()
	}
	if p.err != nil {
		return payload.Body{}, p.err
	}
	return body, nil
}

// RewriteText is Rewrite for a text outside a body, such as a path.
func (r Rewriter) RewriteText(text string) (string, error) {
	p := r.newPass(Source{Decoder: payload.ForPath(""), Body: payload.Body{Data: []byte(text)}})
	return p.rewriteText(text, maxNesting), p.err
}

// isMedia reports whether a binary body is an image, audio or video. Any other binary format may have named values.
func isMedia(declaredType, data string) bool {
	var detectedType string
	if bodyparse.LooksBinary(jsonview.Bytes(data)) { // Otherwise, a table that begins with BMI passes for a bitmap.
		detectedType = http.DetectContentType(jsonview.Bytes(data))
	}
	for _, contentType := range [...]string{bodyparse.MediaType(declaredType), detectedType} {
		if kind, _, _ := strings.Cut(contentType, "/"); kind == "image" || kind == "audio" || kind == "video" {
			return true
		}
	}
	return false
}

// pass is the state of one call of Rewrite.
type pass struct {
	rules  Rules
	source Source
	// features marks which of the columns in Source.FeatureNames are sensitive.
	features columns
	// hasName caches the results of isSensitive, because each record of a batch repeats the same names.
	hasName map[[2]string]bool
	// sparesNames disables redaction by field name, for example within a tool's description.
	sparesNames bool

	// spentBytes is the memory of the edits, of which Source.Reserve has granted reservedBytes.
	spentBytes, reservedBytes int
	err                       error
}

func (r Rewriter) newPass(source Source) *pass {
	p := &pass{rules: r.Rules, source: source}
	if source.IsRequest && !p.isConversation() {
		p.features = p.findColumns(strings.Split(source.FeatureNames, ","))
	}
	return p
}

func (p *pass) isConversation() bool {
	family := p.source.Decoder.Family()
	return family == payload.FamilyLLM || family == payload.FamilyAIAgent
}

func (p *pass) fail() {
	p.err = ErrUnsafe
}

// spend takes memory from the budget, and reports whether the pass may go on.
func (p *pass) spend(bytes int) bool {
	bodyBytes := len(p.source.Body.Data)
	switch p.spentBytes += bytes; {
	case p.spentBytes > memoryFactor*bodyBytes+memoryBaseBytes:
		p.fail()
	case p.spentBytes > p.reservedBytes && p.source.Reserve != nil && p.err == nil:
		p.reservedBytes = 2 * p.spentBytes
		if !p.source.Reserve(bodyBytes + p.reservedBytes) { // The result is a copy of the body.
			p.err = ErrMemory
		}
	}
	return p.err == nil
}

// isSensitive reports whether a field's name is sensitive, alone or joined to its parent's name, as in card.number.
func (p *pass) isSensitive(parent, name string) bool {
	const maxRemembered = 4096

	parent = clipName(parent)
	key := [2]string{parent, name}
	isSensitive, isKnown := p.hasName[key]
	if isKnown {
		return isSensitive
	}
	spansBoth := parent != "" && p.rules.HasName(parent+"."+name) && !p.rules.HasName(parent)
	isSensitive = spansBoth || p.rules.HasName(name)
	if p.hasName == nil || len(p.hasName) == maxRemembered {
		p.hasName = map[[2]string]bool{}
	}
	p.hasName[key] = isSensitive
	return isSensitive
}

// clipName returns at most the last 128 bytes of a field name. An object's name is scanned again for each of its
// fields, so names of unlimited length would take quadratic time.
func clipName(name string) string {
	const maxNameBytes = 128
	return name[max(0, len(name)-maxNameBytes):]
}

// findInBody returns the edits for a body that is text.
func (p *pass) findInBody(kind bodyparse.Kind, text string) []edit {
	switch {
	case bodyparse.IsJSON(text):
		return p.newBodyWalker(text, false).walkDocuments()
	case kind == bodyparse.Events:
		return p.newBodyWalker(text, true).walkEvents()
	case kind == bodyparse.JSON && !bodyparse.IsBracketedText(text):
		p.refuseIfSensitive(text)
		return nil
	}
	return p.findInFile(kind, text)
}

// findInFile returns the edits for a whole body or file that is not JSON.
func (p *pass) findInFile(kind bodyparse.Kind, text string) (edits []edit) {
	if kind == bodyparse.URLEncoded {
		edits = p.findInURLEncoded(text, maxNesting)
	} else if inTable, isTable := p.findInCSV(text, kind == bodyparse.CSV, maxNesting); isTable {
		edits = inTable
	} else {
		return merge(append(p.findInText(text, maxNesting), p.findBelowTitle(text, maxNesting)...))
	}
	// If a client does not escape its fields, a separator can cut through a character reference or a data URL.
	mayCutValue := strings.Contains(text, ";base64,") || (strings.Contains(text, "&") && strings.Contains(text, ";"))
	if mayCutValue && p.hasValue(applyToText(text, edits)) {
		p.fail()
	}
	return edits
}

// refuseIfSensitive makes Rewrite fail if raw may contain a sensitive name or value. raw is JSON that cannot be
// redacted, because it is malformed or too deeply nested.
func (p *pass) refuseIfSensitive(raw string) {
	mayHaveEscapedName := strings.Contains(raw, `\u`)
	hasValue := p.features != nil || len(p.findInPlainText(raw, 1)) > 0
	if hasValue || mayHaveEscapedName || p.rules.HasName(raw) || mayHaveTokens(raw) {
		p.fail()
	}
}

// columns says which positions in a row are sensitive. It is nil if none is.
type columns []bool

func (p *pass) findColumns(names []string) columns {
	var found columns
	for i, name := range names {
		if !p.rules.HasName(name) {
			continue
		}
		if found == nil {
			found = make(columns, len(names))
		}
		found[i] = true
	}
	return found
}

// findHeader returns the sensitive columns of a row that may be a header. It ignores cells that look like sentences.
func (p *pass) findHeader(cells []string) columns {
	const maxSpaces = 2

	for i, cell := range cells {
		if strings.Count(strings.TrimSpace(cell), " ") > maxSpaces || strings.ContainsAny(cell, ":=") {
			cells[i] = ""
		}
	}
	return p.findColumns(cells)
}

// union returns the columns that are in c or in other, which it may overwrite. If the widths differ, that is all columns.
func (c columns) union(other columns) columns {
	switch {
	case other == nil:
		return c
	case c != nil && len(c) != len(other):
		return columns{true}
	}
	for i, isSensitive := range c {
		other[i] = other[i] || isSensitive
	}
	return other
}

// covers reports whether the element at index is in a sensitive column, in a flat list of rows. If length is not a
// multiple of the column count, the columns cannot be located, and every element counts as sensitive.
func (c columns) covers(index, length int) bool {
	return c != nil && (length%len(c) != 0 || c[index%len(c)])
}
