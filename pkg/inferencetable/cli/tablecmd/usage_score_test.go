/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestScores(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	addResponses(tt, time.Now().Add(-time.Hour),
		"correlationid=a revision=r-1", "correlationid=b revision=r-1 statuscode=500", "correlationid=c revision=r-1",
		"correlationid=d revision=r-2 sampledrate=3", "correlationid=e revision=r-2", "correlationid=f revision=r-3")
	add := func(scores ...table.Score) {
		if _, err := tt.AddScores(t.Context(), table.ScoreRequest{Scores: scores, Await: true}); err != nil {
			t.Fatal(err)
		}
	}
	for exchange, value := range map[string]float64{"a": 1, "b": 0, "d": -1, "e": 1} {
		add(table.Score{Exchange: exchange, Name: "helpful", ID: "app", Value: &value})
	}
	add(table.Score{Exchange: "a", Name: "tone", ID: "app", Label: "calm"})

	for flags, wants := range map[string][]string{
		"": {"NO PRICE HELPFUL SCORED r-1", " 0.50 2 r-2", " -0.50 ~4 r-3", " - 0 TOTAL", " -0.17 ~6 Events"},
		"-o csv": {
			"estimated,empty_body,score.helpful_mean,score.helpful_count,currency", ",0.5,2,,, r-2", ",-0.5,4,,, r-3", "false,0,,0,",
		},
		"-o json":                  {`"score.helpful_count":6,"score.helpful_mean":-0.166667`, `"score.helpful_mean":null`},
		"--by score.tone -o csv":   {"r-1,calm,1,"},
		"--compare=r-1,r-2":        {"Score helpful, mean 0.50 -0.50 Score helpful, requests 2 ~4", "ignore scores"},
		"--compare=r-1,r-3 -o csv": {"score.helpful_mean,0.5,,", "score.helpful_count,2,0,"},
	} {
		got := cli.Run(t, strings.TrimSpace("usage --by revision --from "+tt.URL+" "+flags))
		text := strings.Join(strings.Fields(got.Stdout+got.Stderr), " ")
		for _, want := range wants {
			if got.Err != nil || !strings.Contains(text, want) {
				t.Errorf("%s: want %q, got %s", flags, want, got)
			}
		}
	}

	for i := range 11 {
		add(table.Score{Exchange: "a", Name: fmt.Sprintf("s%02d", i), ID: "app", Value: new(1.0)})
	}
	clitest.CheckResult(t, cli.Run(t, "usage --from "+tt.URL), 0, "S09", "omits s10, tone.")
}
