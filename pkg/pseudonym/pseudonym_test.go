/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package pseudonym

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	secret = "made-up-key-of-at-least-32-bytes-0123"
	ada    = "psn_21fb27e7_7d959135470e030991e16086f7eb7a64"
)

// Stored rows contain these values, so they must never change. They were computed with openssl dgst -sha256 -hmac.
func TestFrozenPseudonyms(t *testing.T) {
	key, err := ParseKey([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{
		"ada@example.com":  ada,
		"Ada@Example.COM":  ada,
		" ada@example.com": "psn_21fb27e7_46637ef536ff858c975a5fefa982e742",
		"Ada":              "psn_21fb27e7_7c19b7627be013efe5e9b84c619bdbbd",
		"ada":              "psn_21fb27e7_5b02527ece6120455380da52c3901f7b",
		"12345":            "psn_21fb27e7_9c30d9df3f141074467af1c7b1a183a0",
		"\u00c9@x":         "psn_21fb27e7_23cdd27751a7961a91d5effe54596266",
		"E\u0301@x":        "psn_21fb27e7_f2f358c12c8e80342b8a345dd0d1fd40",
		ada:                ada,
		"":                 "",
	} {
		if got := key.Pseudonym(value); got != want {
			t.Errorf("Pseudonym(%q) = %q, want %q", value, got, want)
		}
	}
	if id := KeyID(ada); id != key.ID() || id != "21fb27e7" {
		t.Errorf("KeyID() = %q, and the key's ID is %q", id, key.ID())
	}
}

func TestOtherValuesAreNoPseudonyms(t *testing.T) {
	for _, value := range []string{
		"", Prefix, ada + "0", ada[:Length-1], strings.ToUpper(ada), ada[:20] + "@" + ada[21:], ada[:6] + "g" + ada[7:],
		ada[:12] + "0" + ada[13:], ada[:11] + "_0" + ada[13:], ada[:30] + "_" + ada[31:],
	} {
		if Is(value) {
			t.Errorf("Is(%q) = true", value)
		}
	}
}

func TestReadKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if _, err := ReadKey(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file gives %v", err)
	}
	for name, test := range map[string]struct{ content, wantErr string }{
		"plain":                     {content: secret},
		"line feed":                 {content: secret + "\n"},
		"Windows line break":        {content: secret + "\r\n"},
		"32 bytes":                  {content: secret[:32] + "\n"},
		"31 bytes and a line break": {content: secret[:31] + "\n", wantErr: "has 31 bytes"},
		"empty":                     {wantErr: "has 0 bytes"},
		"too large":                 {content: strings.Repeat("k", maxKeyBytes+1), wantErr: "more than"},
	} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(path, []byte(test.content), 0o600); err != nil {
				t.Fatal(err)
			}
			key, err := ReadKey(path)
			switch {
			case test.wantErr != "":
				if err == nil || !strings.Contains(err.Error(), test.wantErr) {
					t.Errorf("the error is %v, want %q", err, test.wantErr)
				}
			case err != nil:
				t.Error(err)
			case (key.Pseudonym("ada@example.com") == ada) != strings.HasPrefix(test.content, secret):
				t.Errorf("the pseudonym is %s", key.Pseudonym("ada@example.com"))
			}
		})
	}
}
