/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// Pseudonymizer replaces attributes, and their fields in bodies, by pseudonyms. Without a key it masks them. It is safe
// for concurrent use.
type Pseudonymizer struct {
	key        *pseudonym.Key
	attributes []string
	// fields has an entry for each of paths.
	fields map[string]idField
	paths  rewrite.Paths
}

// idField is a field of a body that holds the value of an attribute.
type idField struct {
	attribute string
	// namesUser is true for a field from which subscribers derive the user. If that user stays, wrapsSession is true
	// instead, because a coding agent writes its session into the same field.
	namesUser, wrapsSession bool
}

// NewPseudonymizer returns a Pseudonymizer for attributes. fieldOf returns the path of an attribute's own field, or "".
// key may be nil.
func NewPseudonymizer(key *pseudonym.Key, attributes []string, fieldOf func(attribute string) string) *Pseudonymizer {
	p := &Pseudonymizer{key: key, attributes: attributes, fields: map[string]idField{}}
	if slices.Contains(attributes, cloudevent.UserID) {
		p.add(idField{attribute: cloudevent.UserID, namesUser: true}, payload.UserPaths()...)
	}
	for _, name := range attributes {
		if path := fieldOf(name); path != "" {
			p.add(idField{attribute: name, namesUser: slices.Contains(payload.UserPaths(), path)}, path)
		}
	}
	if slices.Contains(attributes, cloudevent.SessionID) {
		p.add(idField{attribute: cloudevent.SessionID}, payload.SessionPaths()...)
		p.add(idField{attribute: cloudevent.SessionID, wrapsSession: true}, payload.UserPaths()...)
	}
	return p
}

func (p *Pseudonymizer) add(field idField, paths ...string) {
	for _, path := range paths {
		// A frame of the Responses API repeats the request's fields under "response".
		for _, path := range []string{path, "response." + path} {
			if _, isTaken := p.fields[path]; !isTaken {
				p.fields[path] = field
				p.paths.Add(path)
			}
		}
	}
}

// Rule returns the rule under which a change of an attribute or of its field is counted.
func (p *Pseudonymizer) Rule(attribute string) Rule {
	if p.key == nil {
		return Rule{Type: TypeKeyless, Name: attribute}
	}
	return Rule{Type: TypePseudonym, Name: attribute}
}

// Attribute returns what takes the place of an attribute's value. path is the field that it comes from, or "". An
// attribute that is not named changes too if its field does.
func (p *Pseudonymizer) Attribute(name, path, value string) string {
	switch field, isReplaced := p.fields[path]; {
	case field.wrapsSession, isReplaced && name == cloudevent.UserID: // Subscribers normalize no other attribute.
		return p.replaceField(field, value)
	case isReplaced, slices.Contains(p.attributes, name):
		return p.replace(value)
	default:
		return value
	}
}

// Body returns a body with its fields replaced, and the attributes to which those belong. The errors are those of
// [Redactor.Body].
func (p *Pseudonymizer) Body(source rewrite.Source, maxBytes int) (_ payload.Body, attributes []string, _ error) {
	original := source.Body
	text, isDecoded := bodyparse.Decode(original.ContentType, original.Data)
	if isDecoded = isDecoded && !original.HasBinaryTensors(); isDecoded {
		source.Body.Data = text
	}
	user := sync.OnceValue(func() payload.Claim { return payload.ReadUser(source.Body.Data) })
	body, err := p.paths.Replace(source, func(path string, value rewrite.Value) string {
		field, id := p.fields[path], value.Text
		if field.namesUser && !value.IsString {
			id = payload.NumericUser(path, id, user())
		}
		replacement := p.replaceField(field, id)
		if value.IsTruncated {
			replacement = payload.Mask // The pseudonym of a part would name somebody else.
		}
		if replacement != value.Text && !slices.Contains(attributes, field.attribute) {
			attributes = append(attributes, field.attribute)
		}
		return replacement
	})
	if err != nil || bytes.Equal(body.Data, source.Body.Data) {
		return original, nil, err
	}
	isEncoded := true
	if isDecoded {
		body.Data, isEncoded = bodyparse.Encode(original.ContentType, original.Data, body.Data)
	}
	if !isEncoded || len(body.Data) > max(len(original.Data), maxBytes) {
		return original, nil, rewrite.ErrUnsafe
	}
	return body, attributes, nil
}

func (p *Pseudonymizer) replaceField(field idField, value string) string {
	isObject := gjson.Parse(value).IsObject()
	switch {
	case field.wrapsSession:
		session := gjson.Get(value, "session_id")
		if !isObject || session.Str == "" {
			return value
		}
		return value[:session.Index] + `"` + p.replace(session.Str) + `"` + value[session.Index+len(session.Raw):]
	case !field.namesUser && field.attribute != cloudevent.UserID:
		return p.replace(value)
	case payload.NormalizeUser(value) == "" && !isObject:
		return value // A default ID names nobody.
	default:
		return p.replace(payload.NormalizeUser(value))
	}
}

func (p *Pseudonymizer) replace(value string) string {
	switch {
	case value == "", value == payload.Mask, value == jsonview.Ellipsis, pseudonym.Is(value):
		return value
	case p.key == nil:
		return payload.Mask
	default:
		return p.key.Pseudonym(value)
	}
}

// isInPseudonym reports whether a range of a text lies within a pseudonym.
func isInPseudonym(text string, start, end int) bool {
	from := max(0, end-pseudonym.Length)
	to := max(from, min(len(text), start+len(pseudonym.Prefix)))
	distance := strings.LastIndex(text[from:to], pseudonym.Prefix)
	return distance >= 0 && pseudonym.Is(text[from+distance:min(len(text), from+distance+pseudonym.Length)])
}
