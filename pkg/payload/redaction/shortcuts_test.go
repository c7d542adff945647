/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

var (
	randomKeys = strings.Fields(`salary Salaries pin card number name key value data columns names headers fields
		feature_names parameters shape datatype inputs instances id text logprobs tokens messages content tools type phone
		ssn password api_key X-Api-Key auth token authorization cookie allowlist transform rows größe 年齢 a@example.com 0
		extra_headers 5" "a"password dir\ a[ ,`)
	randomWords = append(strings.Split("mara@example.com|mara@exa|mple.com|+1 415 555 0132|4155550132|219099999|"+
		"4111 1111 1111 1111|４１１１１１１１１１１１１１１１|10.1.2.3|Bearer aB3dE5gH7|db://u:pw@h|T-123456|salary: 7|"+
		`SALARIES = "7"|card . _ numbers=1|<pin>1</pin>|Größe：9|api-key: k|%40|&#64;|\u0040|\n|\|;base64,|yes|`+
		"{'password': 'made-up'}|[('a', {'api_key': 'made-up'})]|\xff|the|Word|[INFO]|\ufeff|```\n|a=4111+1111+1111+1111", "|"), randomKeys...)
	randomGlue = []string{"", "", " ", " ", "\n", ": ", "=", `"`, "'", ",", "-", ".", "_", "{", "[", "\t", "1", "a", "é"}
)

// bodyGenerator writes random bodies in which names, values and formats meet.
type bodyGenerator struct {
	*rand.Rand
}

func (g bodyGenerator) pick(list ...string) string {
	return list[g.IntN(len(list))]
}

func (g bodyGenerator) text(depth int) (text string) {
	switch n := g.IntN(16); {
	case n < 2 && depth < 5:
		return g.container(depth + 1)
	case n == 2:
		return base64.StdEncoding.EncodeToString([]byte(g.text(depth + 1)))
	case n == 3:
		return url.QueryEscape(g.text(depth + 1))
	case n < 10:
		return g.pick(randomWords...)
	}
	for range g.IntN(6) {
		text += g.pick(randomGlue...) + g.pick(randomWords...)
	}
	return text
}

func (g bodyGenerator) quote(text string) string {
	if g.IntN(16) > 0 || len(text) > 16 {
		return quote(text)
	}
	quoted := `"`
	for _, unit := range utf16.Encode([]rune(text)) {
		quoted += fmt.Sprintf(`\u%04x`, unit)
	}
	return quoted + `"`
}

func (g bodyGenerator) list(opening, closing string, item func() string) string {
	items := make([]string, g.IntN(4))
	for i := range items {
		items[i] = item()
	}
	space := g.pick("", "", " ", "\n ")
	return opening + space + strings.Join(items, ","+space) + space + closing
}

func (g bodyGenerator) container(depth int) string {
	name := func() string { return g.quote(g.pick(randomKeys...)) }
	value := func() string {
		switch n := g.IntN(8); {
		case n < 3 && depth < 4:
			return g.container(depth + 1)
		case n == 3:
			return g.pick("7", "-1.5e+3", "4111111111111111", "true", "null", `""`)
		}
		return g.quote(g.text(depth))
	}
	switch g.IntN(9) {
	case 4:
		return "{" + name() + `:{"0":` + value() + "}}"
	case 0:
		return g.list("[", "]", value)
	case 1:
		return "[" + g.list("[", "]", name) + "," + g.list("[", "]", value) + "]"
	case 2:
		return "{" + name() + ":" + g.list("[", "]", name) + `,"data":[` + g.list("[", "]", value) + "]}"
	case 3:
		return `{"name":` + name() + `,"value":` + value() + "}"
	}
	return g.list("{", "}", func() string { return name() + g.pick(":", " : ") + value() })
}

func (g bodyGenerator) body() string {
	body := g.container(0)
	switch g.IntN(12) {
	case 0:
		return g.text(0)
	case 1:
		return "data: " + strings.ReplaceAll(body, "\n", "") + "\n\n"
	case 2:
		return body[:g.IntN(len(body))]
	}
	return body
}

// TestNoShortcutChangesAResult covers the fast checks before and within the walk. Package values does so for its sieves.
func TestNoShortcutChangesAResult(t *testing.T) {
	names := []string{"salary", "pin", "card_number", "y", "a b c", "größe", "年齢", "keyId"}
	redactors := []*redaction.Redactor{
		newRedactor(t),
		newRedactor(t, redaction.Rules{Fields: names}),
		newRedactor(t, redaction.Rules{Values: redaction.Kinds(), Patterns: []string{`TICKET=T-[0-9]{6}`}}),
	}
	changed := make([]int, len(redactors))
	for seed := range uint64(5000) {
		data := bodyGenerator{rand.New(rand.NewPCG(178, seed))}.body()
		source := rewrite.Source{Decoder: payload.ForPath("/x"), Body: payload.Body{Data: []byte(data)}}
		for i, redactor := range redactors {
			got, gotErr := redactor.BothPasses(source, true)
			want, wantErr := redactor.BothPasses(source, false)
			if string(got.Data) != string(want.Data) || (gotErr == nil) != (wantErr == nil) {
				t.Fatalf("rules %d:\n  in %q\n got %q, %v\nwant %q, %v", i, data, got.Data, gotErr, want.Data, wantErr)
			}
			if isJSON := json.Valid([]byte(data)) && data[0] == '{'; isJSON && gotErr == nil && !json.Valid(got.Data) {
				t.Fatalf("rules %d: %q became %q", i, data, got.Data)
			}
			if sieved, all := redactor.NameStarts(data); !slices.Equal(sieved, all) {
				t.Fatalf("rules %d: got names at %v in %q, want %v", i, sieved, data, all)
			}
			if string(got.Data) != data {
				changed[i]++
			}
		}
	}
	if slices.Min(changed) < 200 {
		t.Errorf("the rules changed only %v bodies", changed)
	}
}
