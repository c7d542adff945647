/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestTombstoneMatchesLikeItsFilter(t *testing.T) {
	erasedAt := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)
	key := []byte("key")
	var exchanges []*table.Exchange
	for _, age := range []time.Duration{48 * time.Hour, time.Microsecond, 0, -time.Hour} {
		for _, user := range []string{"erika-m", "max-m", ""} {
			for team, status := range map[string]int64{"risk-team": 503, "other-team": 200} {
				exchanges = append(exchanges, &table.Exchange{
					Time:      table.NewTimestamp(erasedAt.Add(-age)),
					UserID:    user,
					SessionID: user + team,
					Status:    status,
					Failed:    new(status != 200),
					RequestID: team,
					Metadata:  map[string]string{"team": team, "userid": user},
				})
			}
		}
	}

	for query, wantMatches := range map[string]int{
		"user_id=erika-m":                                4,
		"user_id=erika-m&user_id=max-m":                  8,
		"user_id=erika-m&team=risk-team&team=other-team": 4,
		"userid=erika-m":                                 4,
		"metadata.userid=erika-m":                        4,
		"session_id=erika-mrisk-team":                    2,
		"session_id=erika-m":                             0,
		"session_id=erika-mrisk-team&user_id=max-m":      0,
		"user_id=erika-m&team=risk-team":                 2,
		"user_id=erika-m&owner=risk-team":                0,
		"user_id=erika-m&id=risk-team":                   2,
		"user_id=erika-m&status=5xx":                     2,
		"user_id=erika-m&status=200&failed=false":        2,
		"user_id=erika-m&status=500":                     0,
		"user_id=erika-m&since=1h":                       2,
		"user_id=erika-m&until=1h":                       2,
	} {
		t.Run(query, func(t *testing.T) {
			matcher := compileQuery(t, query, erasedAt)
			if !matcher.NeedsTombstone() {
				t.Fatal("the filter needs no tombstone")
			}
			stored, err := json.Marshal(matcher.NewTombstones(key, erasedAt))
			if err != nil || strings.Contains(string(stored), "erika-m") || strings.Contains(string(stored), "risk-team") {
				t.Fatalf("got %s and error %v, want no values", stored, err)
			}
			var tombstones []Tombstone
			if err := json.Unmarshal(stored, &tombstones); err != nil {
				t.Fatal(err)
			}

			set, otherSet := NewTombstoneSet(key, tombstones, ""), NewTombstoneSet([]byte("other key"), tombstones, "")
			matches := 0
			for _, x := range exchanges {
				want := matcher.Matches(x) && x.Time.Time().Before(erasedAt)
				if got := set.Matches(x); got != want || otherSet.Matches(x) {
					t.Errorf("%+v: got %t, want %t, and no match with another key", x, got, want)
				}
				if want {
					matches++
				}
			}
			if matches != wantMatches {
				t.Errorf("got %d matches, want %d", matches, wantMatches)
			}
		})
	}

	for _, query := range []string{"team=risk", "metadata.user_id=42", "user_id=42&text=invoice"} {
		if compileQuery(t, query, erasedAt).NeedsTombstone() {
			t.Errorf("%s needs a tombstone, want none", query)
		}
	}
}

func TestTombstoneOfAnAddressIgnoresCase(t *testing.T) {
	erasedAt, key := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC), []byte("key")
	erase := func(query string) []Tombstone { return compileQuery(t, query, erasedAt).NewTombstones(key, erasedAt) }
	// An earlier release has hashed the ID as it was typed.
	older := erase("user_id=other")
	older[0].Identity = keyedHash(key, "user_id", "Ada@x")

	for want, lists := range map[string][][]Tombstone{
		"Ada@x ada@x ADA@X": {erase("user_id=aDa@x"), erase("userid=aDa@x"), erase("session_id=s&user_id=aDa@x")},
		"Ada@x":             {older},
		"Ada":               {erase("user_id=Ada")},
	} {
		for _, tombstones := range lists {
			var got []string
			for _, user := range []string{"Ada@x", "ada@x", "ADA@X", "ada@y", "Ada", "ada"} {
				x := &table.Exchange{UserID: user, SessionID: "s", Metadata: map[string]string{"userid": user}}
				if NewTombstoneSet(key, tombstones, "").Matches(x) {
					got = append(got, user)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%q are dropped, want %s", got, want)
			}
		}
	}
}

func TestTombstoneMatchesATeamOnlyInItsOwnCase(t *testing.T) {
	erasedAt, key := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC), []byte("key")
	x := &table.Exchange{UserID: "42", Metadata: map[string]string{"email": "Ann@Example.com"}}
	for teamBy, want := range map[string]bool{"": true, "team": true, "email": false} {
		matcher, err := Compile(table.Filter{TeamBy: teamBy}.With("user_id", "42").With("email", "ann@example.com"))
		if err != nil {
			t.Fatal(err)
		}
		if got := NewTombstoneSet(key, matcher.NewTombstones(key, erasedAt), teamBy).Matches(x); got != want {
			t.Errorf("teams by %q: got %t, want %t", teamBy, got, want)
		}
	}
}

// An earlier release has stored the name agent for the column agent_instance. Today that name means an attribute.
func TestTombstoneWithTheFormerNameOfAColumn(t *testing.T) {
	erasedAt, key := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC), []byte("key")
	set := NewTombstoneSet(key, compileQuery(t, "user_id=42&agent=one", erasedAt).NewTombstones(key, erasedAt), "")
	for x, want := range map[*table.Exchange]bool{
		{UserID: "42", AgentInstance: "one"}:                        true,
		{UserID: "42", Metadata: map[string]string{"agent": "one"}}: true,
		{UserID: "42", AgentInstance: "two"}:                        false,
		{UserID: "43", AgentInstance: "one"}:                        false,
	} {
		x.Time = table.NewTimestamp(erasedAt.Add(-time.Hour))
		if got := set.Matches(x); got != want {
			t.Errorf("%+v: got %t, want %t", x, got, want)
		}
	}
}

func compileQuery(t *testing.T, query string, now time.Time) *Matcher {
	t.Helper()
	values, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	filter, err := table.ParseFilter(values, now)
	if err != nil {
		t.Fatal(err)
	}
	matcher, err := Compile(filter)
	if err != nil {
		t.Fatal(err)
	}
	return matcher
}
