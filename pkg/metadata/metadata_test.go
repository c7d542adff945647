/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"fmt"
	"strings"
	"testing"
)

func TestDefaultName(t *testing.T) {
	for key, want := range map[string]string{
		"team":                    "team",
		"example.com/team":        "team",
		"example.com/Cost-Center": "costcenter",
		"data_class.v2":           "dataclassv2",
		"example.com/日本":          "",
		"":                        "",
	} {
		if got := DefaultName(key); got != want {
			t.Errorf("DefaultName(%q) = %q, want %q", key, got, want)
		}
	}
}

func TestValidateName(t *testing.T) {
	for _, test := range []struct {
		name  string
		valid bool
	}{
		{"team", true},
		{"t", true},
		{"v2", true},
		{strings.Repeat("a", MaxNameLength), true},
		{strings.Repeat("a", MaxNameLength+1), false},
		{"", false},
		{"2v", false},
		{"Team", false},
		{"cost-center", false},
		{"id", false},
		{"traceparent", false},
		{"correlationid", false},
		{"knativearrivaltime", false},
		{"requestid", false},
	} {
		if err := ValidateName(test.name); (err == nil) != test.valid {
			t.Errorf("ValidateName(%q) = %v, want valid: %t", test.name, err, test.valid)
		}
	}
}

func TestValidateValue(t *testing.T) {
	for what, test := range map[string]struct {
		value string
		valid bool
	}{
		"plain text":          {"ai-platform", true},
		"nothing":             {"", true},
		"punctuation":         {`a"b, c=d;$(X) 50%`, true},
		"any script":          {"東京 🚀", true},
		"the longest":         {strings.Repeat("x", MaxValueBytes), true},
		"too long":            {strings.Repeat("x", MaxValueBytes+1), false},
		"a newline":           {"a\nb", false},
		"a tab":               {"a\tb", false},
		"a delete character":  {"a\x7fb", false},
		"a C1 control":        {"a\u0085b", false},
		"a noncharacter":      {"a\ufffeb", false},
		"a noncharacter pair": {"a\U0001ffffb", false},
		"broken UTF-8":        {"a\xffb", false},
	} {
		err := ValidateValue(test.value)
		if (err == nil) != test.valid {
			t.Errorf("%s: ValidateValue = %v, want valid: %t", what, err, test.valid)
		}
		if err != nil && len(test.value) < 100 && strings.Contains(err.Error(), test.value) {
			t.Errorf("%s: the message quotes the value: %v", what, err)
		}
	}
}

func TestASetTakesWhatAnEventCanCarry(t *testing.T) {
	long := strings.Repeat("x", MaxValueBytes)
	var many []string
	for i := range MaxAttributes + 1 {
		many = append(many, fmt.Sprintf("a%d=1", i))
	}
	for what, test := range map[string]struct {
		given   []string
		refused int
	}{
		"a line break":       {[]string{"a=1\n2", "b=2"}, 0},
		"a name twice":       {[]string{"a=1", "a=2", "b=3=4"}, 1},
		"a reserved name":    {[]string{"id=1", "b="}, 0},
		"no name":            {[]string{"=1", "b=2"}, 0},
		"no equals sign":     {[]string{"a", "b=2"}, 0},
		"too much in all":    {[]string{"a=" + long, "b=" + long, "c=" + long, "d=" + long, "e=1"}, 3},
		"no value, no bytes": {[]string{"z=", "a=" + long[1:], "b=" + long[1:], "c=" + long[1:], "d=" + long[1:], "e=", "f=1"}, 6},
		"too many":           {many, MaxAttributes},
	} {
		set := make(Set)
		for i, argument := range test.given {
			name, value, _ := strings.Cut(argument, "=")
			if err := set.AddArgument(argument); (err != nil) != (i == test.refused) || err == nil && set[name] != value {
				t.Errorf("%s: argument %d: %v", what, i, err)
			}
		}
		if len(set) != len(test.given)-1 {
			t.Errorf("%s: the set is %v", what, set)
		}
	}
}

func TestDenylist(t *testing.T) {
	list := Denylist{"kubectl.kubernetes.io/*", "*secret*", "exact", "a*b*c"}
	for key, denied := range map[string]bool{
		"kubectl.kubernetes.io/last-applied-configuration": true,
		"example.com/my-SECRET-key":                        true,
		"exact":                                            true,
		"exactly":                                          false,
		"axxbxxc":                                          true,
		"abc":                                              true,
		"acb":                                              false,
		"ab":                                               false,
		"team":                                             false,
		"kubernetes.io/kubectl":                            false,
	} {
		if _, got := list.Match(key); got != denied {
			t.Errorf("Match(%q) = %t, want %t", key, got, denied)
		}
	}
}
