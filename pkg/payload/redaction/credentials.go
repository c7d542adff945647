/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

// credentialMatcher judges values for the default masking. It has its own pass over a body, so no exception to a rule
// can weaken it.
type credentialMatcher struct{}

// Both labels stand for [CredentialsRule]. Their numbers tell a name from a sentence, also after labels are joined.
var credentialLabel, sentenceLabel = &rewrite.Label{Rules: []int{0}}, &rewrite.Label{Rules: []int{1}}

var credentialNames = sync.OnceValue(func() (names sensitiveNames) {
	for _, name := range append(secretname.Suffixes(), "id_token") {
		names.add(name, 0)
	}
	return names
})

func (credentialMatcher) Label(parent, name string) *rewrite.Label {
	switch {
	case !payload.IsCredentialName(parent, name):
		return nil
	case secretname.IsMessage(name):
		return sentenceLabel
	}
	return credentialLabel
}

func (credentialMatcher) Masks(label *rewrite.Label, value rewrite.Value) []int {
	// A whole number can be a PIN. Other numbers are scores, as under a classifier's label reset_password.
	mayBeSecret := value.IsString || strings.Trim(value.Text, "0123456789") == ""
	if !mayBeSecret || (!value.IsTruncated && secretname.IsHarmless(value.Text, !slices.Contains(label.Rules, 0))) {
		return nil
	}
	return label.Rules
}

func (credentialMatcher) FindLabelled(*rewrite.Label, rewrite.Value) []rewrite.Match { return nil }

func (credentialMatcher) Find(string) ([]rewrite.Match, bool) { return nil, false }

func (credentialMatcher) NextName(text string, from int) (start, end int) {
	return credentialNames().next(text, from)
}

func (credentialMatcher) MayMatch(text string) bool {
	return payload.MayHaveCredential(text)
}

// maskCredentials returns a body without its credentials. All other bytes are unchanged.
func (r *Redactor) maskCredentials(source rewrite.Source) (payload.Body, error) {
	masked, err := rewrite.Rewriter{Matcher: credentialMatcher{}}.Mask(source)
	if err == nil && !bytes.Equal(masked.Data, source.Body.Data) {
		r.record(0)
	}
	return masked, err
}

// enclose returns the JSON that surrounds a value at a path of fields.
func enclose(path string) (before, after string) {
	for _, name := range slices.Backward(strings.Split(path, ".")) {
		if payload.IsIndex(name) {
			before, after = "["+before, after+"]"
		} else {
			before, after = `{"`+name+`":`+before, after+"}" // A valid path needs no escapes.
		}
	}
	return before, after
}

// maskField returns what the default masking leaves of a string at a path of fields, such as extra_body.api_key.
func (r *Redactor) maskField(path, value string) string {
	before, after := enclose(path)
	document := append(jsonview.AppendQuoted([]byte(before), value), after...)
	masked, _ := r.maskCredentials(rewrite.Source{Body: payload.Body{Data: document}, IsRequest: true})
	if bytes.Equal(masked.Data, document) {
		return value
	}
	quoted := strings.TrimSuffix(strings.TrimPrefix(string(masked.Data), before), after)
	if json.Unmarshal([]byte(quoted), &value) != nil {
		return payload.Mask // An enclosing field is masked.
	}
	return value
}
