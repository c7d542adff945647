/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"bytes"
	"cmp"
	"net/url"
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

// anyMetadata is the path of the fields into which clients copy IDs.
const anyMetadata = "metadata." + rewrite.AnyField

// Pseudonymizer replaces attributes, and their fields in bodies, by pseudonyms. Without a key it masks them. It is safe
// for concurrent use, and replaces values through [Pseudonymizer.Recording].
type Pseudonymizer struct {
	key        *pseudonym.Key
	attributes []string
	// fields has an entry for each of paths and copyPaths.
	fields           map[string]idField
	paths, copyPaths *rewrite.Paths
	// keys has the last name of each of paths, and members the named members of baggage.
	keys, members map[string]bool
	ids           *IDs
}

// idField is a field of a body that holds the value of an attribute.
type idField struct {
	attribute string
	kind      fieldKind
}

type fieldKind int

const (
	plainField fieldKind = iota
	// userField is one from which subscribers derive the user.
	userField
	// sessionWrapper is a userField whose user stays, but not its session: see [payload.SessionInUser].
	sessionWrapper
	// baggageField has the syntax of the header baggage.
	baggageField
	// copyField is replaced only if it equals an ID.
	copyField
)

// NewPseudonymizer returns a Pseudonymizer for attributes. sourceOf returns the path of an attribute's own field and its
// key in baggage, either of which may be "". key may be nil.
func NewPseudonymizer(
	key *pseudonym.Key, attributes []string, sourceOf func(attribute string) (path, member string),
) *Pseudonymizer {
	p := &Pseudonymizer{
		key: key, attributes: attributes, paths: new(rewrite.Paths), copyPaths: new(rewrite.Paths),
		fields: map[string]idField{}, keys: map[string]bool{}, members: map[string]bool{},
	}
	if slices.Contains(attributes, cloudevent.UserID) {
		p.add(idField{cloudevent.UserID, userField}, payload.UserPaths()...)
	}
	for _, name := range attributes {
		switch path, member := sourceOf(name); {
		case slices.Contains(payload.UserPaths(), path):
			p.add(idField{name, userField}, path)
		case path != "":
			p.add(idField{name, plainField}, path)
		case member != "":
			p.members[member] = true
			p.add(idField{name, baggageField}, "params._meta.baggage", "*.params._meta.baggage", "result._meta.baggage")
		}
	}
	if slices.Contains(attributes, cloudevent.SessionID) {
		p.add(idField{cloudevent.SessionID, plainField}, append(payload.SessionPaths(), "metadata.session_id")...)
		p.add(idField{cloudevent.SessionID, sessionWrapper}, payload.UserPaths()...)
	}
	for _, name := range []string{cloudevent.UserID, cloudevent.SessionID} {
		if slices.Contains(attributes, name) {
			p.add(idField{name, plainField}, "prompt_cache_key")
			p.add(idField{name, copyField}, anyMetadata)
		}
	}
	return p
}

func (p *Pseudonymizer) add(field idField, paths ...string) {
	for _, path := range paths {
		for _, path := range []string{path, payload.EchoedRequestPrefix + path} {
			if _, isTaken := p.fields[path]; isTaken {
				continue
			}
			if p.fields[path] = field; field.kind == copyField {
				p.copyPaths.Add(path)
				continue
			}
			p.paths.Add(path)
			names := strings.TrimSuffix(withoutIndexes(path), ".*")
			key := names[strings.LastIndexByte(names, '.')+1:]
			p.keys[key] = p.keys[key] || field.kind != sessionWrapper
		}
	}
}

// Attributes returns the named attributes, which must not be modified.
func (p *Pseudonymizer) Attributes() []string {
	return p.attributes
}

// Recording returns a Pseudonymizer like p for one exchange, which adds to ids. It is not safe for concurrent use.
func (p *Pseudonymizer) Recording(ids *IDs) *Pseudonymizer {
	recording := *p
	recording.ids = ids
	return &recording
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
	if path == "" && !slices.Contains(p.attributes, name) {
		return value
	}
	named, isInside := p.paths.Find(path)
	copied, isNested := p.copyPaths.Find(path)
	field, isReplaced := p.fields[named]
	switch isPart := field.kind == sessionWrapper || field.kind == baggageField; {
	case isReplaced && name == cloudevent.UserID && !isPart: // Subscribers normalize no other attribute.
		return p.replaceField(field, value)
	case isReplaced && !isPart, p.Covers(name, path):
		return p.replace(value)
	case copied != "" && !isNested && p.ids.mayEqual(rewrite.Value{Text: value, IsString: true}):
		return p.replaceField(p.fields[copied], value)
	case isReplaced && !isInside:
		return p.replaceField(field, value)
	default:
		return value
	}
}

// Replaced is the result of [Pseudonymizer.Body].
type Replaced struct {
	payload.Body
	// Attributes are those whose fields have changed. IsMasked is true if one of these was an object or a list.
	Attributes []string
	IsMasked   bool
}

// Body returns a body with its fields replaced. The errors are those of [Redactor.Body].
func (p *Pseudonymizer) Body(source rewrite.Source, maxBytes int) (result Replaced, err error) {
	original := source.Body
	text, isDecoded := bodyparse.Decode(original.ContentType, original.Data)
	if isDecoded = isDecoded && !original.HasBinaryTensors(); isDecoded {
		source.Body.Data = text
	}
	user := sync.OnceValue(func() payload.Claim { return payload.ReadUser(source.Body.Data) })
	rewriter := rewrite.PathRewriter{Paths: []*rewrite.Paths{p.paths, p.copyPaths}, IsUnsafe: p.hasKey}
	rewriter.Replace = func(path string, value rewrite.Value) (replacement string) {
		field := p.fields[path]
		switch {
		case field.kind == copyField && !p.ids.mayEqual(value), field.kind == sessionWrapper && value.IsContainer:
			return value.Text
		case value.IsContainer:
			replacement, result.IsMasked, p.ids.hasContainer = payload.Mask, true, true
		case value.IsTruncated:
			replacement = payload.Mask // The pseudonym of a part would name somebody else.
			p.replace(value.Text)      // An error may quote it.
		case field.kind == userField && !value.IsString:
			p.replace(payload.NumericUser(path, value.Text, payload.Claim{})) // It may be outranked, and quoted.
			replacement = p.replaceField(field, payload.NumericUser(path, value.Text, user()))
		default:
			replacement = p.replaceField(field, value.Text)
		}
		if replacement != value.Text && !slices.Contains(result.Attributes, field.attribute) {
			result.Attributes = append(result.Attributes, field.attribute)
		}
		return replacement
	}
	if result.Body, err = rewriter.Rewrite(source); err != nil || bytes.Equal(result.Data, source.Body.Data) {
		return Replaced{Body: original}, err
	}
	isEncoded := true
	if isDecoded {
		result.Data, isEncoded = bodyparse.Encode(original.ContentType, original.Data, result.Data)
	}
	if !isEncoded || len(result.Data) > max(len(original.Data), maxBytes) {
		return Replaced{}, rewrite.ErrUnsafe
	}
	return result, nil
}

// hasKey reports whether a part of malformed JSON has a named key with its colon. The key may be in quotes of any
// kind, which may be escaped, or in none.
func (p *Pseudonymizer) hasKey(text string) bool {
	for part := range strings.SplitSeq(text[:max(0, strings.LastIndexByte(text, ':'))], ":") {
		part = strings.TrimSpace(part)
		name, openers := strings.TrimRight(part, `"'”\`), `"'“`
		if name == part {
			openers = "{,"
		}
		start := strings.LastIndexAny(name, openers)
		name = strings.TrimSpace(strings.TrimLeft(name[max(0, start):], openers))
		mayHaveCopy := name == "metadata" && !p.ids.IsEmpty() && p.fields[anyMetadata].kind == copyField
		if start >= 0 && (p.keys[name] || mayHaveCopy) {
			return true
		}
	}
	return false
}

func (p *Pseudonymizer) replaceField(field idField, value string) string {
	session, isObject := payload.SessionInUser(value)
	if !slices.Contains(p.attributes, cloudevent.SessionID) {
		session = gjson.Result{}
	}
	switch sessionID := p.replace(session.Str); {
	case field.kind == baggageField:
		return p.replaceMembers(value)
	case field.kind == sessionWrapper && sessionID == "":
		return value
	case field.kind == sessionWrapper:
		return value[:session.Index] + `"` + sessionID + `"` + value[session.Index+len(session.Raw):]
	case field.kind != userField && field.attribute != cloudevent.UserID:
		return p.replace(value)
	case isObject:
		p.replace(value) // The metadata may repeat all of it.
	case payload.NormalizeUser(value) == "":
		return value // A default ID names nobody.
	}
	return p.replace(payload.NormalizeUser(value))
}

// replaceMembers replaces the values of the named members of W3C baggage.
func (p *Pseudonymizer) replaceMembers(baggage string) string {
	var result strings.Builder
	for member := range strings.SplitAfterSeq(baggage, ",") {
		pair := member[:strings.IndexAny(member+",", ";,")]
		if key, encoded, isPair := strings.Cut(pair, "="); isPair && p.members[strings.TrimSpace(key)] {
			id, _ := url.PathUnescape(strings.TrimSpace(encoded)) // An invalid value is taken as it is.
			member = key + "=" + p.replace(cmp.Or(id, strings.TrimSpace(encoded))) + member[len(pair):]
		}
		result.WriteString(member)
	}
	return result.String()
}

func (p *Pseudonymizer) replace(value string) string {
	if value == "" || value == payload.Mask || value == jsonview.Ellipsis || pseudonym.Is(value) {
		return value
	}
	return p.ids.add(value, p.key)
}

// idPaths are the fields that userid and sessionid cover in any request.
var idPaths = sync.OnceValue(func() *rewrite.Paths {
	noSource := func(string) (path, member string) { return "", "" }
	return NewPseudonymizer(nil, []string{cloudevent.UserID, cloudevent.SessionID}, noSource).paths
})

// FindOriginals returns the paths of the IDs in a request that equal the value of one of its fields, which is not empty.
func FindOriginals(request []byte, value string) (paths []string) {
	// A number is no copy, and nor is a string that occurs once and has no other spelling. That spares the parsing.
	count, isLiteral := bytes.Count(request, []byte(`"`+value+`"`)), jsonview.IsValid(value)
	if (isLiteral && count == 0 && value[0] != '{') || (!isLiteral && count == 1 && !strings.Contains(value, "@")) {
		return nil
	}
	reader := rewrite.PathRewriter{Paths: []*rewrite.Paths{idPaths()}, Replace: func(path string, id rewrite.Value) string {
		if pseudonym.Normalize(id.Text) == pseudonym.Normalize(value) && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
		return id.Text
	}}
	_, _ = reader.Rewrite(rewrite.Source{Body: payload.Body{Data: request}}) // It changes nothing.
	return paths
}

// isInPseudonym reports whether a range of a text lies within a pseudonym.
func isInPseudonym(text string, start, end int) bool {
	from := max(0, end-pseudonym.Length)
	to := max(from, min(len(text), start+len(pseudonym.Prefix)))
	distance := strings.LastIndex(text[from:to], pseudonym.Prefix)
	return distance >= 0 && pseudonym.Is(text[from+distance:min(len(text), from+distance+pseudonym.Length)])
}
