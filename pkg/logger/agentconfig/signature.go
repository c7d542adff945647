/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"time"
)

// The HTTP headers that authenticate the response to a poll.
const (
	// NonceHeader is the request header that carries Poll.Nonce.
	NonceHeader = "Sidenote-Nonce"
	// CertificateHeader is the response header that carries SignedSettings.Certificate.
	CertificateHeader = "Sidenote-Certificate"
	// SignatureHeader is the response header that carries SignedSettings.Signature.
	SignatureHeader = "Sidenote-Signature"
)

// SigningKeyLifetime is how long agents accept the signatures of a Signer.
const SigningKeyLifetime = 24 * time.Hour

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
	// Certificate is the X.509 certificate of the signing key, issued by the root key, in base64.
	Certificate string
	// Signature is an Ed25519 signature of the Poll, ETag and YAML, in base64.
	Signature string
}

// FormatRoot returns the public half of a root key, in the format of Config.SettingsRoot.
func FormatRoot(root ed25519.PrivateKey) string {
	return base64.StdEncoding.EncodeToString(root.Public().(ed25519.PublicKey))
}

// Signer signs settings with a short-lived key. It is safe for concurrent use.
type Signer struct {
	key         ed25519.PrivateKey
	certificate string
}

// NewSigner generates a signing key and certifies it with root. The key expires SigningKeyLifetime after now.
func NewSigner(root ed25519.PrivateKey, now time.Time) (*Signer, error) {
	publicKey, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate signing key: %w", err)
	}
	template := &x509.Certificate{
		NotBefore: now,
		NotAfter:  now.Add(SigningKeyLifetime),
		KeyUsage:  x509.KeyUsageDigitalSignature,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, new(x509.Certificate), publicKey, root)
	if err != nil {
		return nil, fmt.Errorf("certify signing key: %w", err)
	}
	return &Signer{key: key, certificate: base64.StdEncoding.EncodeToString(certificate)}, nil
}

// Sign returns the response to poll.
func (s *Signer) Sign(poll Poll, etag string, settingsYAML []byte) SignedSettings {
	signed := SignedSettings{YAML: settingsYAML, ETag: etag, Certificate: s.certificate}
	signed.Signature = base64.StdEncoding.EncodeToString(ed25519.Sign(s.key, signed.message(poll)))
	return signed
}

// message returns the bytes to sign. Quoting keeps the fields apart.
func (s SignedSettings) message(poll Poll) []byte {
	return fmt.Appendf(nil, "sidenote settings v1\n%q\n%q\n%q\n%q\n%s",
		poll.Service, poll.Nonce, poll.ETag, s.ETag, s.YAML)
}

// Verify returns an error unless s is the response to poll, signed by an unexpired key that root has certified. root
// has the format of Config.SettingsRoot. Errors include nothing from s.
func (s SignedSettings) Verify(root string, poll Poll, now time.Time) error {
	rootKey, err := base64.StdEncoding.DecodeString(root)
	if err != nil || len(rootKey) != ed25519.PublicKeySize {
		return errors.New("--settings-root is missing or invalid: create a new Revision")
	}

	certificate, signature, ok := s.decode()
	if !ok {
		return errors.New("the response is not signed: check that only Sidenote's controller answers at this URL")
	}
	issuer := &x509.Certificate{PublicKey: ed25519.PublicKey(rootKey), PublicKeyAlgorithm: x509.Ed25519}
	if certificate.CheckSignatureFrom(issuer) != nil {
		return errors.New("the signing key does not belong to --settings-root: " +
			"if the Secret settings-root was replaced, restore it or create a new Revision")
	}
	// NotBefore is not checked. The nonce proves that the key exists now, even if this node's clock is behind.
	if now.After(certificate.NotAfter) {
		return errors.New("the signing key has expired: check the clocks of the nodes")
	}
	if certificate.CheckSignature(x509.PureEd25519, s.message(poll), signature) != nil {
		return errors.New("the signature is for other settings, another service or another request")
	}
	return nil
}

func (s SignedSettings) decode() (certificate *x509.Certificate, signature []byte, ok bool) {
	der, err := base64.StdEncoding.DecodeString(s.Certificate)
	if err != nil {
		return nil, nil, false
	}
	certificate, err = x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, false
	}
	signature, err = base64.StdEncoding.DecodeString(s.Signature)
	return certificate, signature, err == nil
}
