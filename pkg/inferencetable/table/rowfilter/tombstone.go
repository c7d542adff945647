/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// TombstoneLifetime is how long an erasure applies to late events. It is twice Kafka's default retention.
const TombstoneLifetime = 14 * 24 * time.Hour

// The fields that name a user or a session, spelled as by canonicalName. Each list begins with the table's column.
var (
	userFields     = []string{"user_id", table.MetadataPrefix + "userid"}
	sessionFields  = []string{"session_id", table.MetadataPrefix + "sessionid"}
	identityFields = slices.Concat(userFields, sessionFields)
)

// Tombstone recognizes the exchanges that an erasure by user or session would have deleted, had they arrived in time.
// It stores the names of the filter's fields, but only keyed hashes of their values.
type Tombstone struct {
	// Identity is the hash of the condition on the user or the session.
	Identity []byte `json:"identity"`
	// Conditions maps the name of each other field to the concatenated hashes of its values.
	Conditions map[string][]byte `json:"conditions,omitempty"`
	// MinTime and MaxTime bound the erased period in Unix microseconds, inclusively. They are integers because a
	// time.Time outside the years 0 to 9999 cannot be encoded as JSON.
	MinTime   int64     `json:"min_time"`
	MaxTime   int64     `json:"max_time"`
	ExpiresAt time.Time `json:"expires_at"`
}

// NeedsTombstone reports whether an erasure by this filter can also drop late events. The filter must select a user or
// a session and use only equalities, because a tombstone stores hashes of the values.
func (m *Matcher) NeedsTombstone() bool {
	hasOnlyEqualities := !m.filter.HasWords() && len(m.filter.Comparisons) == 0 && !m.filter.HasIDs()
	return m.HasIdentity() && hasOnlyEqualities && m.filter.Scope == nil
}

// HasIdentity reports whether a filter selects a user or a session.
func (m *Matcher) HasIdentity() bool {
	return m.firstName(identityFields) != ""
}

// IdentityColumn returns the column user_id if the filter selects a user, or else session_id if it selects a session.
// It returns nil for any other filter.
func (m *Matcher) IdentityColumn() *table.Column {
	for _, fields := range [][]string{userFields, sessionFields} {
		if m.firstName(fields) != "" {
			return table.MustColumn(fields[0])
		}
	}
	return nil
}

// firstName returns the first key of the filter's Where, in sorted order, whose canonicalName is in fields, or else "".
func (m *Matcher) firstName(fields []string) string {
	for _, name := range slices.Sorted(maps.Keys(m.filter.Where)) {
		if slices.Contains(fields, canonicalName(table.ParseField(name))) {
			return name
		}
	}
	return ""
}

// NewTombstones returns the tombstones for an erasure at a time: one for the user or session, and one for each of its
// pseudonyms. NeedsTombstone must be true.
func (m *Matcher) NewTombstones(key []byte, now time.Time) (tombstones []Tombstone) {
	identity := m.firstName(identityFields)
	for _, id := range m.filter.Where[identity] {
		tombstones = append(tombstones, m.newTombstone(key, identity, id, now))
	}
	return tombstones
}

func (m *Matcher) newTombstone(key []byte, identity, id string, now time.Time) Tombstone {
	teamBy := m.filter.TeamBy
	t := Tombstone{
		Identity:   keyedHash(key, canonicalName(table.ParseField(identity)), table.FoldValue(identity, id, teamBy)),
		Conditions: make(map[string][]byte),
		MinTime:    int64(m.TimeRange().Min),
		MaxTime:    int64(min(m.TimeRange().Max, table.NewTimestamp(now)-1)),
		ExpiresAt:  now.UTC().Add(TombstoneLifetime),
	}

	for _, c := range m.filter.Conditions() {
		name, wanted := c.Field, table.FoldValue(c.Field, c.Value, teamBy)
		if name == identity {
			continue
		}
		if column := table.ParseField(name).Columns[0]; column.Type == table.TypeInt || column.Type == table.TypeBool {
			low, high, _ := c.Range() // Compile has checked it.
			wanted = formatRange(low, high)
		}
		t.Conditions[name] = append(t.Conditions[name], t.conditionHash(key, name, wanted)...)
	}
	return t
}

// conditionHash hashes a condition, salted with the user's or session's hash so that tombstones cannot be correlated.
func (t Tombstone) conditionHash(key []byte, name, value string) []byte {
	return keyedHash(key, string(t.Identity), name, value)
}

// Covers reports whether t matches all that other does.
func (t Tombstone) Covers(other Tombstone) bool {
	hasSameFilter := hmac.Equal(t.Identity, other.Identity) && maps.EqualFunc(t.Conditions, other.Conditions, hmac.Equal)
	return hasSameFilter && t.MinTime <= other.MinTime && other.MaxTime <= t.MaxTime
}

// matches reports whether x is in the tombstone's period and meets t.Conditions. It does not check t.Identity.
func (t Tombstone) matches(key []byte, x *table.Exchange, teamBy string) bool {
	if int64(x.Time) < t.MinTime || int64(x.Time) > t.MaxTime {
		return false
	}
	for name := range t.Conditions {
		if !t.accepts(key, name, conditionValues(name, x, teamBy)...) {
			return false
		}
	}
	return true
}

// accepts reports whether the condition on a field, which must be in t.Conditions, accepts one of the values.
func (t Tombstone) accepts(key []byte, name string, values ...string) bool {
	return slices.ContainsFunc(values, func(value string) bool {
		return bytes.Contains(t.Conditions[name], t.conditionHash(key, name, value))
	})
}

// conditionValues returns the [MatchingValues] for the name of a stored condition. In a tombstone of an earlier release,
// that can be the former name of a column.
func conditionValues(name string, x *table.Exchange, teamBy string) []string {
	values := MatchingValues(table.ParseField(name), x, teamBy)
	for _, column := range table.Columns {
		if column.FormerName == name {
			values = append(values, MatchingValues(table.ParseField(column.Name), x, teamBy)...)
		}
	}
	return values
}

// TombstoneSet matches exchanges against tombstones, in a time that does not depend on their number. It is immutable.
type TombstoneSet struct {
	key        []byte
	teamBy     string
	byIdentity map[string][]Tombstone
}

// NewTombstoneSet indexes tombstones that were made with a key. teamBy is as in a [table.Filter].
func NewTombstoneSet(key []byte, tombstones []Tombstone, teamBy string) *TombstoneSet {
	s := &TombstoneSet{key: key, teamBy: teamBy, byIdentity: make(map[string][]Tombstone)}
	for _, t := range tombstones {
		s.byIdentity[string(t.Identity)] = append(s.byIdentity[string(t.Identity)], t)
	}
	return s
}

// Matches reports whether an exchange matches any tombstone of the set, whether or not that has expired.
func (s *TombstoneSet) Matches(x *table.Exchange) bool {
	if len(s.byIdentity) == 0 {
		return false
	}
	for _, name := range identityFields {
		for _, value := range MatchingValues(table.ParseField(name), x, s.teamBy) {
			candidates := s.byIdentity[string(keyedHash(s.key, name, value))]
			if slices.ContainsFunc(candidates, func(t Tombstone) bool { return t.matches(s.key, x, s.teamBy) }) {
				return true
			}
		}
	}
	return false
}

// canonicalName returns the name of a field's first column, or metadata.NAME for an attribute.
func canonicalName(f table.Field) string {
	if f.IsMetadata() {
		return table.MetadataPrefix + f.MetadataKey
	}
	return f.Columns[0].Name
}

// MatchingValues returns every value v for which the condition f=v matches x. Numbers are formatted as "LOW..HIGH". Of
// the spellings of an address, it returns that of x, which an older tombstone has, and then that of [table.FoldValue].
func MatchingValues(f table.Field, x *table.Exchange, teamBy string) []string {
	var values []string
	for _, column := range f.Columns {
		column.Values(x, func(v table.Value) {
			switch {
			case column.Name == "status":
				class := v.Int / 100 * 100
				values = append(values, formatRange(v.Int, v.Int), formatRange(class, class+99))
			case column.Type == table.TypeInt || column.Type == table.TypeBool:
				values = append(values, formatRange(v.Int, v.Int))
			case v.Key == f.MetadataKey:
				values = append(values, v.Text)
				if folded := table.FoldValue(canonicalName(f), v.Text, teamBy); folded != v.Text {
					values = append(values, folded)
				}
			}
		})
	}
	return values
}

func formatRange(low, high int64) string {
	return fmt.Sprintf("%d..%d", low, high)
}

func keyedHash(key []byte, parts ...string) []byte {
	mac := hmac.New(sha256.New, key)
	for _, part := range parts {
		mac.Write(fmt.Appendf(nil, "%d:%s", len(part), part))
	}
	return mac.Sum(nil)
}
