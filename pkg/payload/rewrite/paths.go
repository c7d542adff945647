/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"cmp"
	"encoding/binary"
	"net/url"
	"strconv"
	"strings"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/unescape"
)

// AnyField is the step of a path that selects every field of an object.
const AnyField = "{}"

// Paths is a set of dotted paths, such as metadata.user_id. A number selects an element of a list, and * any element.
// The zero value is empty.
type Paths struct {
	// path is set if one ends at this node of the tree.
	path     string
	children map[string]*Paths
}

// Add adds a path.
func (p *Paths) Add(path string) {
	for name := range strings.SplitSeq(path, ".") {
		if p.children == nil {
			p.children = map[string]*Paths{}
		}
		if p.children[name] == nil {
			p.children[name] = new(Paths)
		}
		p = p.children[name]
	}
	p.path = path
}

// Find returns the longest path that selects a field or one that contains it, or "". isInside tells the two apart.
func (p *Paths) Find(field string) (path string, isInside bool) {
	for name := range strings.SplitSeq(field, ".") {
		wildcard := AnyField
		if strings.Trim(name, "0123456789") == "" && p.children["*"] != nil {
			wildcard = "*"
		}
		if p, isInside = cmp.Or(p.children[name], p.children[wildcard]), true; p == nil {
			break
		}
		if p.path != "" {
			path, isInside = p.path, false
		}
	}
	return path, isInside
}

// PathRewriter replaces the values at paths.
type PathRewriter struct {
	// Paths are visited one after the other in each document. If several replace a value, the first one counts.
	Paths []*Paths
	// Replace returns the string that takes the place of a value, or its text to keep it.
	Replace func(path string, value Value) string
	// IsUnsafe judges a part of malformed JSON that has none of the replaced fields. It may be nil.
	IsUnsafe func(text string) bool
}

// Rewrite is like [Rewriter.Rewrite]. It reads JSON as far as it can, each frame of a stream, and forms.
func (p PathRewriter) Rewrite(source Source) (payload.Body, error) {
	r := &pathReader{pass: Rewriter{}.newPass(source), PathRewriter: p}
	body := source.Body
	switch header, _, hasTensors := splitTensors(body); {
	case hasFrames(body) && !body.IsProtobuf():
		body.Data = r.replaceInFrames(body.Data)
	case hasTensors:
		body.Data = r.applyToBody(body.Data, r.read(header))
	default:
		body.Data = r.applyToBody(body.Data, r.read(body.Data))
	}
	if body.JSONBytes > 0 {
		body.JSONBytes += int64(len(body.Data) - len(source.Body.Data))
	}
	return r.finish(body)
}

// pathReader is the state of one call of [PathRewriter.Rewrite].
type pathReader struct {
	*pass
	PathRewriter
	// keys are the positions of the keys whose whole values Replace has seen, in the current body or event.
	keys []edit
}

func (r *pathReader) read(data []byte) []edit {
	e := &editor{pass: r.pass, text: jsonview.View(data)}
	trimmed := e.text[skipSpace(e.text, 0):]
	unquoted := strings.TrimLeft(trimmed, "'")
	isJSON := jsonview.StartsWithContainer(unquoted) || strings.HasPrefix(unquoted, `"`)
	isInShellQuotes := unquoted != trimmed && isJSON && !bodyparse.IsBracketedText(unquoted)
	// A client can give JSON any content type.
	switch kind := bodyparse.Sniff(r.source.Body.ContentType, data); {
	case kind == bodyparse.Events:
		// Read each event alone, because a quote in one with plain text would hide the fields of the next.
		start := 0
		for line := range bodyparse.EventLines(e.text) {
			if line.Start == line.End {
				r.readDocuments(e, start, line.End, kind)
				start = line.End
			}
		}
		r.readDocuments(e, start, len(e.text), kind)
	case kind != bodyparse.Multipart && jsonview.StartsWithContainer(e.text):
		r.readDocuments(e, 0, len(e.text), kind)
	case kind == bodyparse.Text && (strings.HasPrefix(trimmed, `"`) || isInShellQuotes):
		r.checkUnread(e.text) // It may be JSON that is encoded twice, or that has kept the quotes of a shell.
	default:
		for _, paths := range r.Paths {
			r.readForm(e, paths, kind)
		}
	}
	return merge(e.edits) // Two paths can select one value.
}

func (r *pathReader) readDocuments(e *editor, start, end int, kind bodyparse.Kind) {
	tape, earlierEdits, isMalformed := r.newTape(), len(e.edits), false
	defer r.releaseTape(tape)
	r.keys = r.keys[:0]
	for document := range r.lenientDocuments(tape, e.text[:end], start) {
		for _, paths := range r.Paths {
			r.walk(e, document, paths)
		}
		rest := e.text[skipSpace(e.text[:end], document.End()):end]
		isFollowedByText := kind != bodyparse.Events && rest != "" && !jsonview.StartsWithContainer(rest)
		isMalformed = isMalformed || tape.IsMalformed() || isFollowedByText
	}
	if isMalformed && !bodyparse.IsBracketedText(e.text) {
		for _, seen := range merge(append(r.keys, e.edits[earlierEdits:]...)) {
			r.checkUnread(e.text[start:seen.start])
			start = seen.end
		}
		r.checkUnread(e.text[start:end])
	}
}

// checkUnread makes the pass fail if IsUnsafe refuses a text.
func (r *pathReader) checkUnread(text string) {
	defer r.giveBack(len(text))
	if r.borrow(len(text)) && r.IsUnsafe != nil && r.IsUnsafe(unescape.Decode(text).String()) {
		r.fail()
	}
}

func (r *pathReader) walk(e *editor, value jsonview.Value, at *Paths) {
	if at == nil || value.IsEmpty() || r.err != nil {
		return
	}
	if at.path != "" {
		found := Value{Text: value.Raw(), IsContainer: value.IsContainer(), IsTruncated: value.End() == len(e.text)}
		if value.IsString() {
			found = Value{Text: value.Str(), IsString: true, IsTruncated: value.IsOpen()}
		}
		if r.replaceAt(e, at.path, payload.Span{Start: value.Start(), End: value.End()}, found, quote) {
			return
		}
	}
	if at.children == nil {
		return
	}
	anyField := at.children[AnyField]
	for key, child := range value.Fields() {
		named := at.children[key.Str()]
		r.walk(e, child, cmp.Or(named, anyField))
		if named != nil && named.path != "" && endsValue(e.text[child.End():]) && r.borrow(int(unsafe.Sizeof(edit{}))) {
			r.keys = append(r.keys, edit{start: key.Start(), end: key.End()})
		}
	}
	for i, element := range value.Elements() {
		r.walk(e, element, at.children[strconv.Itoa(i)])
		r.walk(e, element, at.children[payload.Wildcard])
	}
}

// endsValue reports whether a text can follow a whole value. After an unescaped quote, it is the rest of that value.
func endsValue(text string) bool {
	text = strings.TrimLeft(text, " \t")
	return text == "" || strings.ContainsAny(text[:1], ",}]\r\n")
}

// formBrackets turns the name that a form gives to a nested field, such as user[email], into its path.
var formBrackets = strings.NewReplacer("[", ".", "]", "")

func (r *pathReader) readForm(e *editor, paths *Paths, kind bodyparse.Kind) {
	replace := func(name string, span payload.Span, value Value, encode func(string) string) {
		if path, isInside := paths.Find(formBrackets.Replace(name)); path != "" {
			value.IsContainer = isInside
			r.replaceAt(e, path, span, value, encode)
		}
	}
	if kind == bodyparse.Multipart {
		for part := range bodyparse.FormParts(e.text) {
			if !part.IsFile {
				value := Value{Text: part.Content.In(e.text), IsString: true, IsTruncated: part.Content.End == len(e.text)}
				replace(part.Name, part.Content, value, strings.Clone)
			}
		}
		return
	}
	for field := range bodyparse.URLEncodedFields(e.text) {
		value := Value{Text: bodyparse.UnescapeForm(field.Value.In(e.text)), IsString: true}
		replace(bodyparse.UnescapeForm(field.Name.In(e.text)), field.Value, value, url.QueryEscape)
	}
}

// replaceAt reports whether Replace has changed a value.
func (r *pathReader) replaceAt(e *editor, path string, at payload.Span, value Value, encode func(string) string) bool {
	replacement := r.Replace(path, value)
	return replacement != value.Text && e.replace(at.Start, at.End, encode(replacement))
}

// replaceInFrames reads JSON in length-prefixed messages, as Connect and gRPC send it.
func (r *pathReader) replaceInFrames(data []byte) (frames []byte) {
	const compressedFlag = 1

	for len(data) > 0 {
		if len(data) < grpcframe.PrefixBytes || grpcframe.Size(data) > int64(len(data)) || data[0]&compressedFlag != 0 {
			r.fail()
			return nil
		}
		message, rest := grpcframe.Cut(data)
		message = apply(message, r.read(message))
		frames = append(binary.BigEndian.AppendUint32(append(frames, data[0]), uint32(len(message))), message...)
		data = rest
	}
	return frames
}
