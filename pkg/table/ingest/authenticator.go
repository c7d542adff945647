/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

// Audience is the audience of the senders' tokens. A Trigger has it in subscriber.audience.
const Audience = "sidenote-table"

const (
	defaultServiceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	issuerTimeout            = 10 * time.Second
)

// AuthenticatorOptions configures an Authenticator.
type AuthenticatorOptions struct {
	// Issuer is the https URL of the cluster's OIDC issuer.
	Issuer string
	// Subjects may send events, such as system:serviceaccount:team-a:my-sender.
	Subjects []string
	// ServiceAccountDir has the optional files ca.crt and token, with which the issuer is contacted. It defaults to
	// where Kubernetes mounts them.
	ServiceAccountDir string
}

// Authenticator admits the senders that present an OIDC token for an allowed subject.
type Authenticator struct {
	subjects  []string
	verifier  *oidc.IDTokenVerifier
	transport *issuerTransport
}

// NewAuthenticator runs OIDC discovery, and fails if the issuer does not answer within 10 seconds.
func NewAuthenticator(ctx context.Context, options AuthenticatorOptions) (*Authenticator, error) {
	if !strings.HasPrefix(options.Issuer, "https://") {
		return nil, fmt.Errorf("invalid --issuer %q: must be an https URL, because it receives the pod's token",
			options.Issuer)
	}
	transport, err := newIssuerTransport(cmp.Or(options.ServiceAccountDir, defaultServiceAccountDir))
	if err != nil {
		return nil, err
	}
	client := &http.Client{
		Transport: transport,
		Timeout:   issuerTimeout,
		// The transport would send the pod's token to the new location.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, client), options.Issuer)
	if err != nil {
		return nil, fmt.Errorf("OIDC discovery for --issuer %s: %w", options.Issuer, err)
	}
	return &Authenticator{
		subjects:  options.Subjects,
		verifier:  provider.Verifier(&oidc.Config{ClientID: Audience}),
		transport: transport,
	}, nil
}

// authenticate returns an error for the sender, and its HTTP status, unless the request may pass.
func (a *Authenticator) authenticate(r *http.Request) (status int, err error) {
	token, err := a.verifier.Verify(r.Context(), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	switch {
	case err != nil && a.transport.isFailing.Load():
		// The token may be valid, so the sender must retry.
		return http.StatusServiceUnavailable, errors.New("failed to fetch the issuer's signing keys, retry later")
	case err != nil:
		return http.StatusUnauthorized, errors.New("a valid bearer token is required for the audience " + Audience)
	case !slices.Contains(a.subjects, token.Subject):
		return http.StatusForbidden, fmt.Errorf("%s is not listed in --sender", token.Subject)
	}
	return http.StatusOK, nil
}

// issuerTransport adds the pod's token to requests, because Kubernetes serves its keys only to authenticated clients.
type issuerTransport struct {
	next      http.RoundTripper
	tokenPath string
	// isFailing reports whether the latest request failed.
	isFailing atomic.Bool
}

func newIssuerTransport(serviceAccountDir string) (*issuerTransport, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if clusterCA, err := os.ReadFile(filepath.Join(serviceAccountDir, "ca.crt")); err == nil {
		roots, err := x509.SystemCertPool()
		if err != nil {
			return nil, fmt.Errorf("load system certificates: %w", err)
		}
		roots.AppendCertsFromPEM(clusterCA)
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return &issuerTransport{next: transport, tokenPath: filepath.Join(serviceAccountDir, "token")}, nil
}

// RoundTrip reads the token each time, because the kubelet rotates it.
func (t *issuerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if token, err := os.ReadFile(t.tokenPath); err == nil {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+string(token))
	}
	response, err := t.next.RoundTrip(r)
	t.isFailing.Store(err != nil || response.StatusCode != http.StatusOK)
	return response, err
}
