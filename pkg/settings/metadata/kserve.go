/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

// KServeSize is Size for the kserve profile, which sends the attribute percent-encoded if it is not printable ASCII,
// and repeats it in the JSON of its annotations attribute.
func KServeSize(name, value string) int {
	escapeBytes := 0
	for i := range len(value) {
		if !IsPrintableASCII(value[i]) {
			escapeBytes += len("XX")
		}
	}
	return Size(name, value) + escapeBytes + len(MarshalASCIIJSON(map[string]string{name: value}))
}

// MarshalASCIIJSON encodes a map as JSON, with \u escapes for everything outside printable ASCII. The result can be a
// header value without percent-encoding, which subscribers of KServe's logger do not decode.
func MarshalASCIIJSON[V string | []string](values map[string]V) string {
	// Marshaling strings cannot fail.
	encoded, _ := json.Marshal(values)

	var result strings.Builder
	for _, r := range string(encoded) {
		if r < unicode.MaxASCII {
			result.WriteRune(r)
			continue
		}
		for _, codeUnit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&result, `\u%04x`, codeUnit)
		}
	}
	return result.String()
}
