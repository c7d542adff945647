/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// APICredentials returns the non-empty values in a document that an API defines as secrets by their place, such as the
// headers of a remote MCP server. They may overlap. For those that their name marks, see [IsCredentialName].
//
// The fields of all protocols are searched, because related endpoints, such as those that count tokens, accept the same
// fields.
func APICredentials(document jsonview.Value) []jsonview.Value {
	var found []jsonview.Value
	visitFrames(document, func(frame jsonview.Value) {
		found = appendMatches(found, frame, credentialPatterns())
		if isFlatPushConfig(frame) {
			found = appendMatches(found, frame, flatPushCredentials)
		}
	})
	VisitObjects(document, func(list string, object jsonview.Value) {
		found = appendMatches(found, object, credentialsOfObject(list, object))
		known := len(found)
		found = appendMatches(found, object, tokenCredentials)
		tokens := slices.DeleteFunc(found[known:], func(value jsonview.Value) bool { return !value.IsString() })
		found = found[:known+len(tokens)]
	})
	return slices.DeleteFunc(found, func(value jsonview.Value) bool {
		return secretname.IsFlag(strings.Trim(value.Raw(), `"`))
	})
}

// tokenCredentials are the patterns of the strings that are secrets in any object. Other values stay, because a
// tool's schema can have a property with such a name.
var tokenCredentials = []string{"auth.token", "client_secret.value"}

// credentialsOfObject returns the patterns of the secrets in an object that may be at any depth. list is the name of
// the list that contains it, or "".
func credentialsOfObject(list string, object jsonview.Value) []string {
	switch {
	case IsMCPServer(list, object):
		return mcpCredentials
	case list == "domain_secrets": // The network policy of OpenAI's containers
		return []string{"value"}
	case list != "allowlist":
		return nil
	case object.Get("transform").IsArray(): // The headers that Gemini's environments add to a request
		return []string{"transform.*.*"}
	}
	return []string{"transform.*"}
}

var credentialPatterns = sync.OnceValue(func() []string {
	patterns := concatLists(protocols, func(t *traits) []string { return t.credentials })
	// If a required field is missing, FastAPI's validation error echoes the whole request.
	return expandPatterns([]string{"detail.*.input"}, patterns, slices.Clone(patterns)...)
})

// credentialHeaders are secrets only among headers. A payment has an authorization too.
var credentialHeaders = []string{"authorization", "cookie", "ocp-apim-subscription-key"}

// IsCredentialName reports whether the strings of a field are secrets, given its name and the name of its object.
func IsCredentialName(parent, name string) bool {
	isHeader := func(header string) bool { return len(name) == len(header) && strings.EqualFold(name, header) }
	return secretname.Matches(name) || (hasSuffixFold(parent, "headers") && slices.ContainsFunc(credentialHeaders, isHeader))
}

// IsToolList reports whether a list with this name defines tools.
func IsToolList(name string) bool {
	return name == "tools" || name == "functions"
}

// IsSchemaField reports whether a field with this name, within the definition of a tool, is its schema.
func IsSchemaField(name string) bool {
	return name == "parameters" || hasSuffixFold(name, "schema")
}

func hasSuffixFold(text, suffix string) bool {
	return len(text) >= len(suffix) && strings.EqualFold(text[len(text)-len(suffix):], suffix)
}
