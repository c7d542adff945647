/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package terminal

import (
	"io"
	"strings"
	"testing"
)

func TestStyledTextIsEscaped(t *testing.T) {
	var out strings.Builder
	for want, writer := range map[string]io.Writer{
		`a\u001b[2J`:                          NewWriter(&out),
		"\x1b[31m" + `a\u001b[2J` + "\x1b[0m": &escapingWriter{out: &out, hasColor: true},
	} {
		out.Reset()
		if err := WriteStyled(writer, Red, "a\x1b[2J"); err != nil || out.String() != want {
			t.Errorf("got %q, %v, want %q", &out, err, want)
		}
	}
}

func TestSectionStylesOnlyItsHeading(t *testing.T) {
	var out strings.Builder
	err := WriteSection(&escapingWriter{out: &out, hasColor: true}, Bold, "a", "b\x1b[2J\n")
	if want := "\x1b[1ma\x1b[0m\n" + `b\u001b[2J` + "\n"; err != nil || out.String() != want {
		t.Errorf("got %q, %v, want %q", &out, err, want)
	}
}

func TestEnvironmentDisablesColor(t *testing.T) {
	for _, test := range []struct {
		goos string
		env  map[string]string
		want bool
	}{
		{goos: "linux", want: true},
		{goos: "linux", env: map[string]string{"NO_COLOR": "0"}},
		{goos: "darwin", env: map[string]string{"TERM": "dumb"}},
		{goos: "windows"},
		{goos: "windows", env: map[string]string{"WT_SESSION": "1"}, want: true},
	} {
		if got := allowsColor(test.goos, func(name string) string { return test.env[name] }); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}
