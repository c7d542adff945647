/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var fragments = strings.Split("a@example.com|+1 415 555 0132|(415) 555-0132|(+46) (0)8 571 234 56|4155550132|555 0100|"+
	"4111 1111 1111 1111|4111\u00a01111\u20111111 1111|219-09-9999|219099999|DE89 3704 0044 0532 0130 00|8.8.8.8|"+
	"81.2.69.160|2001:db8::1|abc:1:2:3::|sk-aB3dE5gH7jK9mN1pQ3sT5|AQ.aB3dE5gH7jK9mN1pQ3sT5aB3dE5gH7jK9|bEARER 1a2b3c4d|"+
	"Authorization: Basic dXNlcg==|eyJh.eyJz.c2|db://u:pw@h|curl -u a:b1|"+
	"r8_aB3dE5gH7jK9mN1pQ3sT5aB3dE5gH7jK9|csk-aB3dE5gH7jK9mN1pQ3sT5aB3dE5gH7jK9|glpat-aB3dE5gH7jK9mN1pQ3sT5|"+
	"T-123456|AB123456|GRÖSSE|größe|s\u212aip|年齢|phone|SSN|card|"+
	"ip|\\n|\\|\xff|\n| | | |-|.|(|)|+|/|:|0|1|5|a|x|é", "|")

func randomText(random *rand.Rand) (text string) {
	for range random.IntN(12) {
		text += fragments[random.IntN(len(fragments))]
	}
	return text
}

// findEverywhere is findKinds without the sieve.
func findEverywhere(f *Finder, text string) (found []Match) {
	var resume [len(rules)]int
	for i := 0; i < len(text); i = nextToken(text, i) {
		for _, index := range f.rulesByByte[text[i]] {
			if start, end := rules[index].find(text, i); start < end && i >= resume[index] {
				kind := rules[index].kind
				found = append(found, Match{Start: start, End: end, Placeholder: placeholders[kind], Rule: kind})
				resume[index] = end
			}
		}
	}
	return found
}

func TestSieveMissesNoValue(t *testing.T) {
	random := rand.New(rand.NewPCG(178, 1))
	for kinds := range slices.Chunk(Kinds(), 1) {
		for _, kinds := range [][]string{kinds, Kinds()} {
			finder, _ := NewFinder(kinds, nil)
			for range 2000 {
				s := search{Finder: finder, text: randomText(random)}
				s.findKinds(0, len(s.text))
				if want := findEverywhere(finder, s.text); !slices.Equal(s.found, want) {
					t.Fatalf("%v in %q: got %v, want %v", kinds, s.text, s.found, want)
				}
				revealed := finder.FindAfter("ssn card ip phone", s.text)
				if len(revealed) > len(s.found) && !s.mayNeedLabel {
					t.Fatalf("%v: a label reveals %v in %q, which was ruled out", kinds, revealed, s.text)
				}
			}
		}
	}
}

func TestWindowsMissNoMatch(t *testing.T) {
	random := rand.New(rand.NewPCG(178, 2))
	for _, expr := range []string{
		`T-[0-9]{6}`, `\b[A-Z]{2}[0-9]{6}\b`, `(?i)größe|sk\w+`, `^\d+$`, `(?m)^[a-z]+@\S+$`, `\p{Han}{2}.`, `\b|xx`,
		`[^a-z ]{9,}`, `\B1\d`, `\x{FFFD}a`, `(?s)a.*5`, `(?i)ssn`,
	} {
		p, err := parsePattern("P=" + expr)
		if err != nil {
			t.Fatal(err)
		}
		for range 2000 {
			s := search{Finder: new(Finder), text: randomText(random)}
			s.findPattern(p)
			var want []Match
			for _, span := range p.regexp.FindAllStringIndex(s.text, -1) {
				if span[0] < span[1] {
					want = append(want, Match{Start: span[0], End: span[1], Placeholder: "<P>", Rule: p.rule})
				}
			}
			if !slices.Equal(s.found, want) {
				t.Fatalf("%s in %q: got %v, want %v", expr, s.text, s.found, want)
			}
		}
	}
}
