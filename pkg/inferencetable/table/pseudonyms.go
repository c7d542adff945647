/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// PseudonymFields returns the fields in which a pseudonym can stand for a value of a [Field]. The columns user_id and
// session_id have their attribute's value, and also the IDs from bodies.
func PseudonymFields(name string) []string {
	switch attribute := ParseField(name).MetadataKey; {
	case isUserField(name):
		return []string{"user_id"}
	case name == "session_id", attribute == cloudevent.SessionID:
		return []string{"session_id"}
	case name == anyIDField:
		return []string{"request_id", "client_request_id"}
	case name == "request_id", name == "client_request_id", ParseField(name).IsMetadata():
		return []string{name}
	}
	return nil
}

func isUserField(name string) bool {
	return name == "user_id" || strings.TrimPrefix(name, MetadataPrefix) == cloudevent.UserID
}

// UnkeyedMarker returns the key in Metadata that marks a row whose sidecar dropped an attribute, because it had no key
// for the pseudonym. The dot keeps the key distinct from all attributes. The value is "true".
func UnkeyedMarker(attribute string) string {
	return "unkeyed." + attribute
}

// CanHavePseudonym reports whether the comparison names a value of a field with [PseudonymFields].
func (c Comparison) CanHavePseudonym() bool {
	return PseudonymFields(c.Field) != nil && !c.IsWildcard() && !c.Operator.HasOrder() && !c.searchesText()
}

// AddPseudonyms makes each value of a field with [PseudonymFields] also stand for its pseudonym under key. The
// value stays, for the rows of sidecars that make no pseudonyms. It modifies f.Where and f.Exclusions.
func (f *Filter) AddPseudonyms(key *pseudonym.Key) {
	for _, c := range f.Conditions() {
		if c.CanHavePseudonym() {
			c.Value = key.Pseudonym(c.Value)
			_ = f.addComparison(c, time.Time{}) // It is as valid as before.
		}
	}
	for i, exclusion := range f.Exclusions {
		for _, c := range exclusion {
			if c.CanHavePseudonym() && !pseudonym.Is(c.Value) {
				f.Exclusions[i] = append(f.Exclusions[i], Comparison{c.Field, c.Operator, key.Pseudonym(c.Value)})
			}
		}
	}
}
