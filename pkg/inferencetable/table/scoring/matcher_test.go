/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package scoring_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// Senders choose their IDs, so another tenant can have an exchange with the same ones.
func TestScoreMatcherKeepsToTheTenant(t *testing.T) {
	newExchange := func(namespace, team string, time table.Timestamp) *table.Exchange {
		return &table.Exchange{
			Time: time, CorrelationID: "c", RequestID: "r", Namespace: namespace, Metadata: map[string]string{"team": team},
		}
	}
	erased := newExchange("shop", "risk", 1)
	score := table.Score{Exchange: "r", Name: "helpful", Label: "no", ID: "ui", Explanation: "Erika"}
	var rows rowset.Rows
	for _, x := range []*table.Exchange{
		erased, newExchange("bank", "risk", 1), newExchange("shop", "ads", 1), newExchange("shop", "", 1),
		newExchange("shop", "risk", 2),
	} {
		rows = append(rows, scoring.Row(x, score, "team"))
	}
	byExchange, _ := scoring.NewMatcher(table.Filter{}, scoring.Targets{Exchanges: []*table.Exchange{erased}}, "team")
	if got, err := byExchange.Select(t.Context(), rows, rowset.AllRows(rows)); len(got) != 1 || got[0] != 0 {
		t.Errorf("got the rows %v and the error %v, want only the first", got, err)
	}

	filter := table.Filter{Text: "erika", Where: map[string][]string{"namespace": {"shop"}, "team": {"risk"}}}
	byText, _ := scoring.NewMatcher(filter, scoring.Targets{}, "team")
	for _, test := range []struct {
		namespaces, team string
		want             bool
	}{
		{"bank,shop", "risk", true},
		{"bank", "risk", false},
		{"shop", "ads", false},
	} {
		for _, matcher := range []*scoring.Matcher{byExchange, byText} {
			where := map[string]string{"team": test.team}
			if got := matcher.MatchesWaiting(score, strings.Split(test.namespaces, ","), where); got != test.want {
				t.Errorf("waiting score %+v: got %t", test, got)
			}
		}
	}
}
