/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package split_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

var midnight = time.Date(2026, 12, 22, 0, 0, 0, 0, time.UTC)

// parse reads rows with one ID. Each is q (request), r (response) or x (both), and the minutes since midnight.
func parse(t *testing.T, text, agent string) (rows rowset.Rows) {
	for name := range strings.FieldsSeq(text) {
		var kind rune
		var minutes time.Duration
		if _, err := fmt.Sscanf(name, "%c%d", &kind, &minutes); err != nil {
			t.Fatal(err)
		}
		at := table.NewTimestamp(midnight.Add(minutes * time.Minute))
		x := &table.Exchange{Time: at, CorrelationID: "1", AgentInstance: agent, Model: name}
		if kind != 'q' {
			x.Failed = new(false)
		}
		if kind != 'r' {
			x.RequestBytes = new(int64(1))
		}
		rows = append(rows, x)
	}
	return rows
}

func TestFindOthers(t *testing.T) {
	for name, test := range map[string]struct{ agent, erased, stored, want string }{
		"across midnight":          {erased: "q-1", stored: "q-1 r1", want: "r1"},
		"by the response":          {erased: "r1", stored: "q-1 r1", want: "q-1"},
		"on another server":        {erased: "r1", stored: "q-1", want: "q-1"},
		"reused ID":                {erased: "q3", stored: "q1 r2 q3 r4 q5 r6", want: "r4"},
		"response of a later one":  {erased: "q1", stored: "q1 q2 r3"},
		"responses only":           {erased: "q1", stored: "r0 q1 r2 r3", want: "r2"},
		"whole exchange":           {erased: "q1", stored: "q1 x2"},
		"much later":               {erased: "q1", stored: "q1 r90"},
		"much later, of one agent": {agent: "a", erased: "q1", stored: "q1 r90", want: "r90"},
	} {
		engine := query.NewExecutor(querytest.RowsSource(parse(t, test.stored, test.agent)))
		others, err := split.NewSet("", parse(t, test.erased, test.agent)).FindOthers(t.Context(), engine, nil)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, half := range others.Rows() {
			names = append(names, half.Model)
		}
		if got := strings.Join(names, " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestOtherTenantsKeepTheirHalves(t *testing.T) {
	stored := parse(t, "r2", "")
	stored[0].Metadata = map[string]string{"team": "other"}
	engine := query.NewExecutor(querytest.RowsSource(stored))
	others, err := split.NewSet("team", parse(t, "q1", "")).FindOthers(t.Context(), engine, nil)
	if err != nil || len(others.Rows()) > 0 {
		t.Errorf("got %v, %v, want no half", others, err)
	}
}
