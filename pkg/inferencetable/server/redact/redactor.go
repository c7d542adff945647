/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package redact removes sensitive values from an exchange before anything is written to disk. Its main type is
// [Redactor]. It applies package redaction, which the sidecar shares, to the columns of a row.
package redact

import (
	"bytes"
	"net/http"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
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
	// Keep are exact values that Values and Patterns leave alone.
	Keep []string
}

// AddFlags adds a flag for each option.
func (o *Options) AddFlags(flags *pflag.FlagSet) {
	flags.StringSliceVar(&o.Names, "redact", nil,
		"comma-separated `names` of fields, columns and tensors whose values the inference table stores as ***, "+
			"such as password,card_number. In text, the value after NAME: or NAME= is replaced")
	flags.StringSliceVar(&o.Values, "redact-values", nil,
		"comma-separated `kinds` of personal data (PII) and secrets to redact in stored text: "+
			strings.Join(redaction.Kinds(), ", "))
	flags.StringArrayVar(&o.Patterns, "redact-pattern", nil,
		"custom pattern to redact, as `NAME=REGEXP` in RE2 syntax. A match is stored as <NAME>. Can be repeated")
	flags.StringArrayVar(&o.Keep, "redact-keep", nil,
		"exact `value` that --redact-values and --redact-pattern leave alone, such as a support address. Can be repeated")
}

// IsEnabled reports whether anything is redacted besides credentials.
func (o *Options) IsEnabled() bool {
	return len(o.Names)+len(o.Values)+len(o.Patterns) > 0
}

// Redactor removes credentials, and what its Options name. It keeps no state, does no I/O, and is safe for concurrent
// use.
type Redactor struct {
	*redaction.Redactor
}

// New returns a Redactor. If an option is invalid, the error names its command-line flag.
func New(options Options) (*Redactor, error) {
	redactor, err := redaction.New(
		redaction.Labels{Fields: "--redact", Values: "--redact-values", Patterns: "--redact-pattern", Keep: "--redact-keep"},
		redaction.Rules{Fields: options.Names, Values: options.Values, Patterns: options.Patterns, Keep: options.Keep})
	if err != nil {
		return nil, err
	}
	return &Redactor{redactor}, nil
}

// Redact redacts the path, the query and the bodies of an exchange, which may have only a request or only a response. A
// body that cannot be redacted is omitted. Derive the other columns from the bodies afterwards.
func (r *Redactor) Redact(x *table.Exchange) {
	original := *x
	r.redactURL(x)
	x.ResponseID = r.Values(x.ResponseID) // The sidecar copies it from a body that it omits.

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
		r.keepIdentity(x, &original)
	}
}

// RedactJoined omits a failure's body if it may echo a value that was redacted in the request, and reports whether it did.
func (r *Redactor) RedactJoined(x *table.Exchange) bool {
	// An empty request body does not prove that the request had no sensitive values, except for a GET. The row may come
	// from a copy of a KServe event that lacks its data.
	isRequestUnseen := !x.HasWholeRequest() || (*x.RequestBytes == 0 && x.Method != "GET")
	hasError := x.ErrorType != "" || x.Status >= http.StatusBadRequest
	mayRepeatValue := x.HasFailed() || (x.LacksOutput() && r.HasRules())
	mayRepeatValue = mayRepeatValue && r.MayRepeatValue(redaction.Failure{
		IsRequestRedacted: x.RequestRedacted,
		IsRequestUnseen:   isRequestUnseen,
		IsOnlyCancelled:   x.IsCancelled() && !hasError,
	})
	if !mayRepeatValue || len(x.ResponseBody().Data) == 0 {
		return false
	}
	omitResponse(x)
	x.ErrorType = redaction.ErrorType(x.ErrorType)
	return true
}

// RedactScore returns a valid score with its label and its explanation redacted. A placeholder can be longer than its
// value, so either may be truncated to stay valid.
func (r *Redactor) RedactScore(score table.Score) table.Score {
	score.Label = strutil.Clip(r.Text(score.Label), table.MaxScoreTextBytes)
	score.Explanation = strutil.Clip(r.Text(score.Explanation), table.MaxExplanationBytes)
	return score
}

// MaskedByPosition returns a function that reports whether the field at a path such as inputs.0.data.0 is masked in the
// request of x, or cannot be checked there.
func (r *Redactor) MaskedByPosition(x *table.Exchange) func(path string) bool {
	request := sync.OnceValue(func() []byte {
		body, _ := r.redactBody(x, x.RequestBody(), true) // A body that cannot be redacted has no data.
		return body.Data
	})
	return func(path string) bool { return r.IsMaskedByPosition(path, request) }
}

func (r *Redactor) redactURL(x *table.Exchange) {
	if path := r.Values(x.Path); path != x.Path {
		x.Path = path
		x.RequestRedacted = true
	}
	if r.IsSensitiveQuery(x.Query) {
		x.Query = ""
		x.QueryPartial = true
		x.RequestRedacted = true
	}
}

// redactBody redacts a body of x, which must be the original: redaction can remove what identifies the protocol.
func (r *Redactor) redactBody(x *table.Exchange, body payload.Body, isRequest bool) (payload.Body, error) {
	source := rewrite.Source{Body: body, IsRequest: isRequest, FeatureNames: x.Metadata[table.FeatureNamesAttribute]}
	if r.HasRules() && len(body.Data) > 0 {
		source.Decoder = x.Decoder()
	}
	return r.Body(x.Path, source, table.MaxEventBytes)
}

// keepIdentity sets an empty user_id from the unredacted request, because an erasure needs the ID even if it is an email
// address. It leaves user_id empty if the request field that holds the ID has a sensitive name. A session that
// was redacted is only marked.
func (r *Redactor) keepIdentity(x, original *table.Exchange) {
	decoder := original.Decoder()
	claims := decoder.RequestClaims(original.RequestBody())
	if session := claims.Session.Value; session != "" && r.HasRules() && !x.HasRedactedID(cloudevent.SessionID) {
		if redacted := decoder.RequestClaims(x.RequestBody()).Session.Value; redacted != session {
			x.SetBodySession(session, redacted)
		}
	}
	user := claims.User
	isMasked := user.Value == table.RedactedValue || r.IsSensitiveField(user.Field) // A sidecar without a key masks it.
	if x.UserID == "" && !isMasked && !x.HasRedactedID(cloudevent.UserID) {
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
