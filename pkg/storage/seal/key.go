/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package seal

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"

	"golang.org/x/mod/sumdb/note"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const keyName = "sidenote"

// PublicKey checks the seals of one chain.
type PublicKey struct {
	text     string
	verifier note.Verifier
}

// ParsePublicKey parses the result of [PublicKey.String], or an Ed25519 public key in PEM. The error matches
// [table.ErrInvalid].
func ParsePublicKey(text string) (*PublicKey, error) {
	if block, _ := pem.Decode([]byte(text)); block != nil {
		parsed, _ := x509.ParsePKIXPublicKey(block.Bytes) // The check of the type covers an error.
		if key, isEd25519 := parsed.(ed25519.PublicKey); isEd25519 {
			return newPublicKey(key)
		}
	}
	text = strings.TrimSpace(text)
	verifier, err := note.NewVerifier(text)
	if err != nil {
		return nil, table.Invalidf("invalid public key: must be the content of sidenote.pub, or an Ed25519 public key in PEM")
	}
	return &PublicKey{text: text, verifier: verifier}, nil
}

// ParsePublicKeys returns the valid keys in a text that has one key in PEM, or one result of [PublicKey.String] in each
// line. The error matches [table.ErrInvalid] if there is anything else, or no key.
func ParsePublicKeys(text string) (keys []*PublicKey, err error) {
	if key, err := ParsePublicKey(text); err == nil {
		return []*PublicKey{key}, nil
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		key, lineErr := ParsePublicKey(line)
		if lineErr != nil {
			err = lineErr
			continue
		}
		keys = append(keys, key)
	}
	return keys, err
}

func newPublicKey(key ed25519.PublicKey) (*PublicKey, error) {
	text, err := note.NewEd25519VerifierKey(keyName, key)
	if err != nil {
		return nil, fmt.Errorf("encode the public key: %w", err)
	}
	return ParsePublicKey(text)
}

// String returns the key as one line: sidenote+ID+BASE64.
func (k *PublicKey) String() string {
	return k.text
}

// ID returns the 8 hexadecimal digits that name the key's chain.
func (k *PublicKey) ID() string {
	return fmt.Sprintf("%08x", k.verifier.KeyHash())
}

// PrivateKey signs seals.
type PrivateKey struct {
	public *PublicKey
	signer signer
}

// GenerateKey returns a new key for [ParsePrivateKey].
func GenerateKey() ([]byte, error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("generate a signing key: %w", err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the signing key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded}), nil
}

// ParsePrivateKey parses an Ed25519 key in PEM and PKCS #8, which OpenSSL, Helm and cert-manager can all generate. The
// error matches [table.ErrInvalid].
func ParsePrivateKey(content []byte) (*PrivateKey, error) {
	var parsed any
	if block, _ := pem.Decode(content); block != nil {
		parsed, _ = x509.ParsePKCS8PrivateKey(block.Bytes) // The check of the type covers an error.
	}
	key, isEd25519 := parsed.(ed25519.PrivateKey)
	if !isEd25519 {
		return nil, table.Invalidf(
			"invalid signing key: must be an Ed25519 key in PEM, as from 'openssl genpkey -algorithm ed25519'")
	}
	public, err := newPublicKey(key.Public().(ed25519.PublicKey))
	if err != nil {
		return nil, err
	}
	return &PrivateKey{public: public, signer: signer{Verifier: public.verifier, key: key}}, nil
}

// Public returns the key that checks this key's seals.
func (k *PrivateKey) Public() *PublicKey {
	return k.public
}

// signer is a note.Signer. The one in package note takes only keys in its own encoding.
type signer struct {
	note.Verifier
	key ed25519.PrivateKey
}

func (s signer) Sign(message []byte) ([]byte, error) {
	return ed25519.Sign(s.key, message), nil
}
