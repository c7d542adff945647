/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

func TestBaggageValue(t *testing.T) {
	const invalid = "invalid"
	for baggage, want := range map[string]string{
		"":                                   "",
		"tenant=acme":                        "acme",
		"a=1,\ttenant = acme%20labs ;ttl=5":  "acme labs",
		"tenant=a+b==":                       "a+b==",
		"tenant=a%2Cb%3Bc,user=ada":          "a,b;c",
		"tenant=Z%C3%BCrich%FF":              "Zürich\uFFFD",
		"tenant=client, tenant=gateway":      "gateway",
		"other=100%,,broken,tenant=acme":     "acme",
		"Tenant=a,subtenant=b,a=1;tenant=c":  "",
		"a=tenant=b,tenant,tenant;x=1,b=100": "",
		"tenant=100%":                        invalid,
	} {
		got, isValid := metadata.BaggageValue(baggage, "tenant")
		if !isValid {
			got = invalid
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", baggage, got, want)
		}
	}
}

func TestScale(t *testing.T) {
	for _, test := range []struct {
		value  string
		factor int32
		want   string
	}{
		{"0.9904", 1000, "990"}, {"0.8005", 1000, "801"}, {"0.285", 100, "29"}, {"-0.285", 100, "-29"},
		{"9.9e-1", 1000, "990"}, {"-0.0001", 1000, "0"}, {"1e-999999999", 1, "0"},
		{"2147483647.4", 1, "2147483647"}, {"2147483647.5", 1, ""}, {"-2147483648", 1, "-2147483648"},
		{"-2147483649", 1, ""}, {"1e308", 1000, ""}, {"1e999", 1, ""},
		{"NaN", 1, ""}, {"Infinity", 1, ""}, {"true", 1, ""}, {"0,5", 10, ""}, {"12ms", 1, ""},
	} {
		if got, ok := metadata.Scale(test.value, test.factor); ok != (test.want != "") || (ok && got != test.want) {
			t.Errorf("%s times %d: got %q and %t, want %q", test.value, test.factor, got, ok, test.want)
		}
	}
}

func TestDeniedBaggageHeaderDeniesItsMembers(t *testing.T) {
	denied := metadata.Denylist{"baggage"}
	if _, isDenied := denied.MatchSource(metadata.Source{Baggage: "tenant"}); !isDenied {
		t.Error("the member is not denied")
	}
	if _, isDenied := denied.MatchSource(metadata.Source{Header: "tenant"}); isDenied {
		t.Error("another header is denied")
	}
}

func TestStepsOfAPath(t *testing.T) {
	for path, want := range map[string]string{
		"self-harm/intent.hate speech": "field responseField", "a.*.b": "responseField", "*.*": "responseField",
		"a*": "", "a.**": "", "a. b": "", "a .b": "", "a\tb": "", "a..b": "", "a?": "", "a|b": "", "a.#": "", `a"`: "", "a+b": "",
	} {
		var got []string
		for _, source := range []metadata.Source{{Field: path}, {ResponseField: path}} {
			if source.Validate() == nil {
				got = append(got, source.Kinds()...)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got valid as %v, want %q", path, got, want)
		}
	}
}

func TestDeniedPaths(t *testing.T) {
	denylist := append(metadata.DefaultDenylist(), "results.3.pay", "*.12.tax", "*v1*")
	for path, want := range map[string]bool{
		"results.*.pay": true, "a.*.tax": true, "*.*.tax": true, "api key": true, "a.*.access/key": true,
		"results.2.pay": false, "results.*.payer": false, "a.*.v2": false, "hate speech": false,
	} {
		if pattern, got := denylist.MatchSource(metadata.Source{ResponseField: path}); got != want {
			t.Errorf("%s: got denied=%t by %q", path, got, pattern)
		}
	}
}

func TestCountOfTokensGetsAScale(t *testing.T) {
	const denied = -1
	denylist := metadata.DefaultDenylist()
	for source, want := range map[metadata.Source]int32{
		{ResponseHeader: "X-Compute-Tokens"}: 1, {Header: "x-refresh-tokens"}: 1, {Field: "usage.audioTokens"}: 1,
		{ResponseField: "usage.audio_tokens", Scale: 10}: 10, {Field: "max_tokens"}: 0, {Header: "X-Tenant"}: 0,
		{Header: "X-Secret-Tokens"}: denied, {Header: "X-Token", Scale: 1}: denied, {Field: "tokens.0"}: denied,
		{Baggage: "audio_tokens", Scale: 1}: denied,
	} {
		scaled := denylist.ScaleTokenCount(source)
		got := scaled.Scale
		if _, isDenied := denylist.MatchSource(scaled); isDenied {
			got = denied
		}
		if got != want {
			t.Errorf("%+v: got %d, want %d", source, got, want)
		}
	}
	if got := (metadata.Denylist{"*secret*"}).ScaleTokenCount(metadata.Source{Header: "X-Compute-Tokens"}); got.Scale != 0 {
		t.Errorf("got %+v from a list without *token*", got)
	}
}
