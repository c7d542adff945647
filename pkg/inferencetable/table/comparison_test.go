/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var comparisonNow = time.Date(2026, 12, 22, 12, 0, 0, 0, time.FixedZone("JST", 9*60*60))

func parseQueryFilter(query string) (table.Filter, error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return table.Filter{}, err
	}
	return table.ParseFilter(values, comparisonNow)
}

func TestComparisons(t *testing.T) {
	hoursAgo := func(hours time.Duration) table.Timestamp {
		return table.NewTimestamp(comparisonNow.Add(-hours * time.Hour))
	}
	// b is at the first microsecond of 21 December, and d at the first microsecond of the next day.
	rows := rowset.Rows{
		{CorrelationID: "a", Time: hoursAgo(37), Status: 200, DurationMS: new(int64(0)), Failed: new(false), Model: "a"},
		{CorrelationID: "b", Time: hoursAgo(36), Status: 499, DurationMS: new(int64(2000)), Failed: new(true), Model: "b="},
		{CorrelationID: "c", Time: hoursAgo(13), Status: 500, DurationMS: new(int64(2001)), Failed: new(true)},
		{CorrelationID: "d", Time: hoursAgo(12), RequestID: "a"},
	}
	rows[0].Metadata = map[string]string{"team": "risk", "tier": "ads", "n": "90"}
	rows[1].Metadata = map[string]string{"team": "ads", "tier": "risk", "n": "1e3"}
	rows[2].Metadata = map[string]string{"n": "***", "m": "900"}

	for query, want := range map[string]string{
		"duration_ms>2000":                "c",
		"duration_ms>=2000":               "bc",
		"duration_ms<2000":                "a",
		"duration_ms<=2000":               "ab",
		"duration_ms>0&duration_ms<2001":  "b",
		"duration_ms!=0":                  "bcd",
		"duration_ms>9223372036854775807": "",
		"status!=200":                     "bcd",
		"status%21%3D200":                 "bcd",
		"status!=5xx&status!=200":         "bd",
		"status>4xx":                      "c",
		"status>=4xx":                     "bc",
		"status<4xx":                      "a",
		"status<=4xx":                     "ab",
		"status=4xx&status>450":           "b",
		"failed!=true":                    "ad",
		"failed>false":                    "bc",
		"model>a":                         "b",
		"model<b%3D":                      "a",
		"model!=b=":                       "acd",
		"id!=a":                           "bc",
		"team!=risk":                      "bcd",
		"metadata.team!=ads&team!=risk":   "cd",
		"n>800":                           "b",
		"n>=-1&metadata.n<=90":            "a",
		"n=1000":                          "",
		"_without=n>800":                  "acd",
		"time=2026-12-21":                 "bc",
		"time!=2026-12-21":                "ad",
		"time>2026-12-21":                 "d",
		"time>=2026-12-21":                "bcd",
		"time<2026-12-21":                 "a",
		"time<=2026-12-21":                "abc",
		"time>13h":                        "d",
		"time>=13h":                       "cd",
		"time!=2026-12-21T14:00:00Z":      "abd",
		"time>40h&since=20h&time<1h":      "cd",
		"time<12h&until=1h":               "abc",
	} {
		filter, err := parseQueryFilter(query)
		if err != nil {
			t.Errorf("%s: %v", query, err)
			continue
		}
		again, err := parseQueryFilter(filter.Values().Encode())
		if diff := cmp.Diff(filter, again); err != nil || diff != "" {
			t.Errorf("%s changes in a URL: %v\n%s", query, err, diff)
		}

		matcher, err := rowfilter.Compile(filter)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, x := range rows {
			if matcher.Matches(x) {
				got += x.CorrelationID
			}
		}
		if got != want {
			t.Errorf("%s: got the rows %q, want %q", query, got, want)
		}
	}
}

func TestInvalidComparisonsNameTheFieldAndTheRemedy(t *testing.T) {
	for query, want := range map[string]string{
		"duration_ms>2s":            `"2s" for duration_ms: must be an integer`,
		"duration>2s":               "or the column duration_ms",
		"team>a":                    `"a" for the attribute "team" with >: use a number`,
		"permille>(any)":            "use a number",
		"id>a":                      "name one of them",
		"status!=":                  "missing value for status",
		"status>=":                  "missing value for status",
		"status<":                   "missing value for status",
		"status!=ok":                "must be a code such as 503",
		"model<>a":                  `invalid operator in "model<>a"`,
		">5":                        "missing field",
		"time>noon":                 `invalid time "noon" for time`,
		"time!=1h/2h":               "the start must be before the end",
		"time<0001-01-01T00:00:00Z": "invalid time",
	} {
		if _, err := parseQueryFilter(query); !errors.Is(err, table.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an invalid filter with %q", query, err, want)
		}
	}
}

func TestErasureByComparison(t *testing.T) {
	for query, want := range map[string]struct{ IsValid, HasTombstone bool }{
		"status>=500":               {IsValid: true},
		"user_id=1&status>=500":     {IsValid: true},
		"user_id=1&time<2026-12-21": {IsValid: true, HasTombstone: true},
		"user_id=1&status!=200":     {},
		"user_id!=1":                {},
		"permille>800":              {},
		"user_id=1&metadata.n<=1":   {},
	} {
		filter, err := parseQueryFilter(query)
		if err != nil {
			t.Fatal(err)
		}
		matcher, err := rowfilter.Compile(filter)
		if err != nil {
			t.Fatal(err)
		}
		err = erasure.Request{Filter: filter}.Validate()
		if (err == nil) != want.IsValid || matcher.NeedsTombstone() != want.HasTombstone {
			t.Errorf("%s: got %v and tombstone = %t, want %+v", query, err, matcher.NeedsTombstone(), want)
		}
	}
}

func TestSplitSearch(t *testing.T) {
	tests := []struct{ text, wantConditions, wantSearch string }{
		{`my invoice`, ``, `my invoice`},
		{`my status!=200 "two  words" duration_ms > 5`, `status!=200|duration_ms>5`, `my "two  words"`},
		{`outcome="failed before" team!=“a b” path="a\"b"`, `outcome=failed before|team!=a b|path=a"b`, ``},
		{`"status=200" "a status=200 b`, ``, `"status=200" "a status=200 b`},
		{`<div> a<b x = 5 a->b abc==`, ``, `<div> a<b x = 5 a->b abc==`},
		{`KEY=1 http://a/?b=c status=`, ``, `KEY=1 http://a/?b=c status=`},
		{`score.helpful < .5 score.Tone-v2>-1`, `score.helpful<.5|score.Tone-v2>-1`, ``},
		{`n>800 logprob<=-0.5 x<-y x<-1) n > 5`, `n>800|logprob<=-0.5`, `x<-y x<-1) n > 5`},
		{`duraton_ms>5 since=1h search=a`, `duraton_ms>5|since=1h`, `search=a`},
		{"team=\"\\u00a0a\" \xff\u00a0", "team=\u00a0a", "\xff"},
	}
	for _, test := range tests {
		conditions, search := table.SplitSearch(test.text)
		var texts []string
		for _, condition := range conditions {
			texts = append(texts, condition.String())
		}
		if got := strings.Join(texts, "|"); got != test.wantConditions || search != test.wantSearch {
			t.Errorf("%s: got %q and %q, want %q and %q", test.text, got, search, test.wantConditions, test.wantSearch)
		}
		again, searchAgain := table.SplitSearch(table.JoinSearch(conditions, search))
		if !cmp.Equal(again, conditions) || searchAgain != search {
			t.Errorf("%s: got %q and %q after joining", test.text, again, searchAgain)
		}
	}
}
