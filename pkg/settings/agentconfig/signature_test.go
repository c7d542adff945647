/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"bytes"
	"crypto/ed25519"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestVerify(t *testing.T) {
	rootKey := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize))
	otherRootKey := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{2}, ed25519.SeedSize))

	type state struct {
		root   string
		poll   agentconfig.Poll
		signed agentconfig.SignedSettings
	}
	sign := func(key ed25519.PrivateKey, poll agentconfig.Poll) agentconfig.SignedSettings {
		return agentconfig.Sign(key, poll, "2", []byte("payload: None"))
	}
	tests := map[string]struct {
		change    func(*state)
		wantValid bool
	}{
		"unchanged":           {change: func(*state) {}, wantValid: true},
		"other root":          {change: func(s *state) { s.signed = sign(otherRootKey, s.poll) }},
		"no root":             {change: func(s *state) { s.root = "" }},
		"other namespace":     {change: func(s *state) { s.poll.Service = "bank/churn" }},
		"other service":       {change: func(s *state) { s.poll.Service = "shop/fraud" }},
		"replayed":            {change: func(s *state) { s.poll.Nonce = "later" }},
		"other previous ETag": {change: func(s *state) { s.poll.ETag = "3" }},
		"altered ETag":        {change: func(s *state) { s.signed.ETag = "3" }},
		"altered settings":    {change: func(s *state) { s.signed.YAML = []byte("payload: All") }},
		"no signature":        {change: func(s *state) { s.signed.Signature = "" }},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			poll := agentconfig.Poll{Service: "shop/churn", Nonce: "nonce", ETag: "1"}
			s := state{root: agentconfig.FormatRoot(rootKey), poll: poll, signed: sign(rootKey, poll)}
			test.change(&s)

			if err := s.signed.Verify(s.root, s.poll); (err == nil) != test.wantValid {
				t.Errorf("got error %v, want valid: %t", err, test.wantValid)
			}
		})
	}
}
