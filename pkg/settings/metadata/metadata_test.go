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
	wantNames := map[string]string{
		"team":                    "team",
		"example.com/team":        "team",
		"example.com/Cost-Center": "costcenter",
		"data_class.v2":           "dataclassv2",
		"example.com/日本":          "",
		"":                        "",
	}
	for key, want := range wantNames {
		if got := DefaultName(key); got != want {
			t.Errorf("DefaultName(%q) = %q, want %q", key, got, want)
		}
	}
}

func TestValidateName(t *testing.T) {
	validNames := []string{"team", "t", "v2", "agent", "gen", "mc", "mymcp", "side", strings.Repeat("a", MaxNameLength)}
	for _, name := range validNames {
		if err := ValidateName(name); err != nil {
			t.Errorf("ValidateName(%q) = %v, want nil", name, err)
		}
	}

	invalidNames := []string{
		// Malformed.
		strings.Repeat("a", MaxNameLength+1), "", "2v", "Team", "cost-center",
		// Reserved.
		"id", "traceparent", "clienttraceparent", "correlationid", "knativearrivaltime", "requestid",
		// Reserved for later releases.
		"genaiprovider", "mcp", "mcpserver", "sidenotenode",
	}
	for _, name := range invalidNames {
		if ValidateName(name) == nil {
			t.Errorf("ValidateName(%q) = nil, want an error", name)
		}
	}
}

func TestValidateValue(t *testing.T) {
	tests := map[string]struct {
		value   string
		wantErr bool
	}{
		"ASCII":                      {value: "ai-platform"},
		"empty":                      {value: ""},
		"punctuation":                {value: `a"b, c=d;$(X) 50%`},
		"non-ASCII":                  {value: "東京 🚀"},
		"maximum length":             {value: strings.Repeat("x", MaxValueBytes)},
		"too long":                   {value: strings.Repeat("x", MaxValueBytes+1), wantErr: true},
		"newline":                    {value: "a\nb", wantErr: true},
		"tab":                        {value: "a\tb", wantErr: true},
		"DEL":                        {value: "a\x7fb", wantErr: true},
		"C1 control character":       {value: "a\u0085b", wantErr: true},
		"noncharacter":               {value: "a\ufffeb", wantErr: true},
		"supplementary noncharacter": {value: "a\U0001ffffb", wantErr: true},
		"invalid UTF-8":              {value: "a\xffb", wantErr: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			err := ValidateValue(test.value)
			if (err != nil) != test.wantErr {
				t.Errorf("got error %v, want error: %t", err, test.wantErr)
			}
			if err != nil && strings.Contains(err.Error(), test.value) {
				t.Errorf("got error %q, want one that does not contain the value", err)
			}
		})
	}
}

func TestValidateHeader(t *testing.T) {
	validNames := []string{"X-Tenant", "x-tenant", "User-Agent", "Host", "x_y.z~1", "Authorization-Scheme"}
	for _, name := range validNames {
		if err := ValidateHeader(name); err != nil {
			t.Errorf("ValidateHeader(%q) = %v, want nil", name, err)
		}
	}

	invalidNames := []string{
		// Malformed.
		"", "a b", "a:b", "ä", "a\n", strings.Repeat("a", 257),
		// Credentials.
		"Authorization", "authorization", "PROXY-Authorization", "Cookie", "set-cookie",
	}
	for _, name := range invalidNames {
		if ValidateHeader(name) == nil {
			t.Errorf("ValidateHeader(%q) = nil, want an error", name)
		}
	}
}

func TestSetAddArgument(t *testing.T) {
	maxValue := strings.Repeat("x", MaxValueBytes)
	// Four of these, each with a one-letter name, add up to exactly MaxTotalBytes.
	quarterValue := strings.Repeat("x", MaxTotalBytes/4-1)
	var tooManyArgs []string
	for i := range MaxAttributes + 1 {
		tooManyArgs = append(tooManyArgs, fmt.Sprintf("a%d=1", i))
	}

	// In each case, exactly one argument is rejected and all others are added.
	tests := map[string]struct {
		args          []string
		rejectedIndex int
	}{
		"newline in value":    {args: []string{"a=1\n2", "b=2"}, rejectedIndex: 0},
		"duplicate name":      {args: []string{"a=1", "a=2", "b=3=4"}, rejectedIndex: 1},
		"reserved name":       {args: []string{"id=1", "b="}, rejectedIndex: 0},
		"empty name":          {args: []string{"=1", "b=2"}, rejectedIndex: 0},
		"missing equals sign": {args: []string{"a", "b=2"}, rejectedIndex: 0},
		"too many attributes": {args: tooManyArgs, rejectedIndex: MaxAttributes},
		"total size exceeded": {
			args:          []string{"a=" + maxValue, "b=" + maxValue, "c=" + maxValue, "d=" + maxValue, "e=1"},
			rejectedIndex: 3,
		},
		"empty values do not count toward the total size": {
			args: []string{
				"z=", "a=" + quarterValue, "b=" + quarterValue, "c=" + quarterValue, "d=" + quarterValue, "e=", "f=1",
			},
			rejectedIndex: 6,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			set := make(Set)
			for i, arg := range test.args {
				err := set.AddArgument(arg)
				if wantErr := i == test.rejectedIndex; (err != nil) != wantErr {
					t.Errorf("argument %d: got error %v, want error: %t", i, err, wantErr)
				}

				attribute, value, _ := strings.Cut(arg, "=")
				if err == nil && set[attribute] != value {
					t.Errorf("argument %d: got value %q, want %q", i, set[attribute], value)
				}
			}

			if got, want := len(set), len(test.args)-1; got != want {
				t.Errorf("got %d attributes, want %d", got, want)
			}
		})
	}
}

func TestTokensOfAnLLMAreNoSecrets(t *testing.T) {
	for wantDenied, keys := range map[bool][]string{
		false: {
			"max_tokens", "maxTokens", "MAXTOKENS", "example.com/max-tokens", "X-Max-Tokens", "max_completion_tokens",
			"generationConfig.maxOutputTokens", "parameters.max_new_tokens", "thinking.budget_tokens", "tokenizer",
			"example.com/tokenizer-name", "token-limit", "eos_token",
		},
		true: {
			"token", "tokens", "hf-token", "accessToken", "api-tokens", "admin-tokens", "minimax-tokens", "tokenizer-token",
			"max_tokens.token", "token.example.com/max-tokens", "tokenizer-secret", "tokenizer_api_key", "toKen", "token-country",
		},
	} {
		for _, key := range keys {
			if _, isDenied := DefaultDenylist().Match(key); isDenied != wantDenied {
				t.Errorf("%s: got denied %t, want %t", key, isDenied, wantDenied)
			}
		}
	}
	if _, isDenied := (Denylist{"*token*", "*tokenizer*"}).Match("tokenizer"); !isDenied {
		t.Error("an administrator cannot deny tokenizer")
	}
}

func TestDenylistMatch(t *testing.T) {
	denylist := Denylist{"kubectl.kubernetes.io/*", "*secret*", "exact", "a*b*c"}

	deniedKeys := []string{
		"kubectl.kubernetes.io/last-applied-configuration", "example.com/my-SECRET-key", "exact", "axxbxxc", "abc",
	}
	for _, key := range deniedKeys {
		if _, denied := denylist.Match(key); !denied {
			t.Errorf("Match(%q): got no match, want a match", key)
		}
	}

	allowedKeys := []string{"exactly", "acb", "ab", "team", "kubernetes.io/kubectl"}
	for _, key := range allowedKeys {
		if pattern, denied := denylist.Match(key); denied {
			t.Errorf("Match(%q) = %q, want no match", key, pattern)
		}
	}
}
