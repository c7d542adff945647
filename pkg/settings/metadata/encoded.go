/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// IsHeaderSafe reports whether value passes through every Broker unchanged as an HTTP header: it is printable ASCII,
// and neither starts nor ends with a space, which HTTP strips.
func IsHeaderSafe(value string) bool {
	for i := range len(value) {
		if !IsPrintableASCII(value[i]) {
			return false
		}
	}
	return !strings.HasPrefix(value, " ") && !strings.HasSuffix(value, " ")
}

// IsPrintableASCII reports whether c is a space or a visible ASCII character.
func IsPrintableASCII(c byte) bool {
	return c >= ' ' && c <= '~'
}

// EncodeAttributes returns the value of encodedattributes: name=value pairs, sorted by name and joined by "&", with
// percent-encoded values. Invalid UTF-8 becomes U+FFFD, as it does in the CloudEvents JSON format.
func EncodeAttributes(values map[string]string) string {
	pairs := make([]string, 0, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		pairs = append(pairs, name+"="+percentEncode(values[name]))
	}
	return strings.Join(pairs, "&")
}

// DecodeAttributes parses an untrusted value of encodedattributes, and returns the values by name. It returns nothing
// if encoded exceeds MaxHeaderBytes. It skips pairs that are malformed or that the agent would not send: those whose
// name is neither metadata nor free text, and those whose value is invalid or is safe in a header.
func DecodeAttributes(encoded string) map[string]string {
	if encoded == "" || len(encoded) > MaxHeaderBytes {
		return nil
	}

	// ParseQuery returns the valid pairs along with an error for the others.
	query, _ := url.ParseQuery(encoded)
	values := make(map[string]string, len(query))
	for name := range query {
		value := query.Get(name)
		// Allow only metadata and free-text attributes, so that no pair overrides an event's ID, source or sequence.
		properties, _ := cloudevent.Lookup(name)
		isAllowedName := properties.IsText || (namePattern.MatchString(name) && !IsReserved(name))
		if isAllowedName && ValidateValue(value) == nil && !IsHeaderSafe(value) {
			values[name] = value
		}
	}
	return values
}

// percentEncode escapes everything except the unreserved characters of RFC 3986. A space becomes %20, because only
// some parsers read "+" as a space.
func percentEncode(value string) string {
	return strings.ReplaceAll(url.QueryEscape(toValidUTF8(value)), "+", "%20")
}

// toValidUTF8 replaces each invalid byte with U+FFFD. strings.ToValidUTF8 would replace a whole run of them with one.
func toValidUTF8(value string) string {
	return string([]rune(value))
}
