/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
)

// A pattern that the fast check does not know would never match.
func TestFastCheckAdmitsEveryPatternOfCredentials(t *testing.T) {
	for _, pattern := range slices.Concat(credentialPatterns(), tokenCredentials, mcpCredentials) {
		body := `"x"`
		for _, name := range slices.Backward(strings.Split(pattern, ".")) {
			body = `{"` + name + `":` + body + `}`
		}
		if !MayHaveCredential(body) {
			t.Errorf("credentialHolders has no name of the pattern %s", pattern)
		}
	}
}

func TestFastCheckSparesTextsAndSchemas(t *testing.T) {
	for _, body := range []string{
		`{"content":"x = {\"password\": \"x\", \"headers\": {}} password: 1"}`,
		`{"tools":[{"parameters":{"properties":{"password":{"type":"string"}},"required":["password"]}}]}`,
		`{"logprobs":[{"token":"key"}],"\u003c\u00e9":1}`,
		`{"content":"[{'id': 1, 'topic': 'Reset password', 'sector': 'transport'}]"}`,
		`{"content":"\t\"fmt\"\n scan(\u0026line)\n cut(line, \":\")"}`,
		`":`, `:"`, `" :`, "",
	} {
		if MayHaveCredential(body) {
			t.Errorf("%s would be parsed", body)
		}
	}
}

func TestFastCheckSeesThroughEscapesCaseAndSeparators(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, name := range append(secretname.Suffixes(), "id_token") {
		for range 200 {
			var spelled strings.Builder
			for _, r := range name {
				if r == '_' {
					r = rune("_-. "[random.IntN(4)])
				}
				if random.IntN(2) == 0 {
					r = unicode.ToUpper(r)
				}
				if random.IntN(len(name)) == 0 {
					fmt.Fprintf(&spelled, `\u%04x`, r)
				} else {
					spelled.WriteRune(r)
				}
			}
			if body := `{"at":"1:2","` + spelled.String() + `":"x"}`; !MayHaveCredential(body) {
				t.Fatalf("found no credential in %s", body)
			}
		}
	}
}

// Each of these would take minutes if the check went to the end for each quote.
func TestFastCheckTakesLinearTimeForDeepEscapes(t *testing.T) {
	for _, escapes := range []int{15, 17, 31} {
		quote := strings.Repeat(`\`, escapes) + `"`
		if MayHaveCredential(`{"content":"` + strings.Repeat("["+quote+" ", 400_000) + `"}`) {
			t.Errorf("a text whose quotes have %d backslashes would be parsed", escapes)
		}
	}
}
