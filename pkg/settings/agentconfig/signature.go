/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
)

// The HTTP headers that authenticate the response to a poll.
const (
	// NonceHeader is the request header that carries Poll.Nonce.
	NonceHeader = "Sidenote-Nonce"
	// SignatureHeader is the response header that carries SignedSettings.Signature.
	SignatureHeader = "Sidenote-Signature"
)

// KeylessETag marks the response to a poll without a key, which says that logging is off. Anyone can have that signed
// for a first Poll, so an agent with a key must reject it.
const KeylessETag = `"keyless"`

// Poll is an agent's request for its dynamic settings. A signature is valid for only one Poll.
type Poll struct {
	// Service is the Knative Service, as "<namespace>/<name>".
	Service string
	// Nonce is a random value that the agent never reuses, so that no earlier response can be replayed.
	Nonce string
	// ETag identifies the sidecar's current settings, or is empty. The server never signs settings older than these.
	ETag string
}

// SignedSettings is the response to a Poll.
type SignedSettings struct {
	// YAML holds the settings.
	YAML []byte
	// ETag identifies the settings in the next Poll.
	ETag string
	// Signature is an Ed25519 signature of the Poll, ETag and YAML, in base64.
	Signature string
}

// FormatRoot returns the public half of a root key, in the format of Config.SettingsRoot.
func FormatRoot(root ed25519.PrivateKey) string {
	return base64.StdEncoding.EncodeToString(root.Public().(ed25519.PublicKey))
}

// Sign returns the response to poll.
func Sign(root ed25519.PrivateKey, poll Poll, etag string, settingsYAML []byte) SignedSettings {
	signed := SignedSettings{YAML: settingsYAML, ETag: etag}
	signed.Signature = base64.StdEncoding.EncodeToString(ed25519.Sign(root, signed.message(poll)))
	return signed
}

// message returns the bytes to sign. Quoting keeps the fields apart.
func (s SignedSettings) message(poll Poll) []byte {
	return fmt.Appendf(nil, "sidenote settings v1\n%q\n%q\n%q\n%q\n%s",
		poll.Service, poll.Nonce, poll.ETag, s.ETag, s.YAML)
}

// Verify returns an error unless s is the response to poll, signed by root, which has the format of
// Config.SettingsRoot. Errors include nothing from s.
func (s SignedSettings) Verify(root string, poll Poll) error {
	rootKey, err := base64.StdEncoding.DecodeString(root)
	if err != nil || len(rootKey) != ed25519.PublicKeySize {
		return errors.New("--settings-root is missing or invalid: create a new Revision")
	}

	signature, err := base64.StdEncoding.DecodeString(s.Signature)
	if err != nil || len(signature) == 0 {
		return errors.New("the response is not signed: check that only Sidenote's controller answers at this URL")
	}
	if !ed25519.Verify(rootKey, s.message(poll), signature) {
		return errors.New("the signature does not match --settings-root and this request: " +
			"if the Secret settings-root was replaced, restore it or create a new Revision")
	}
	return nil
}
