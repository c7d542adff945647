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
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const segmentText = "019b4f2a-0000-7000-8000-000000000001"

var (
	segment    = uuid.MustParse(segmentText)
	midnight   = noon - day/2
	wholeDay   = table.TimeRange{Min: midnight, Max: midnight + day - 1}
	wholeMonth = table.TimeRange{Min: midnight - 20*day, Max: midnight + 11*day - 1}
)

func nameOf(x *table.Exchange, teamBy string) Name {
	tenant := Tenant{Namespace: x.Namespace, TeamBy: teamBy, Team: x.Team(teamBy)}
	return NewName(tenant, table.TimeRange{Min: x.Time, Max: x.Time}, segment)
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
		want := "month=2026-12/" + test.wantOwner + ".21T120000-21T120000." + segmentText + ".parquet"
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
		{"month=2026-12/a.21T120000-21T120001" + suffix, KindFlushed, table.TimeRange{Min: noon, Max: noon + 2*second - 1}},
		{"month=2026-12/a.team_b.21T000000-21T235959" + suffix, KindFlushed, wholeDay},
		{"month=2026-12/a.21T120001-21T120000" + suffix, KindForeign, wholeMonth},
		{"month=2026-12/a.21T120000-21T250000" + suffix, KindForeign, wholeMonth},
		{"month=2026-12/a.m0031.01T000000-31T235959" + suffix, KindMerged, wholeMonth},
		{"month=2026-11/a.m0031.01T000000-31T000000" + suffix, KindForeign, DirectoryTimes("month=2026-11")},
		{"month=2026-12/copy/a.21T120000-21T120001" + suffix, KindForeign, wholeMonth},
		{"month=2026-12/models.fraud" + suffix, KindForeign, wholeMonth},
		{"month=2026-12/.parquet", KindForeign, wholeMonth},
		{"month=yesterday/mine.parquet", KindForeign, allTimes},
		{"month=2026-12.parquet", KindForeign, allTimes},
		{"month=any/mine.parquet", KindForeign, allTimes},
		{"month=any/risk." + strings.Repeat("0", 32) + ".parquet", KindCompacted, allTimes},
	}
	for _, test := range tests {
		name := mustParseName(t, test.text)
		if name.String() != test.text || name.Kind() != test.wantKind || name.TimeRange() != test.wantTimes {
			t.Errorf("%s: got %+v, want kind %d and times %v", test.text, name, test.wantKind, test.wantTimes)
		}
		days := name.Days()
		isCovered := len(days) > 0 && table.NewTimestamp(days[0]) == truncate(test.wantTimes.Min, day) &&
			len(days) == int((test.wantTimes.Max-test.wantTimes.Min)/day)+1
		if isCovered != (test.wantTimes != allTimes) {
			t.Errorf("%s: got the days %v", test.text, days)
		}
	}

	for _, text := range []string{"", "owner", "a.parquet", "month=2026-12/a.csv", "other/a.parquet"} {
		if name, err := ParseName(text); !errors.Is(err, table.ErrInvalid) {
			t.Errorf("%q: got %+v, %v, want ErrInvalid", text, name, err)
		}
	}
}

func TestCompactedName(t *testing.T) {
	for date, want := range map[time.Time]table.TimeRange{
		{}:                    allTimes,
		wholeMonth.Min.Time(): wholeMonth,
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
		mustParseName(t, "month=2026-12/mine.parquet"),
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
		{"since the next month", table.Filter{Since: (wholeMonth.Max + 1).Time()}, "----y"},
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
			"month=2026-12/a.21T115959-21T120005":                 {0, 2, 4},
			"month=2026-12/b.21T235959-21T235959":                 {3},
			"month=2026-12/without-namespace.21T120000-21T120000": {5},
			"month=2026-12/a.22T000000-22T000000":                 {1},
		},
		"team": {
			"month=2026-12/a.team_x.21T115959-21T120005":                            {0, 4},
			"month=2026-12/a.team_y.21T120000-21T120000":                            {2},
			"month=2026-12/b.team_x.21T235959-21T235959":                            {3},
			"month=2026-12/without-namespace.team_without-team.21T120000-21T120000": {5},
			"month=2026-12/a.team_x.22T000000-22T000000":                            {1},
		},
	}
	for teamBy, want := range tests {
		plans, err := PlanFlush(t.Context(), rows, teamBy, segment, time.Time{})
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
	safeName := regexp.MustCompile(`^month=[0-9-]{7}/[a-z0-9][a-zT0-9._-]{1,254}$`)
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
	f.Add("month=2026-12/a.team_b.21T000000-21T235959." + segmentText + ".parquet")
	f.Add("month=0000-01/a.parquet")
	f.Add(NewCompactedName("risk", time.Time{}, "location").String())

	f.Fuzz(func(t *testing.T, text string) {
		name, err := ParseName(text)
		if err != nil {
			if strings.HasPrefix(text, MonthPrefix) && strings.HasSuffix(text, ".parquet") {
				t.Fatalf("%q would be left out of queries: %v", text, err)
			}
			return
		}
		if times := name.TimeRange(); name.String() != text || times.Min > times.Max {
			t.Fatalf("%q: got %+v", text, name)
		}
	})
}
