/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
	"github.com/sidenote-dev/sidenote/pkg/settings/wildcard"
)

// Denylist holds wildcard patterns for the annotation keys, label keys, header names and fields whose values must not
// be added to an event. "*" matches any sequence of characters, including slashes. Matching is case-insensitive.
type Denylist []string

// DefaultDenylist returns the default patterns, which match kubectl's annotations and keys that suggest credentials.
func DefaultDenylist() Denylist {
	denylist := Denylist{
		"kubectl.kubernetes.io/*",
		"*password*", "*passwd*", "*passphrase*", "*pwd*",
		"*secret*", "*token*", "*credential*", "*private*",
		"*accesskey*", "*access-key*", "*access_key*", "*access.key*",
		"*authorization*", "*bearer*", "*cookie*", "*jwt*",
	}
	for _, suffix := range secretname.Suffixes() {
		for _, separator := range []string{"", "-", "_", "."} {
			name := strings.ReplaceAll(suffix, "_", separator)
			if _, isDenied := denylist.Match(name); !isDenied {
				denylist = append(denylist, "*"+name+"*")
			}
		}
	}
	return denylist
}

// Match reports whether key is denied, and returns the first pattern that matches it.
func (d Denylist) Match(key string) (pattern string, denied bool) {
	for _, pattern := range d {
		if wildcard.Match(strings.ToLower(pattern), strings.ToLower(key)) {
			return pattern, true
		}
	}
	return "", false
}
