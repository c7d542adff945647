/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"regexp"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// emailAddress matches name@domain.tld. The top-level domain has no digits, so a version such as Prompt@v1.2 is no match.
var emailAddress = regexp.MustCompile(`^[^@\s]+@([\pL\pM\pN_-]+\.)+([\pL\pM]{2,}|(?i:xn--[a-z0-9-]+))$`)

// sessionAttributes are the attributes whose values can become the ID of a session.
var sessionAttributes = []string{cloudevent.SessionID, cloudevent.ThreadID, cloudevent.ParentThreadID}

// ignoresCase reports whether = and != accept a value of a [Field] in any letter case. That applies to a user's ID with
// @, as it does to its pseudonym, and to an email address in an attribute. Sessions and teams match exactly, because
// two spellings are two conversations, or two teams with their own files and readers.
func ignoresCase(field, value, teamBy string) bool {
	if !pseudonym.IsAddress(value) {
		return false
	}
	if isUserField(field) {
		return true
	}
	parsed := ParseField(field)
	isExact := parsed.MetadataKey == teamBy || slices.Contains(sessionAttributes, parsed.MetadataKey)
	return parsed.IsMetadata() && !isExact && emailAddress.MatchString(value)
}

// FoldValue returns the form in which = and != compare a value of a [Field]. teamBy is as in a [Filter].
func FoldValue(field, value, teamBy string) string {
	if ignoresCase(field, value, teamBy) {
		return pseudonym.Normalize(value)
	}
	return value
}

// IgnoresCase reports whether the comparison also accepts other spellings of its value: see [FoldValue].
func (c Comparison) IgnoresCase(teamBy string) bool {
	return (c.Operator == Equal || c.Operator == NotEqual) && ignoresCase(c.Field, c.Value, teamBy)
}

// ExactValues is like [Filter.Accepted], but also returns nil if a row can match with a value that is not listed.
func (f Filter) ExactValues(field string) []string {
	if slices.ContainsFunc(f.Where[field], func(value string) bool { return ignoresCase(field, value, f.TeamBy) }) {
		return nil
	}
	return f.Accepted(field)
}
