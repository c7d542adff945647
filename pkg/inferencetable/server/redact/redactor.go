/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package redact removes sensitive values from an exchange before anything is written to disk. Its main type is
// [Redactor]. It decides what is sensitive, and package rewrite finds that in a body.
package redact

import (
	"bytes"
	"cmp"
	"encoding/json"
	"iter"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact/internal/values"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

// Options selects what to redact in addition to credentials. With the zero value, only credentials are redacted.
type Options struct {
	// Names select the fields, columns and tensors whose values are replaced.
	Names []string
	// Values are the kinds of values that are found in text, such as email.
	Values []string
	// Patterns are custom regular expressions whose matches are redacted, each as NAME=REGEXP.
	Patterns []string
}

// AddFlags adds a flag for each option.
func (o *Options) AddFlags(flags *pflag.FlagSet) {
	flags.StringSliceVar(&o.Names, "redact", nil,
		"comma-separated `names` of fields, columns and tensors whose values the inference table stores as ***, "+
			"such as password,card_number. In text, the value after NAME: or NAME= is replaced")
	flags.StringSliceVar(&o.Values, "redact-values", nil,
		"comma-separated `kinds` of personal data (PII) and secrets to redact in stored text: "+
			strings.Join(values.Kinds(), ", "))
	flags.StringArrayVar(&o.Patterns, "redact-pattern", nil,
		"custom pattern to redact, as `NAME=REGEXP` in RE2 syntax. A match is stored as <NAME>. Can be repeated")
}

// IsEnabled reports whether anything is redacted besides credentials.
func (o *Options) IsEnabled() bool {
	return len(o.Names)+len(o.Values)+len(o.Patterns) > 0
}

// Redactor removes credentials, and what its Options name. It keeps no state, does no I/O, and is safe for concurrent
// use.
type Redactor struct {
	isEnabled bool
	rules     rules
}

// secretNames are the field names that --redact-values=secret also redacts, because many secrets have no recognizable
// format. "token" is not listed, as it would match an LLM's token limits and counts.
var secretNames = append(secretname.Suffixes(),
	"password", "passwd", "passphrase", "secret", "private_key", "api_token", "auth_token", "refresh_token", "session_token")

// New returns a Redactor. If an option is invalid, the error names its command-line flag.
func New(options Options) (*Redactor, error) {
	if slices.Contains(options.Values, "secret") {
		options.Names = slices.Concat(options.Names, secretNames)
	}
	names, err := parseSensitiveNames(options.Names)
	if err != nil {
		return nil, err
	}
	finder, err := values.NewFinder(options.Values, options.Patterns)
	if err != nil {
		return nil, err
	}
	return &Redactor{isEnabled: options.IsEnabled(), rules: rules{names: names, finder: finder}}, nil
}

// Redact redacts the path, the query and the bodies of an exchange, which may have only a request or only a response. A
// body that cannot be redacted is omitted. Derive the other columns from the bodies afterwards.
func (r *Redactor) Redact(x *table.Exchange) {
	original := *x
	if r.isEnabled {
		r.redactURL(x)
		x.ResponseID = r.RedactValues(x.ResponseID) // The sidecar copies it from a body that it omits.
	}

	if body, err := r.redactBody(&original, x.RequestBody(), true); err != nil {
		omitRequest(x)
	} else if !bytes.Equal(body.Data, x.RequestBody().Data) {
		x.RequestJSONBytes = jsonBytes(body)
		x.SetRequestBody(body.Data)
		x.RequestRedacted = true
	}
	if body, err := r.redactBody(&original, x.ResponseBody(), false); err != nil {
		omitResponse(x)
	} else if !bytes.Equal(body.Data, x.ResponseBody().Data) {
		x.ResponseJSONBytes = jsonBytes(body)
		x.SetResponseBody(body.Data)
		x.Redacted = true
	}

	if x.RequestRedacted {
		x.Redacted = true
		r.keepUser(x, &original)
	}
}

// RedactJoined omits a failure's body, which may echo a value that was redacted by name in the request. Redacted values
// are not kept, so the echo cannot be searched for. It reports whether it omitted the body.
func (r *Redactor) RedactJoined(x *table.Exchange) bool {
	// An empty request body does not prove that the request had no sensitive values, except for a GET. The row may come
	// from a copy of a KServe event that lacks its data.
	isRequestUnseen := !x.HasWholeRequest() || (*x.RequestBytes == 0 && x.Method != "GET")
	isRequestUnchecked := isRequestUnseen && len(r.rules.names) > 0
	mayRepeatValue := r.isEnabled && x.LacksOutput() && (x.RequestRedacted || isRequestUnchecked)
	if !mayRepeatValue || len(x.ResponseBody().Data) == 0 {
		return false
	}
	omitResponse(x)
	return true
}

// RedactScore returns a valid score with its label and its explanation redacted. A placeholder can be longer than its
// value, so either may be truncated to stay valid.
func (r *Redactor) RedactScore(score table.Score) table.Score {
	redact := func(text string, maxBytes int) string {
		text = string(redactCredentials(payload.Body{Data: []byte(text)}).Data)
		if r.isEnabled {
			text = redactText(r.rules, text)
		}
		return strutil.Clip(text, maxBytes)
	}
	score.Label = redact(score.Label, table.MaxScoreTextBytes)
	score.Explanation = redact(score.Explanation, table.MaxExplanationBytes)
	return score
}

// IsSensitiveHeader reports whether a header has a sensitive name, or has something to redact in its value.
func (r *Redactor) IsSensitiveHeader(name, value string) bool {
	return r.isEnabled && (r.rules.HasName(name) || redactText(r.rules, value) != value)
}

// listIndexes matches the indexes in a path. In a body, an element has the name of its list.
var listIndexes = regexp.MustCompile(`(\.\d+)+(\.|$)`)

// IsSensitiveField reports whether a path of fields, such as metadata.user_id, includes a sensitive name.
func (r *Redactor) IsSensitiveField(path string) bool {
	return r.rules.HasName(listIndexes.ReplaceAllString(path, "$2"))
}

// positionalField matches the paths whose value may be named elsewhere, as by a tensor's name or a list of columns.
var positionalField = regexp.MustCompile(`(^|\.)\d+(\.(data|values?))?$`)

// MaskedByPosition returns a function that reports whether the field at a path such as inputs.0.data.0 is masked in the
// request of x, or cannot be checked there.
func (r *Redactor) MaskedByPosition(x *table.Exchange) func(path string) bool {
	redact := sync.OnceValues(func() (payload.Body, error) { return r.redactBody(x, x.RequestBody(), true) })
	return func(path string) bool {
		if len(r.rules.names) == 0 || !positionalField.MatchString(path) {
			return false
		}
		body, err := redact()
		value := payload.ReadPartialFields(body.Data, []string{path})[path]
		return err != nil || value == "" || value == table.RedactedValue
	}
}

// RedactField returns what redaction leaves of value in a body's field at path, such as metadata.phone.
func (r *Redactor) RedactField(path, value string) string {
	if !r.isEnabled {
		return value
	}
	path = listIndexes.ReplaceAllString(path, "$2")
	// Redact the field as JSON, because its name can decide what its value is, as for a phone number without a "+".
	encoded, _ := json.Marshal(map[string]string{path: value}) // Strings always marshal.
	var redacted map[string]string
	if json.Unmarshal([]byte(redactText(r.rules, string(encoded))), &redacted) != nil {
		return table.RedactedValue
	}
	return cmp.Or(redacted[path], table.RedactedValue)
}

// RedactValues redacts only what matches a value pattern, such as an email address, and ignores the rules for sensitive
// field names. Use it for identifiers, such as URL paths.
func (r *Redactor) RedactValues(text string) string {
	return redactText(rules{finder: r.rules.finder}, text)
}

func (r *Redactor) redactURL(x *table.Exchange) {
	// Redact a path only by value patterns. In /v1/models/email:predict, "predict" is not the value of "email".
	if path := r.RedactValues(x.Path); path != x.Path {
		x.Path = path
		x.RequestRedacted = true
	}
	// Check the query with "+" both as a space and literally, because a client may not escape a phone number's "+".
	withSpaces := strings.ReplaceAll(x.Query, "+", " ")
	if redactText(r.rules, x.Query) != x.Query || redactText(r.rules, withSpaces) != withSpaces {
		x.Query = ""
		x.QueryPartial = true
		x.RequestRedacted = true
	}
}

func redactText(rules rules, text string) string {
	redacted, err := rewrite.Rewriter{Rules: rules}.RewriteText(text)
	if err != nil {
		return table.RedactedValue
	}
	return redacted
}

// redactBody redacts a body of x, which must be the original: redaction can remove what identifies the protocol.
func (r *Redactor) redactBody(x *table.Exchange, body payload.Body, isRequest bool) (payload.Body, error) {
	if len(body.Data) > 0 && payload.ExchangesCredentials(x.Path) {
		return payload.Body{}, rewrite.ErrUnsafe
	}
	body = redactCredentials(body)
	if !r.isEnabled || len(body.Data) == 0 {
		return body, nil
	}
	redacted, err := rewrite.Rewriter{Rules: r.rules}.Rewrite(rewrite.Source{
		Decoder:      x.Decoder(),
		Body:         body,
		IsRequest:    isRequest,
		FeatureNames: x.Metadata[table.FeatureNamesAttribute],
	})
	if hasGrownTooLarge := len(redacted.Data) > max(len(body.Data), table.MaxEventBytes); hasGrownTooLarge {
		return payload.Body{}, rewrite.ErrUnsafe
	}
	return redacted, err
}

// redactCredentials replaces the values of the fields that an API defines as secrets. All other bytes are unchanged.
func redactCredentials(body payload.Body) payload.Body {
	if spans := payload.FormCredentials(body.Data); len(spans) > 0 {
		body.Data = payload.Replace(body.Data, spans, table.RedactedValue)
	}
	// Search only the JSON before binary tensors. Replacing bytes within them would break their length prefixes.
	text, hasTensors := body.Data, table.HasBinaryTensors(body)
	if hasTensors {
		text = text[:body.JSONBytes]
	}
	spans := payload.Credentials(text)
	if len(spans) == 0 {
		return body
	}
	redacted := payload.Replace(body.Data, spans, `"`+table.RedactedValue+`"`)
	if hasTensors {
		body.JSONBytes += int64(len(redacted) - len(body.Data))
	}
	body.Data = redacted
	return body
}

// keepUser sets an empty user_id from the unredacted request, because an erasure needs the ID even if it is an email
// address. It leaves user_id empty if the request field that holds the ID has a sensitive name.
func (r *Redactor) keepUser(x, original *table.Exchange) {
	user := original.Decoder().RequestClaims(original.RequestBody()).User
	if x.UserID == "" && !r.IsSensitiveField(user.Field) {
		x.UserID = user.Value
	}
}

func jsonBytes(body payload.Body) *int64 {
	if body.JSONBytes == 0 {
		return nil
	}
	return &body.JSONBytes
}

func omitRequest(x *table.Exchange) {
	x.SetRequestBody(nil)
	x.RequestOmitted = table.OmittedRedaction
	x.RequestRedacted = true
}

func omitResponse(x *table.Exchange) {
	x.SetResponseBody(nil)
	x.ResponseOmitted = table.OmittedRedaction
	if !x.NamesLLM() {
		x.ResponseID = "" // Other protocols echo text from the request as their ID.
	}
	x.Redacted = true
}

// rules implements rewrite.Rules.
type rules struct {
	names  sensitiveNames
	finder *values.Finder
}

func (r rules) HasName(text string) bool {
	return len(r.names) > 0 && r.names.occurIn(text)
}

// Find yields the ranges to redact. Matches by name come first, so "email: a@b.test" is masked like a field "email".
func (r rules) Find(text string) iter.Seq2[payload.Span, string] {
	return func(yield func(payload.Span, string) bool) {
		for span := range r.names.findValues(text) {
			if !yield(span, table.RedactedValue) {
				return
			}
		}
		for _, match := range r.finder.Find(text) {
			if !yield(payload.Span{Start: match.Start, End: match.End}, match.Placeholder) {
				return
			}
		}
	}
}
