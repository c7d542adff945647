/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

func TestChanceMatches(t *testing.T) {
	half := strings.Repeat("Qx7+/", 102) // Two halves and a name of four letters make 1,024 characters.
	for name, test := range map[string]struct {
		term, text string
		want       bool
	}{
		"fraction":               {"482137", `{"a":"\"\\","b":null,"v":[1e-5,0.0482137]}`, false},
		"longer integer":         {"482137", `{"created":1748213700}`, false},
		"integer part":           {"482137", `[482137.05]`, false},
		"tenfold":                {"482137", `[4821370, 4821370.0]`, false},
		"long fraction":          {"48213765", `[0.48213765]`, false},
		"phrase in a fraction":   {"555 0142", `[0.1555230142]`, false},
		"phrase that ends early": {"555 142", `[555, 1425]`, false},
		"indented":               {"482137", "[\n  NaN,\n  -0.482137\n]", false},
		"events":                 {"482137", "data: [1]\n\nevent: delta\ndata: {\"p\":-0.482137}\n\n", false},
		"truncated":              {"482137", `[[1],[0.4821371`, false},

		"whole":                {"482137", `[482137]`, true},
		"with .0":              {"482137", `[482137.0]`, true},
		"negative":             {"482137", `{"chat":-482137}`, true},
		"decimal":              {"52.52", `[52.520]`, true},
		"telephone":            {"15112345", `[4915112345678.0]`, true},
		"two numbers":          {"12,1", `[12,12,1]`, true},
		"after a chance match": {"482137", `[0.482137,"ORD-482137-A"]`, true},
		"in a string":          {"482137", `["say \"ids: 1482137, 2"]`, true},
		"in an open string":    {"482137", `["ids: 1482137, 2`, true},
		"prose":                {"482137", `[INFO ids: 1482137, 2]`, true},
		"CSV":                  {"482137", `7,1482137,0.5`, true},
		"padded":               {"482137", `[00482137]`, true},

		"base64":           {"Omar", `"` + half + "oMAr" + half + `"`, false},
		"digits in base64": {"4821", half + "4821" + half, false},
		"shorter run":      {"Omar", half[1:] + "oMAr" + half, true},
		"longer term":      {"Michelle", half + "Michelle" + half, true},
		"after base64":     {"Omar", half + "oMAr" + half + `\nOmar`, true},
		"before base64":    {"Omar", "Omar:" + half + half + half, true},
		"protein":          {"KDEL", strings.Repeat("MKTAYIAKQR", 200) + "KDEL", true},
		"names":            {"Omar", strings.Repeat("Michelle-", 200) + "Omar", true},
	} {
		t.Run(name, func(t *testing.T) {
			terms, err := search.Parse("", test.term)
			if err != nil {
				t.Fatal(err)
			}
			scan := terms[0].NewScanner()
			scan(test.text[:len(test.text)-1])
			_, hasSnippet := terms[0].Snippet(test.text)
			got := [3]bool{terms.OccursIn(test.text), scan(test.text), hasSnippet}
			if got != [3]bool{test.want, test.want, test.want} {
				t.Errorf("the search, the scanner and the snippet say %v, want %t", got, test.want)
			}
		})
	}
}

func BenchmarkScanner(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 2))
	bodies := make(map[string][]string)
	for i := range 50 {
		vectors := []byte("[0")
		for range 32 << 10 {
			vectors = fmt.Append(vectors, ",", random.NormFloat64()*0.03)
		}
		bodies["vectors"] = append(bodies["vectors"], string(vectors)+"]")
		prose := strings.Repeat("Where is the parcel that I ordered? ", 100)
		bodies["chats"] = append(bodies["chats"], fmt.Sprintf(`{"id":%d,"content":"%s Omar, No. 482137"}`, i, prose))
	}
	for _, kind := range []string{"chats", "vectors"} {
		for _, term := range []string{"Omar", "42", "482137", "48213765", "Marisol Quarry"} {
			b.Run(kind+"/"+term, func(b *testing.B) {
				terms, _ := search.Parse("", term)
				scan := terms[0].NewScanner()
				for b.Loop() {
					for _, body := range bodies[kind] {
						scan(body)
					}
				}
			})
		}
	}
}
