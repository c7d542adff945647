/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"errors"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/rowset"
)

const segmentText = "019b4f2a-0000-7000-8000-000000000001"

var (
	segment  = uuid.MustParse(segmentText)
	midnight = noon - day/2
	wholeDay = table.TimeRange{Min: midnight, Max: midnight + day - 1}
)

func nameOf(x *table.Exchange, teamBy string) Name {
	partition := Partition{Namespace: x.Namespace, TeamBy: teamBy, Team: x.Team(teamBy)}
	return NewName(partition, table.TimeRange{Min: x.Time, Max: x.Time}, segment)
}

func teamRow(namespace, team string) *table.Exchange {
	metadata := map[string]string{"team": team, "unit": "sales"}
	return &table.Exchange{Time: noon + 1, Namespace: namespace, Metadata: metadata}
}

func mustParseName(t *testing.T, text string) Name {
	t.Helper()
	name, err := ParseName(text)
	check(t, err)
	return name
}

func TestNewName(t *testing.T) {
	tests := []struct {
		namespace, teamBy, team string
		wantOwner, wantTable    string
	}{
		{"team-a", "", "risk", "team-a", "team_a"},
		{"", "", "", "without-namespace", "without_team"},
		{"models", "team", "risk-eu", "models.team_risk-eu", "risk_eu"},
		{"models", "team", "", "models.team_without-team", "without_team"},
		// The hash is the beginning of SHA-256("Risk/EU").
		{"models", "team", "Risk/EU", "models.team_risk-eu-ee9eefa9556b88f7", "risk_eu_ee9eefa9556b88f7"},
	}
	for _, test := range tests {
		name := nameOf(teamRow(test.namespace, test.team), test.teamBy)
		want := "day=2026-12-21/" + test.wantOwner + ".120000-120000." + segmentText + ".parquet"
		if name.String() != want || name.CatalogTable() != test.wantTable || name.Segment() != segment {
			t.Errorf("got %s in table %s, want %s in %s", name, name.CatalogTable(), want, test.wantTable)
		}
	}
}

func TestParseName(t *testing.T) {
	const suffix = "." + segmentText + ".parquet"
	tests := []struct {
		text      string
		wantKind  Kind
		wantTimes table.TimeRange
	}{
		{"day=2026-12-21/a.120000-120001" + suffix, KindFlushed, table.TimeRange{Min: noon, Max: noon + 2*second - 1}},
		{"day=2026-12-21/a.team_b.000000-235959" + suffix, KindFlushed, wholeDay},
		{"day=2026-12-21/a.120001-120000" + suffix, KindForeign, wholeDay},
		{"day=2026-12-21/a.120000-250000" + suffix, KindForeign, wholeDay},
		{"day=2026-12-21/copy/a.120000-120001" + suffix, KindForeign, wholeDay},
		{"day=2026-12-21/models.fraud" + suffix, KindForeign, wholeDay},
		{"day=2026-12-21/.parquet", KindForeign, wholeDay},
		{"day=yesterday/mine.parquet", KindForeign, allTimes},
		{"day=2026-12-21.parquet", KindForeign, allTimes},
		{"day=any/mine.parquet", KindForeign, allTimes},
		{"day=any/risk." + strings.Repeat("0", 32) + ".parquet", KindCompacted, allTimes},
	}
	for _, test := range tests {
		name := mustParseName(t, test.text)
		if name.String() != test.text || name.Kind() != test.wantKind || name.TimeRange() != test.wantTimes {
			t.Errorf("%s: got %+v, want kind %d and times %v", test.text, name, test.wantKind, test.wantTimes)
		}
		date, hasDay := name.Day()
		if wantDay := test.wantTimes != allTimes; hasDay != wantDay || hasDay && !date.Equal(midnight.Time()) {
			t.Errorf("%s: got day %v, %t", test.text, date, hasDay)
		}
	}

	for _, text := range []string{"", "owner", "a.parquet", "day=2026-12-21/a.csv", "other/a.parquet"} {
		if name, err := ParseName(text); !errors.Is(err, table.ErrInvalid) {
			t.Errorf("%q: got %+v, %v, want ErrInvalid", text, name, err)
		}
	}
}

func TestCompactedName(t *testing.T) {
	for date, want := range map[time.Time]table.TimeRange{
		{}:              allTimes,
		midnight.Time(): {Min: midnight, Max: midnight + day - 1},
	} {
		compacted := NewCompactedName("risk_eu", date, "s3://bucket/1.parquet")
		isUnique := compacted != NewCompactedName("risk_eu", date, "s3://bucket/2.parquet")
		if compacted.CatalogTable() != "risk_eu" || compacted.TimeRange() != want || !isUnique {
			t.Errorf("got %+v, want a name for this location in table risk_eu, with the times %v", compacted, want)
		}
		if parsed := mustParseName(t, compacted.String()); parsed != compacted {
			t.Errorf("got %+v, want %+v", parsed, compacted)
		}
	}
}

func TestMayMatch(t *testing.T) {
	row := teamRow("models", "risk")
	names := []Name{
		nameOf(row, ""),
		nameOf(row, "team"),
		nameOf(row, "unit"),
		mustParseName(t, "day=2026-12-21/mine.parquet"),
		NewCompactedName("risk", time.Time{}, "location"),
	}
	where := func(name, value string) table.Filter { return table.Filter{Where: map[string][]string{name: {value}}} }
	scope := func(teamBy string, teams ...string) table.Filter {
		return table.Filter{Scope: &table.Scope{TeamBy: teamBy, Teams: teams}}
	}

	// want has a letter for each of the names: y if it may match.
	tests := []struct {
		name   string
		filter table.Filter
		want   string
	}{
		{"everything", table.Filter{}, "yyyyy"},
		{"since its last microsecond", table.Filter{Since: (noon + second - 1).Time()}, "yyyyy"},
		{"since the next second", table.Filter{Since: (noon + second).Time()}, "---yy"},
		{"until its first second", table.Filter{Until: noon.Time()}, "---yy"},
		{"since the next day", table.Filter{Since: (midnight + day).Time()}, "----y"},
		{"its namespace", where("namespace", "models"), "yyyyy"},
		{"another namespace", where("namespace", "other"), "---yy"},
		{"an attribute named namespace", where("metadata.namespace", "other"), "yyyyy"},
		{"its team", where("team", "risk"), "yyyyy"},
		{"another team", where("metadata.team", "other"), "y-yyy"},
		{"scope with its namespace", scope("", "other", "models"), "yyyyy"},
		{"scope with other namespaces", scope("", "risk"), "---yy"},
		{"scope with its team", scope("team", "other", "risk"), "yyyyy"},
		{"scope with other teams", scope("team", "sales"), "y-yyy"},
		{"empty scope", scope("team"), "---yy"},
	}
	for _, test := range tests {
		matcher, err := rowfilter.Compile(test.filter)
		check(t, err)
		for i, name := range names {
			if got := name.MayMatch(matcher); got != (test.want[i] == 'y') {
				t.Errorf("%s: MayMatch of %s is %t", test.name, name, got)
			}
		}
	}
}

func TestTeamsNeverShareACatalogTable(t *testing.T) {
	teams := []string{
		"", "without-team", "without_team", "without-namespace", "risk-eu", "risk_eu", "Risk-EU", "risk.eu", "risk-eu-",
		"-risk-eu", "ü", "ö", strings.Repeat("a", 63), strings.Repeat("a", 64), strings.Repeat("a", 65),
	}
	// An attacker can choose the name that another team's was changed to.
	for _, team := range teams {
		if changed := slug(team); changed != team {
			teams = append(teams, changed)
		}
	}
	for _, teamBy := range []string{"", "team"} {
		owners := make(map[string]string)
		for _, team := range teams {
			catalogTable := nameOf(teamRow(team, team), teamBy).CatalogTable()
			if other, isTaken := owners[catalogTable]; isTaken {
				t.Errorf("%q and %q share table %s", team, other, catalogTable)
			}
			owners[catalogTable] = team
		}
	}
}

func TestPlanFlush(t *testing.T) {
	row := func(at table.Timestamp, namespace, team string) *table.Exchange {
		x := teamRow(namespace, team)
		x.Time = at
		return x
	}
	rows := rowset.Rows{
		row(noon+5*second, "a", "x"), row(midnight+day, "a", "x"), row(noon, "a", "y"), row(midnight+day-1, "b", "x"),
		row(noon-1, "a", "x"), {Time: noon},
	}
	tests := map[string]map[string]rowset.Selection{
		"": {
			"day=2026-12-21/a.115959-120005":                 {0, 2, 4},
			"day=2026-12-21/b.235959-235959":                 {3},
			"day=2026-12-21/without-namespace.120000-120000": {5},
			"day=2026-12-22/a.000000-000000":                 {1},
		},
		"team": {
			"day=2026-12-21/a.team_x.115959-120005":                            {0, 4},
			"day=2026-12-21/a.team_y.120000-120000":                            {2},
			"day=2026-12-21/b.team_x.235959-235959":                            {3},
			"day=2026-12-21/without-namespace.team_without-team.120000-120000": {5},
			"day=2026-12-22/a.team_x.000000-000000":                            {1},
		},
	}
	for teamBy, want := range tests {
		plans, err := PlanFlush(t.Context(), rows, teamBy, segment)
		check(t, err)
		got := make(map[string]rowset.Selection)
		for _, plan := range plans {
			got[strings.TrimSuffix(plan.Name.String(), "."+segmentText+".parquet")] = plan.Rows
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("team by %q: got %v, want %v", teamBy, got, want)
		}
	}
}

func FuzzNewName(f *testing.F) {
	f.Add("models", "team", "risk", int64(noon))
	f.Add("", "", "", int64(0))
	f.Add("../.", "a_b", "\xff/İ", int64(table.MaxTimestamp))
	f.Add(strings.Repeat("a", 300), strings.Repeat("B", 300), strings.Repeat("_", 300), int64(day-1))
	safeName := regexp.MustCompile(`^day=[0-9-]{10}/[a-z0-9][a-z0-9._-]{1,254}$`)
	safeTable := regexp.MustCompile(`^[a-z0-9]([a-z0-9_]*[a-z0-9])?$`)

	f.Fuzz(func(t *testing.T, namespace, teamBy, team string, micros int64) {
		x := &table.Exchange{Time: clampTime(micros), Namespace: namespace, Metadata: map[string]string{teamBy: team}}
		name := nameOf(x, teamBy)
		if parsed := mustParseName(t, name.String()); parsed != name {
			t.Fatalf("got %+v, want %+v", parsed, name)
		}
		if !safeName.MatchString(name.String()) || !safeTable.MatchString(name.CatalogTable()) {
			t.Fatalf("unsafe name %s or table %s", name, name.CatalogTable())
		}

		matcher, err := rowfilter.Compile(table.Filter{
			Since: x.Time.Time(),
			Until: (x.Time + 1).Time(),
			Scope: &table.Scope{TeamBy: teamBy, Teams: []string{x.Team(teamBy)}},
		})
		check(t, err)
		if !name.MayMatch(matcher) {
			t.Fatalf("%s is pruned although its row matches", name)
		}
	})
}

func FuzzParseName(f *testing.F) {
	f.Add("day=2026-12-21/a.team_b.000000-235959." + segmentText + ".parquet")
	f.Add("day=0000-01-01/a.parquet")
	f.Add(NewCompactedName("risk", time.Time{}, "location").String())

	f.Fuzz(func(t *testing.T, text string) {
		name, err := ParseName(text)
		if err != nil {
			if strings.HasPrefix(text, DayPrefix) && strings.HasSuffix(text, ".parquet") {
				t.Fatalf("%q would be left out of queries: %v", text, err)
			}
			return
		}
		if times := name.TimeRange(); name.String() != text || times.Min > times.Max {
			t.Fatalf("%q: got %+v", text, name)
		}
	})
}
