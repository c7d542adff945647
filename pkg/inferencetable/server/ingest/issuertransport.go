/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
)

// issuerTransport fetches an issuer's documents. Kubernetes serves them only to authenticated clients, so it repeats a
// refused request with the pod's token. No other issuer, such as a public bucket, may see that token.
type issuerTransport struct {
	anonymous http.RoundTripper
	// cluster trusts only the pod's ca.crt. It is nil without that file.
	cluster   http.RoundTripper
	tokenPath string
	// isFailing reports whether the latest request failed.
	isFailing atomic.Bool
}

func newIssuerTransport(serviceAccountDir string) (*issuerTransport, error) {
	t := &issuerTransport{anonymous: newTransport(nil), tokenPath: filepath.Join(serviceAccountDir, "token")}
	if clusterCA, err := os.ReadFile(filepath.Join(serviceAccountDir, "ca.crt")); err == nil {
		allRoots, err := x509.SystemCertPool()
		if err != nil {
			return nil, fmt.Errorf("load system certificates: %w", err)
		}
		clusterRoots := x509.NewCertPool()
		allRoots.AppendCertsFromPEM(clusterCA)
		clusterRoots.AppendCertsFromPEM(clusterCA)
		t.anonymous, t.cluster = newTransport(allRoots), newTransport(clusterRoots)
	}
	return t, nil
}

func newTransport(roots *x509.CertPool) *http.Transport {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	return transport
}

// RoundTrip implements [http.RoundTripper] for requests without a body.
func (t *issuerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.anonymous.RoundTrip(r)
	isRefused := err == nil && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden)
	if isRefused && t.cluster != nil && r.URL.Scheme == "https" {
		response.Body.Close()
		status := response.Status
		if response, err = t.sendWithToken(r); err != nil {
			err = fmt.Errorf("got %s, and cannot repeat the request with the pod's token, "+
				"which goes only to a host that the pod's ca.crt vouches for: %w", status, err)
		}
	}
	t.isFailing.Store(err != nil || response.StatusCode != http.StatusOK)
	return response, err
}

// sendWithToken reads the token each time, because the kubelet rotates it.
func (t *issuerTransport) sendWithToken(r *http.Request) (*http.Response, error) {
	token, err := os.ReadFile(t.tokenPath)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(token))
	response, err := t.cluster.RoundTrip(r)
	if err == nil && response.StatusCode != http.StatusOK {
		// The body of an error is logged, and can repeat the token.
		response.Body.Close()
		response.Body = http.NoBody
	}
	return response, err
}
