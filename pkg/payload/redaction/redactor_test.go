/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"regexp"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

var labels = redaction.Labels{Fields: "--redact", Values: "--redact-values", Patterns: "--redact-pattern"}

func TestErrorsNameTheFlagAndTheRemedy(t *testing.T) {
	for _, test := range []struct {
		kinds, patterns []string
		want            string
	}{
		{kinds: []string{"email", "name"}, want: `^--redact-values: .*"name".* use email, phone, .*, secret`},
		{patterns: []string{`E\d+`}, want: `^--redact-pattern .* write NAME=REGEXP`},
		{patterns: []string{`=E\d+`}, want: `^--redact-pattern .* write NAME=REGEXP`},
		{patterns: []string{`staff-id=E\d+`}, want: `^--redact-pattern .* letters, digits and underscores`},
		{patterns: []string{`ID=(?<=E)\d+`}, want: `^--redact-pattern .* use RE2 syntax`},
		{patterns: []string{`ID=\d*`}, want: `^--redact-pattern .* empty string: require a character`},
		{patterns: []string{`ID=`}, want: `^--redact-pattern .* empty string`},
	} {
		_, err := redaction.New(redaction.Rules{Values: test.kinds, Patterns: test.patterns}, labels)
		if err == nil || !regexp.MustCompile(test.want).MatchString(err.Error()) {
			t.Errorf("New(%q, %q) = %v, want %s", test.kinds, test.patterns, err, test.want)
		}
	}
}
