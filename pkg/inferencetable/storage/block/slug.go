/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
)

// These stand for an empty namespace or team in a file name. Spark and PyArrow would skip a file whose name begins with
// a dot or an underscore.
const (
	noNamespace = "without-namespace"
	noTeam      = "without-team"
)

var (
	dnsLabelPattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	hashedPattern   = regexp.MustCompile(`(^|-)[0-9a-f]{16}$`)
)

func slugOr(value, ifEmpty string) string {
	if value == "" {
		return ifEmpty
	}
	return slug(value)
}

// slug turns any string into at most 63 lower-case letters, digits and inner dashes. A Kubernetes name usually stays as
// it is. Different strings have different slugs, because access to an Iceberg table is granted by its name: a string
// that has to change, or that looks like the slug of another, gets a hash appended.
func slug(value string) string {
	const maxPrefixBytes = 40

	isReserved := value == noNamespace || value == noTeam || hashedPattern.MatchString(value)
	if !isReserved && dnsLabelPattern.MatchString(value) {
		return value
	}
	hash := sha256.Sum256([]byte(value))
	return strings.TrimLeft(simplify(value, maxPrefixBytes)+"-"+hex.EncodeToString(hash[:8]), "-")
}

// simplify returns the beginning of a string in lower case, with a dash for all but ASCII letters and digits.
func simplify(value string, maxBytes int) string {
	simple := strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('0' <= r && r <= '9') {
			return r
		}
		return '-'
	}, strings.ToLower(value))
	return simple[:min(len(simple), maxBytes)]
}
