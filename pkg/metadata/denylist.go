/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/wildcard"
)

// Denylist holds patterns of keys of annotations and labels, and of names of
// headers, that must never reach an event. In it "*" stands for any run of
// characters, slashes too. Case doesn't count.
type Denylist []string

// DefaultDenylist returns the patterns that hold where nobody sets others: keys that
// tell of credentials, and those of kubectl.
func DefaultDenylist() Denylist {
	return Denylist{
		"kubectl.kubernetes.io/*",
		"*password*", "*passwd*", "*passphrase*", "*pwd*",
		"*secret*", "*token*", "*credential*", "*private*",
		"*apikey*", "*api-key*", "*api_key*", "*api.key*",
		"*accesskey*", "*access-key*", "*access_key*", "*access.key*",
		"*authorization*", "*bearer*", "*cookie*", "*jwt*",
	}
}

// Match returns the first pattern that a key matches.
func (d Denylist) Match(key string) (pattern string, denied bool) {
	for _, pattern := range d {
		if wildcard.Match(strings.ToLower(pattern), strings.ToLower(key)) {
			return pattern, true
		}
	}
	return "", false
}
