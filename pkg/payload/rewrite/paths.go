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

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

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

// Replace returns a body in which each scalar at one of the paths has become the string that replace returns, unless
// that is its text. It reads JSON as far as it can, each frame of a stream, and forms. The results are as for
// [Rewriter.Rewrite].
func (p *Paths) Replace(source Source, replace func(path string, value Value) string) (payload.Body, error) {
	r := pathReader{pass: Rewriter{}.newPass(source), paths: p, replace: replace}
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

// pathReader is the state of one call of [Paths.Replace].
type pathReader struct {
	*pass
	paths   *Paths
	replace func(path string, value Value) string
}

func (r pathReader) read(data []byte) []edit {
	e := &editor{pass: r.pass, text: jsonview.View(data)}
	// A client can give JSON any content type.
	switch kind := bodyparse.Sniff(r.source.Body.ContentType, data); {
	case kind == bodyparse.Events:
		// Read each event alone, because a quote in one with plain text would hide the fields of the next.
		start := 0
		for line := range bodyparse.EventLines(e.text) {
			if line.Start == line.End {
				r.readDocuments(e, start, line.End)
				start = line.End
			}
		}
		r.readDocuments(e, start, len(e.text))
	case kind != bodyparse.Multipart && jsonview.StartsWithContainer(e.text):
		r.readDocuments(e, 0, len(e.text))
	case kind == bodyparse.Multipart:
		for part := range bodyparse.FormParts(e.text) {
			if !part.IsFile {
				value := Value{Text: part.Content.In(e.text), IsString: true, IsTruncated: part.Content.End == len(data)}
				r.replaceAt(e, r.paths.children[part.Name], part.Content, value, strings.Clone)
			}
		}
	default:
		for field := range bodyparse.URLEncodedFields(e.text) {
			value := Value{Text: bodyparse.UnescapeForm(field.Value.In(e.text)), IsString: true}
			r.replaceAt(e, r.paths.children[bodyparse.UnescapeForm(field.Name.In(e.text))], field.Value, value, url.QueryEscape)
		}
	}
	return e.edits
}

func (r pathReader) readDocuments(e *editor, start, end int) {
	tape := r.newTape()
	defer r.releaseTape(tape)
	for document := range r.lenientDocuments(tape, e.text[:end], start) {
		r.walk(e, document, r.paths)
	}
}

func (r pathReader) walk(e *editor, value jsonview.Value, at *Paths) {
	switch {
	case at == nil, value.IsEmpty():
	case value.IsContainer() && at.children == nil:
	case value.IsContainer():
		for key, child := range value.Fields() {
			r.walk(e, child, at.children[key.Str()])
		}
		for i, element := range value.Elements() {
			r.walk(e, element, cmp.Or(at.children[strconv.Itoa(i)], at.children["*"]))
		}
	default:
		scalar := Value{Text: value.Raw(), IsString: value.IsString(), IsTruncated: value.End() == len(e.text)}
		if scalar.IsString {
			scalar.Text, scalar.IsTruncated = value.Str(), value.IsOpen()
		}
		r.replaceAt(e, at, payload.Span{Start: value.Start(), End: value.End()}, scalar, quote)
	}
}

func (r pathReader) replaceAt(e *editor, at *Paths, span payload.Span, value Value, encode func(string) string) {
	if at == nil || at.path == "" || r.err != nil {
		return
	}
	if replacement := r.replace(at.path, value); replacement != value.Text {
		e.replace(span.Start, span.End, encode(replacement))
	}
}

// replaceInFrames reads JSON in length-prefixed messages, as Connect and gRPC send it.
func (r pathReader) replaceInFrames(data []byte) (frames []byte) {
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
