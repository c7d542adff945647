/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Credentials returns the non-empty values of the fields that an API defines as secrets, such as the key of a remote
// MCP server. data is a request or a response, and may be a stream or truncated. The fields of all protocols are
// searched, because related endpoints, such as those that count tokens, accept the same fields.
func Credentials(data []byte) []Span {
	if !mayHaveCredential(jsonview.View(data)) {
		return nil
	}
	return findCredentials(data)
}

func findCredentials(data []byte) []Span {
	// Search for both sets of patterns at once, so that a body without credentials is scanned only once.
	spans := FindPatterns(data, credentialAndFlatPushPatterns())
	if len(spans) > 0 && !hasFlatPushConfig(jsonview.Parse(data)) {
		spans = FindPatterns(data, credentialPatterns())
	}
	inTools, _ := FindRemoteTools(data)
	spans = append(spans, inTools...)
	// A form part can contain JSON, such as a realtime call's session or a batch's input file.
	for part := range bodyparse.FormParts(jsonview.View(data)) {
		inPart, _ := FindRemoteTools(data[part.Content.Start:part.Content.End])
		for _, span := range inPart {
			spans = append(spans, Span{Start: part.Content.Start + span.Start, End: part.Content.Start + span.End})
		}
	}
	return orderSpans(spans, len(data))
}

// IsCredentialField reports whether [Credentials] finds the field at a path such as extra_body.api_key.
func IsCredentialField(path string) bool {
	document := `"value"`
	for _, name := range slices.Backward(strings.Split(path, ".")) {
		if strings.Trim(name, "0123456789") == "" {
			document = "[" + document + "]"
		} else {
			document = `{"` + name + `":` + document + "}" // A valid path needs no escapes.
		}
	}
	return len(Credentials([]byte(document))) > 0
}

var credentialAndFlatPushPatterns = sync.OnceValue(func() []string {
	return slices.Concat(credentialPatterns(), flatPushCredentials)
})

// FormCredentials is like [Credentials] for a multipart or URL-encoded form, which may be truncated. The spans cover raw
// field contents, so replace them with plain text rather than a quoted JSON string.
func FormCredentials(data []byte) []Span {
	text := jsonview.View(data)
	if jsonview.StartsWithContainer(text) {
		return nil
	}
	var spans []Span
	add := func(name string, value Span) {
		// A form nests with brackets, as in user[password].
		isSecret := isSecretName("", strings.TrimSuffix(name, "]")) || slices.Contains(credentialPatterns(), name)
		if isSecret && value.Start < value.End {
			spans = append(spans, value)
		}
	}
	for part := range bodyparse.FormParts(jsonview.View(data)) {
		add(part.Name, part.Content)
	}
	for field := range bodyparse.URLEncodedFields(text) {
		add(bodyparse.UnescapeForm(field.Name.In(text)), field.Value)
	}
	return spans
}

var credentialPatterns = sync.OnceValue(func() []string {
	patterns := concatLists(protocols, func(t *traits) []string { return t.credentials })
	// If a required field is missing, FastAPI's validation error echoes the whole request.
	return expandPatterns([]string{"detail.*.input"}, patterns, slices.Clone(patterns)...)
})
