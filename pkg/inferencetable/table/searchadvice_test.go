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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

func TestSearchIsUnderstoodOrRefused(t *testing.T) {
	for _, test := range []struct{ search, understood, advice string }{
		{search: `input:refund output:"not sure" x`, understood: `input:refund, and output:"not sure", and the word "x"`},
		{search: `input!:a=b tool=a tool=b`, understood: `tool=a or tool=b, and input!:"a=b"`},
		{search: `"OR" "input:a b"`, understood: `the word "OR", and the phrase "input:a b"`},
		{search: `-5 --flag or`, understood: `the word "-5", and the word "--flag", and the word "or"`},
		{search: `https://example.com/a`, understood: `the word "https://example.com/a"`},
		{search: `llama3:8b Error: f(x)`, understood: `the word "llama3:8b", and the word "Error:", and the word "f(x)"`},
		{search: `model=qwen:latest`, understood: `model=qwen:latest`},
		{search: `permille>800 "x<-1"`, understood: `permille>800, and the word "x<-1"`},
		{search: `apple OR plum`, advice: "search twice"},
		{search: `team=a OR team=b`, advice: "repeat the field"},
		{search: `apple AND plum`, advice: "leave it out"},
		{search: `NOT plum`, advice: "input!:"},
		{search: `(apple plum)`, advice: "no parentheses"},
		{search: `refund -kettle`, advice: "write input!:kettle or output!:kettle"},
		{search: `-status=200`, advice: "write status!=200"},
		{search: `-input:refund`, advice: "write input!:refund"},
		{search: `status:500`, advice: "write status=500"},
		{search: `tool:issue_refund`, advice: "write tool=issue_refund"},
		{search: `Input:refund`, advice: "write input:refund"},
		{search: `prompt:refund`, advice: "write input:refund for what the user asked"},
		{search: `input: refund`, advice: "without a space"},
		{search: `tool>a`, advice: "use = or !="},
		{search: `permille>0,9`, advice: "use a number"},
	} {
		filter, err := table.ParseFilter(url.Values{"search": {test.search}}, time.Time{})
		if test.advice != "" {
			if !errors.Is(err, table.ErrInvalid) || !strings.Contains(err.Error(), test.advice) {
				t.Errorf("%s: got %v, want the advice %q", test.search, err, test.advice)
			}
			continue
		}
		sent, sendErr := table.ParseFilter(filter.Values(), time.Time{})
		want := " Searched for " + test.understood + "."
		isUnderstood := strings.HasPrefix(filter.ExplainEmpty(), want) && sent.ExplainEmpty() == filter.ExplainEmpty()
		if err := errors.Join(err, sendErr); err != nil || !isUnderstood {
			t.Errorf("%s: got %q, %q as URL parameters, and %v", test.search, filter.ExplainEmpty(), sent.ExplainEmpty(), err)
		}
	}
}

func TestEmptyResultNamesOnlyLikelyReasons(t *testing.T) {
	for search, want := range map[string]struct{ exactly, oneTurn bool }{
		"model=org/*":                       {exactly: true},
		"client=sdk%":                       {exactly: true},
		"tool=issue_refund score.helpful=0": {oneTurn: true},
		"tool=issue_refund failed=true":     {oneTurn: true},
		"input:kettle input:thanks":         {oneTurn: true},
		"tool=issue_* output:sorry":         {exactly: true, oneTurn: true},
		"model!=org/* input:2*3 a*":         {},
		"tool=a tool=b team=risk":           {},
		"score.tone>0 score.tone<1":         {},
		"status=200 failed=true":            {},
	} {
		filter, err := table.ParseFilter(url.Values{"search": {search}}, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		got := filter.ExplainEmpty()
		if strings.Contains(got, "exactly") != want.exactly || strings.Contains(got, "one turn") != want.oneTurn {
			t.Errorf("%s: got %q, want %+v", search, got, want)
		}
	}
}

func TestErasureRefusesConditionsOnContent(t *testing.T) {
	for search, isAccepted := range map[string]bool{
		"input:refund": false, "user_id=1 output!:a": false, "tool=pay": false, "Erika OR Max": false,
		`"input:refund"`: true, "metadata.tool=pay": true, `"Portland OR 97201"`: true, "user:erika -x (y)": true,
	} {
		filter, err := erasure.ParseFilter(url.Values{"search": {search}}, time.Time{})
		if err == nil {
			err = erasure.Request{Filter: filter}.Validate()
		}
		if (err == nil) != isAccepted {
			t.Errorf("%s: got the error %v", search, err)
		}
	}
}
