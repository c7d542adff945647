/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"errors"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestParseConjunction(t *testing.T) {
	for text, want := range map[string]string{
		"service=gateway,model=llama":       "service=gateway,model=llama",
		" service = gateway , status>=5xx ": "service=gateway,status>=5xx",
		"team=data science,model!=(any)":    `team="data science",model!=(any)`,
		`model="a,b=c" ,team="x"`:           `model="a,b=c",team=x`,
		"model=llama3:8b":                   "model=llama3:8b",
		// The rest are invalid.
		"": "", "gateway": "", "service=": "", "service=a,": "", "model=a,b": "", "a,model=b": "", "=a": "",
		"service=gateway model=llama": "", `model="a`: "", `model="a"b`: "", `model=""`: "", "status=ok": "",
		"time>1h": "", "since=1h": "", "score.good=1": "", "input:refund": "", "team>a": "",
	} {
		got, err := table.ParseConjunction(text)
		isRight := err == nil && got.String() == want
		if want == "" {
			isRight = errors.Is(err, table.ErrInvalid)
		}
		if !isRight {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
}

// Clients choose the names of models, which a report's links and commands then contain.
func TestExclusionSurvivesURLAndSearchBox(t *testing.T) {
	for _, model := range []string{"llama", "a,service=b", `"`, " a ", "a\nb", `a\`, "=", "„a“", "a\u00a0", "'"} {
		want := table.Conjunction{
			{Field: "model", Operator: table.Equal, Value: model}, {Field: "team", Operator: table.NotEqual, Value: model},
		}
		typed := table.JoinSearch([]table.Comparison{table.ParameterComparison(table.WithoutParameter, want.String())}, "")
		for _, values := range []url.Values{table.Filter{}.Excluding(want).Values(), {table.SearchParameter: {typed}}} {
			got, err := table.ParseFilter(values, time.Now())
			if err != nil || len(got.Exclusions) != 1 || !slices.Equal(got.Exclusions[0], want) {
				t.Errorf("%v: got %q and %v, want %q", values, got.Exclusions, err, want)
			}
		}
	}
}
