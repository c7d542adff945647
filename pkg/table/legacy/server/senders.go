/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// audience is what tokens of senders are for. A Trigger has it in subscriber.audience.
const audience = "sidenote-table"

// senders are the only ones whose events are taken, by tokens of their cluster. Nil is everyone.
type senders struct {
	subjects []string
	verifier *oidc.IDTokenVerifier
	keys     *keys
	refused  atomic.Uint64
}

// newSenders asks the issuer where its keys are. The folder is that of the pod's service account.
func newSenders(ctx context.Context, issuer string, subjects []string, folder string) (*senders, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if authority, err := os.ReadFile(filepath.Join(folder, "ca.crt")); err == nil {
		roots, err := x509.SystemCertPool()
		if err != nil {
			return nil, err
		}
		roots.AppendCertsFromPEM(authority)
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	keys := &keys{RoundTripper: transport, file: filepath.Join(folder, "token")}
	if !strings.HasPrefix(issuer, "https://") {
		return nil, fmt.Errorf("invalid --issuer %q: must be an https URL, because it receives the pod's token", issuer)
	}
	client := &http.Client{Transport: keys, Timeout: 10 * time.Second, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, client), issuer)
	if err != nil {
		return nil, fmt.Errorf("OIDC discovery for --issuer %s: %w", issuer, err)
	}
	return &senders{subjects: subjects, verifier: provider.Verifier(&oidc.Config{ClientID: audience}), keys: keys}, nil
}

// keys asks the issuer with the token of a file, if there is one. A cluster wants it from who reads its keys. It made the
// token, so it learns nothing.
type keys struct {
	http.RoundTripper
	file string
	// away says that the issuer gave no answer the last time.
	away atomic.Bool
}

func (k *keys) RoundTrip(r *http.Request) (*http.Response, error) {
	if token, err := os.ReadFile(k.file); err == nil {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+string(token))
	}
	response, err := k.RoundTripper.RoundTrip(r)
	k.away.Store(err != nil || response.StatusCode != http.StatusOK)
	return response, err
}

// only passes on what the senders send.
func (s *senders) only(next http.Handler) http.Handler {
	if s == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token, err := s.verifier.Verify(r.Context(), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		switch {
		case err != nil && s.keys.away.Load():
			// The token may be right, and a Broker sends the event again.
			s.refused.Add(1)
			http.Error(w, "failed to fetch the issuer's signing keys, retry later", http.StatusServiceUnavailable)
		case err != nil:
			s.refused.Add(1)
			http.Error(w, "a valid bearer token is required for the audience "+audience, http.StatusUnauthorized)
		case !slices.Contains(s.subjects, token.Subject):
			s.refused.Add(1)
			http.Error(w, token.Subject+" is not listed in --sender", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func (s *senders) metrics(w io.Writer) {
	if s != nil {
		table.EventsUnauthorized.WriteSample(w, s.refused.Load())
	}
}
