/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"slices"
	"strings"
	"testing"
)

func TestDefaultDeniedValuesMatchSecrets(t *testing.T) {
	// The fake credentials are concatenated so that secret scanners do not flag this file.
	body := strings.Repeat("aB3", 12)
	secrets := map[string]string{
		"private key":               "-----BEGIN " + "PRIVATE KEY-----",
		"RSA key on one line":       `x -----BEGIN ` + `RSA PRIVATE KEY-----\nMIIE`,
		"OpenSSH key":               "-----BEGIN " + "OPENSSH PRIVATE KEY-----",
		"PGP key":                   "-----BEGIN " + "PGP PRIVATE KEY BLOCK-----",
		"bearer token":              "Bearer " + "abcdefghij0123456789",
		"uppercase bearer token":    "authorization: BEARER  " + "abcdefghij0123456789==",
		"JWT":                       "eyJhbGciOiJIUzI1NiJ9" + ".eyJzdWIiOiIxIn0." + "c2lnbmF0dXJlLXNpZw",
		"JWE":                       "eyJhbGciOiJkaXIifQ" + ".." + "aXZpdml2aXZpdg.Y2lwaGVy.dGFn",
		"embedded JWT":              "token=x_eyJhbGciOiJIUzI1NiJ9" + ".eyJzdWIiOiIxIn0." + "c2lnbmF0dXJlLXNpZw;",
		"AWS key":                   "AKIA" + "IOSFODNN7EXAMPLE",
		"temporary AWS key":         "key ASIA" + "IOSFODNN7EXAMPLE,",
		"Google API key":            "AIza" + strings.Repeat("Sy", 17) + "x",
		"Google OAuth token":        "ya29." + body,
		"Azure account key":         "AccountKey=" + body + body,
		"Azure signature":           "https://a.blob/x?se=1&sig=" + body + "%2Baaaa",
		"GitHub token":              "ghp_" + body,
		"GitHub App token":          "ghs_" + body,
		"GitHub fine-grained token": "github_pat_" + body,
		"GitLab token":              "glpat-" + body,
		"Slack token":               "xoxb-" + "1234567890-abc",
		"Hugging Face token":        "hf_" + body,
		"OpenAI key":                "sk-proj-" + body,
		"Anthropic key":             "sk-ant-api03-" + body,
		"Stripe key":                "sk_live_" + body,
		"token after a letter":      "é" + "ghp_" + body,
	}

	deniedValues := DefaultDeniedValues()
	for name, secret := range secrets {
		if _, denied := deniedValues.Match(secret); !denied {
			t.Errorf("%s: got no match, want a match", name)
		}
	}
}

func TestDefaultDeniedValuesAllowOrdinaryValues(t *testing.T) {
	values := []string{
		"",
		"ai-platform",
		"ml-ops",
		"4711",
		"v2.1.0",
		"Zoë, 'the' \"team\" = $(X)",
		"bearer of good news",
		"the bearer",
		"550e8400-e29b-41d4-a716-446655440000",
		strings.Repeat("0f", 32),
		"eyJ",
		"a.b.c",
		"task-classification-of-long-documents-v2-final",
		"AKIA",
		"arn:aws:iam::123456789012:role/reader",
		"https://example.com/a?b=c&sign=1",
		"-----BEGIN CERTIFICATE-----",
		"sk-SK",
		"registry.example.com/team/model@sha256:" + strings.Repeat("ab", 32),
		"機械学習",
		"user@example.com",
	}

	deniedValues := DefaultDeniedValues()
	for _, value := range values {
		if pattern, denied := deniedValues.Match(value); denied {
			t.Errorf("Match(%q) = %s, want no match", value, pattern)
		}
	}
}

func TestParseDeniedValuesErrors(t *testing.T) {
	tests := map[string]struct {
		patterns []string
		wantErr  string
	}{
		"syntax error": {
			patterns: []string{"a", "("},
			wantErr:  "pattern 2: invalid RE2 regular expression",
		},
		"lookahead is not RE2": {
			patterns: []string{`(?=a)b`},
			wantErr:  "pattern 1: invalid RE2 regular expression",
		},
		"matches everything": {
			patterns: []string{"a*"},
			wantErr:  "denies every value",
		},
		"empty pattern": {
			patterns: []string{""},
			wantErr:  "denies every value",
		},
		"pattern too long": {
			patterns: []string{strings.Repeat("a", 513)},
			wantErr:  "pattern 1: too long (513 bytes): must be at most 512 bytes",
		},
		"too many patterns": {
			patterns: slices.Repeat([]string{"a"}, 65),
			wantErr:  "too many patterns (65): must have at most 64",
		},
		"invalid UTF-8": {
			patterns: []string{"\xff"},
			wantErr:  "not valid UTF-8",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := ParseDeniedValues(test.patterns)
			if err == nil || !strings.Contains(err.Error(), test.wantErr) {
				t.Errorf("got error %v, want one containing %q", err, test.wantErr)
			}
		})
	}
}
