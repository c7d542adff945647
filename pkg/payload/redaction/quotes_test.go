/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

func pick[T any](random *rand.Rand, list ...T) T {
	return list[random.IntN(len(list))]
}

// A value's verdict depends neither on its first character, nor on the length of its line, nor on its place there.
func TestQuotedValueIsMaskedAnywhereInItsLine(t *testing.T) {
	formats := []struct{ opening, field, separator string }{
		{"Got [{", `'%s': '%s'`, ", "}, {"Row(", `%s='%s'`, ", "}, {"<row ", `%s="%s"`, " "}, {"x = {", `%s:"%s"`, ","},
		{"Cut: ", `"%s":"%s"`, ","}, {"Log: ", `\"%s\": \"%s\"`, ", "}, {"", "%s: `%s`", "; "}, {"", `%s = """%s"""`, " "},
		{`A 15" screen, the dogs' bowl: `, `%s: "%s"`, " "}, {`He said "so `, `%s='%s'`, " "},
	}
	firsts := []rune("+€£%.,;:)]} \u00a0a7-$(")
	redactor := newRedactor(t, redaction.Rules{Fields: []string{"phone"}})
	random := rand.New(rand.NewPCG(187, 1))
	for range 3000 {
		format := pick(random, formats...)
		var fields []string
		for range random.IntN(1 << random.IntN(7)) {
			note := strings.Repeat("asks for a call ", random.IntN(4)) + pick(random, "", "it's", "a=", "(", "plan b")
			fields = append(fields, fmt.Sprintf(format.field, "note", note))
		}
		value := string(pick(random, firsts...)) + "49151" + pick(random, "", "", " €", "==", " ")
		fields = slices.Insert(fields, random.IntN(len(fields)+1), fmt.Sprintf(format.field, "phone", value))
		text := format.opening + strings.Join(fields, format.separator)
		if got := redactor.Text(text); strings.Contains(got, "49151") || strings.Count(got, "note") != len(fields)-1 {
			t.Fatalf("%q became %q", text, got)
		}
	}
}

func TestPromptForAPasswordStaysAnywhereInItsLine(t *testing.T) {
	redactor := newRedactor(t, redaction.Rules{Values: []string{"secret"}})
	for count := range 60 {
		text := strings.Repeat(`say("hi"); `, count) + `pin = input("Password: "); say("bye")`
		if got := redactor.Text(text); got != text {
			t.Fatalf("%q became %q", text, got)
		}
	}
}
