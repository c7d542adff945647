/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"bytes"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

// inCharset is [Redactor.Body] for a body in another charset than UTF-8, which it keeps. text is the decoded body.
func (r *Redactor) inCharset(path string, source rewrite.Source, text []byte, maxBytes int) (payload.Body, error) {
	body := source.Body
	if reserve := source.Reserve; reserve != nil {
		source.Reserve = func(bytes int) bool { return reserve(bytes + len(text) + len(body.Data)) }
	}
	decoded := source
	decoded.Body.Data = text
	redacted, err := r.Body(path, decoded, maxBytes)
	if err != nil {
		return payload.Body{}, err
	}
	isEncoded := true
	if !bytes.Equal(redacted.Data, text) {
		body.Data, isEncoded = bodyparse.Encode(body.ContentType, body.Data, redacted.Data)
	}
	// A false charset can swallow the backslash before a quote, and so hide a field.
	encoded := source
	encoded.Body = body
	if body, err = r.maskCredentials(encoded); err != nil {
		return payload.Body{}, err
	}
	isMisread := r.HasRules() && r.rewriter(r.matcher).HasMisreadValue(body.Data, jsonview.View(text))
	if !isEncoded || isMisread || len(body.Data) > max(len(source.Body.Data), maxBytes) {
		return payload.Body{}, rewrite.ErrUnsafe
	}
	return body, nil
}
