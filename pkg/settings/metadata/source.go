/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import "cmp"

// Source says where the sidecar finds an attribute's value in each exchange.
type Source struct {
	// Header is the case-insensitive name of a request header. If the request has the header, its value is added to both
	// the request and the response event. Header values count toward the 4 KiB limit, after the fixed values. Headers
	// that carry credentials are rejected: Authorization, Proxy-Authorization, Cookie, Set-Cookie, and any that match the
	// cluster's deny list.
	// +optional
	Header string `json:"header,omitempty"`
	// Field is the dotted path of a string, number or boolean in a JSON request, such as metadata.feature. If the request
	// has the field, its value is added to both the request and the response event, unless payload is None. Field values
	// count toward the 4 KiB limit, after header values. The attribute cannot be used in sampling.by, or with the mode
	// response. A path that matches the cluster's deny list is rejected.
	// +optional
	Field string `json:"field,omitempty"`
}

// Kinds returns the names of the fields that are set. A valid Source has exactly one.
func (s Source) Kinds() []string {
	return SetKinds("header", s.Header, "field", s.Field)
}

// SetKinds takes pairs of a kind of source and its key, and returns the kinds that have a key.
func SetKinds(pairs ...string) (kinds []string) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			kinds = append(kinds, pairs[i])
		}
	}
	return kinds
}

// Key returns the name of the header, or the path of the field.
func (s Source) Key() string {
	return cmp.Or(s.Header, s.Field)
}

// Validate returns an error if the key cannot be the source of an attribute.
func (s Source) Validate() error {
	if s.Field != "" {
		return ValidateField(s.Field)
	}
	return ValidateHeader(s.Header)
}
