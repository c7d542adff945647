/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

func mustSearch(t *testing.T, words string) *rowfilter.Search {
	t.Helper()
	search, err := rowfilter.NewSearch(table.Filter{Search: words})
	if err != nil {
		t.Fatal(err)
	}
	return search
}

func bracket(text string, ranges []search.Range) string {
	for _, r := range slices.Backward(ranges) {
		text = text[:r.Start] + "«" + text[r.Start:r.End] + "»" + text[r.End:]
	}
	return text
}

func TestSearchMatchesWordsInAnyOrderAndQuotesAsPhrases(t *testing.T) {
	x := &table.Exchange{Input: "Dear Erika, hello", Response: `{"state":"failed"}`}
	for words, want := range map[string]bool{
		`erika dear`:          true,
		`failed  erika`:       true,
		`erika missing`:       false,
		`failed "dear erika"`: true,
		`"erika dear"`:        false,
		`“erika dear”`:        false,
		`“dear erika” hello`:  true,
		`"dear erika`:         true,
		`"state":"failed"`:    true,
		`"failed":"state"`:    false,
	} {
		matcher, err := rowfilter.Compile(table.Filter{Search: words})
		if err != nil || matcher.Matches(x) != want {
			t.Errorf("%s: want match = %t, got the opposite or error %v", words, want, err)
		}
	}

	for _, words := range []string{`""`, " ", strings.Repeat("a ", 33), strings.Repeat("a", 1001)} {
		if _, err := rowfilter.Compile(table.Filter{Search: words}); !errors.Is(err, table.ErrInvalid) {
			t.Errorf("%q: got error %v, want ErrInvalid", words, err)
		}
	}
	result := erasure.Request{Filter: table.Filter{Search: "dear erika", Text: "hello"}}
	if err := result.Validate(); !errors.Is(err, table.ErrInvalid) {
		t.Errorf("erasure by words: got error %v, want ErrInvalid", err)
	}
}

func TestFindReturnsTheMatchingBytes(t *testing.T) {
	for _, test := range []struct{ words, want string }{
		{"b a", "«A» «b» c «a»"},
		{"abc bcd", "x«abcd»x"},
		{`"to erika"`, "to «to,\n **Erika»**"},
		{"über", "«ÜBER» «u\u0308ber» «\\u00fcber» «\\\\u00fcber»"},
		{"missing", "nothing"},
	} {
		text := strings.NewReplacer("«", "", "»", "").Replace(test.want)
		// The inner backslash of a double escape begins a shorter match.
		want := strings.Replace(test.want, `«\\`, `\«\`, 1)
		if got := bracket(text, mustSearch(t, test.words).Find(text)); got != want {
			t.Errorf("%s: got %q, want %q", test.words, got, want)
		}
	}
}

func TestSnippetsShowEachWordDecoded(t *testing.T) {
	x := &table.Exchange{
		Path:     "/v1/chat/completions",
		Model:    "shop-a",
		Metadata: map[string]string{"team": "risk"},
		Request: `{"seed":4711,"messages":[{"role":"system","content":"Be brief"},
			{"role":"user","content":"Where is C:\\new\nor my parcel?"},
			{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"track","arguments":"{\"to\":\"K\\u00f6ln\"}"}}]},
			{"role":"tool","tool_call_id":"1","content":"{\"parcel\": \"in\\nZ\\u00fcrich\"}"}]}`,
		Response: `{"choices":[{"message":{"reasoning_content":"Swiss, so","content":"` +
			strings.Repeat("世", 100) + "Abroad" + strings.Repeat("界", 200) + `"}}]}`,
	}
	decode.Bodies(x)

	for words, want := range map[string]string{
		"zürich parcel": `tool result: {"«parcel»": "in «Zürich»"}`,
		"köln":          `tool call: track({"to":"«Köln»"})`,
		"where":         `input: «Where» is C:\new or my parcel?`,
		"abroad":        "output: …" + strings.Repeat("世", 40) + "«Abroad»" + strings.Repeat("界", 100) + "…",
		"brief swiss":   "reasoning: «Swiss», so|system: Be «brief»",
		"shop risk":     "metadata: team=«risk»|model: «shop»-a",
		"seed":          `request: {"«seed»":4711`,
	} {
		snippets, isComplete := mustSearch(t, words).Snippets(x)
		var lines []string
		for _, snippet := range snippets {
			lines = append(lines, snippet.Place+": "+bracket(snippet.Text, snippet.Marks))
		}
		if got := strings.Join(lines, "|"); !strings.HasPrefix(got, want) || !isComplete {
			t.Errorf("%s: got %q and complete = %t, want %q", words, got, isComplete, want)
		}
	}
}

func TestShortWordsDoNotMatchRandomIDs(t *testing.T) {
	const uuid = "3f2a4990-ada1-4c6e-9b7d-5e8f0a1b2c3d"
	for _, test := range []struct {
		word      string
		x         table.Exchange
		wantMatch bool
	}{
		{"4990", table.Exchange{CorrelationID: uuid}, false},
		{"4736", table.Exchange{TraceID: "4bf92f3577b34da6a3ce929d0e0e4736"}, false},
		{"2b7", table.Exchange{SpanID: "00f067aa0ba902b7"}, false},
		{"3f2a4990", table.Exchange{CorrelationID: uuid}, true},
		// With KServe's logger, a client can choose the correlation ID.
		{"ada", table.Exchange{CorrelationID: "order-of-ada-number-1"}, true},
		{"ada", table.Exchange{CorrelationID: "ada"}, true},
		{"4990", table.Exchange{UserID: uuid}, true},
	} {
		for _, filter := range []table.Filter{{Search: test.word}, {Text: test.word}} {
			matcher, err := rowfilter.Compile(filter)
			if err != nil {
				t.Fatal(err)
			}
			if got := matcher.Matches(&test.x); got != test.wantMatch {
				t.Errorf("%q in %+v: got match = %t, want %t", test.word, test.x, got, test.wantMatch)
			}
		}
	}
}
