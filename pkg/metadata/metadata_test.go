/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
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

func TestAcceptOmitsInvalidAttributes(t *testing.T) {
	long := strings.Repeat("x", MaxValueBytes)
	for what, test := range map[string]struct {
		given, want []Attribute
		refused     int
	}{
		"nothing":               {nil, nil, 0},
		"what can":              {[]Attribute{{"a", "1"}, {"b", "2"}}, []Attribute{{"a", "1"}, {"b", "2"}}, 0},
		"a line break":          {[]Attribute{{"a", "1\n2"}, {"b", "2"}}, []Attribute{{"b", "2"}}, 1},
		"a name twice":          {[]Attribute{{"a", "1"}, {"a", "2"}, {"b", "3"}}, []Attribute{{"a", "1"}, {"b", "3"}}, 1},
		"a reserved name":       {[]Attribute{{"id", "1"}, {"b", "2"}}, []Attribute{{"b", "2"}}, 1},
		"no name":               {[]Attribute{{"", "1"}, {"b", "2"}}, []Attribute{{"b", "2"}}, 1},
		"too much in all":       {[]Attribute{{"a", long}, {"b", long}, {"c", long}, {"d", long}, {"e", "1"}}, []Attribute{{"a", long}, {"b", long}, {"c", long}, {"e", "1"}}, 1},
		"nothing that is valid": {[]Attribute{{"id", "1"}}, nil, 1},
	} {
		got, refused := Accept(test.given)
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want, +got): %s", what, diff)
		}
		if len(refused) != test.refused {
			t.Errorf("%s: refused %v, want %d", what, refused, test.refused)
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

func TestHeadersCountByNumber(t *testing.T) {
	var set Set
	for i := range MaxAttributes - 1 {
		if err := set.Reserve(fmt.Sprintf("a%d", i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := set.Reserve("a0"); err == nil {
		t.Error("a name is reserved twice")
	}
	if err := set.Add(Attribute{"a0", "x"}); err == nil {
		t.Error("a reserved name is added")
	}
	if err := set.Add(Attribute{"b", strings.Repeat("x", MaxValueBytes)}); err != nil {
		t.Errorf("the names of headers take bytes: %v", err)
	}
	if err := set.Add(Attribute{"c", "x"}); err == nil {
		t.Error("there are 33 attributes")
	}
	if err := set.Reserve("c"); err == nil {
		t.Error("there are 33 attributes")
	}
}
