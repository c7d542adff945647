/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

func newKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// startCluster serves the keys of tokens as Kubernetes does, to pods alone. It returns the folder of a pod's service account.
func startCluster(t *testing.T, key *ecdsa.PrivateKey) (issuer, folder string) {
	mux := http.NewServeMux()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer of-the-pod" {
			http.Error(w, "not a pod", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	for path, document := range map[string]any{
		"/.well-known/openid-configuration": map[string]any{
			"issuer": server.URL, "jwks_uri": server.URL + "/openid/v1/jwks", "id_token_signing_alg_values_supported": []string{"ES256"},
		},
		"/openid/v1/jwks": jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1", Algorithm: "ES256"}}},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(document) })
	}
	folder = t.TempDir()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, content := range map[string][]byte{"ca.crt": authority, "token": []byte("of-the-pod")} {
		if err := os.WriteFile(filepath.Join(folder, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return server.URL, folder
}

func tokenOf(t *testing.T, claims jwt.Claims, key *ecdsa.PrivateKey) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestOnlySendersThatAreNamed(t *testing.T) {
	const sender = "system:serviceaccount:team-a:trigger"
	key := newKey(t)
	issuer, folder := startCluster(t, key)
	from, err := newSenders(t.Context(), issuer, []string{sender}, folder)
	if err != nil {
		t.Fatal(err)
	}
	taken := 0
	handler := from.only(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { taken++ }))

	for name, test := range map[string]struct {
		change func(*jwt.Claims)
		key    *ecdsa.PrivateKey
		want   int
	}{
		"the sender's token":          {func(*jwt.Claims) {}, key, http.StatusOK},
		"none":                        {nil, nil, http.StatusUnauthorized},
		"expired":                     {func(c *jwt.Claims) { c.Expiry = jwt.NewNumericDate(time.Now().Add(-time.Minute)) }, key, http.StatusUnauthorized},
		"for another server":          {func(c *jwt.Claims) { c.Audience = jwt.Audience{"https://kubernetes.default.svc"} }, key, http.StatusUnauthorized},
		"of another cluster":          {func(c *jwt.Claims) { c.Issuer = "https://cluster.example.com" }, key, http.StatusUnauthorized},
		"signed with another key":     {func(*jwt.Claims) {}, newKey(t), http.StatusUnauthorized},
		"of somebody who isn't named": {func(c *jwt.Claims) { c.Subject = "system:serviceaccount:team-b:trigger" }, key, http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{}"))
			if test.key != nil {
				claims := jwt.Claims{Issuer: issuer, Subject: sender, Audience: jwt.Audience{audience}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}
				test.change(&claims)
				r.Header.Set("Authorization", "Bearer "+tokenOf(t, claims, test.key))
			}
			w := httptest.NewRecorder()
			if handler.ServeHTTP(w, r); w.Code != test.want {
				t.Errorf("status %d, want %d: %s", w.Code, test.want, w.Body)
			}
		})
	}
	var metrics strings.Builder
	if from.metrics(&metrics); taken != 1 || !strings.HasSuffix(metrics.String(), " 6\n") {
		t.Errorf("%d events are taken. %s", taken, metrics.String())
	}
}

// TestABrokerTriesAgain when nobody can tell whether its token is right.
func TestABrokerTriesAgain(t *testing.T) {
	key := newKey(t)
	issuer, folder := startCluster(t, key)
	from, err := newSenders(t.Context(), issuer, []string{"me"}, folder)
	if err != nil {
		t.Fatal(err)
	}
	token := tokenOf(t, jwt.Claims{Issuer: issuer, Subject: "me", Audience: jwt.Audience{audience}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}, key)
	for _, test := range []struct {
		ofThePod string
		want     int
	}{{"wrong", http.StatusServiceUnavailable}, {"of-the-pod", http.StatusOK}} {
		if err := os.WriteFile(filepath.Join(folder, "token"), []byte(test.ofThePod), 0o600); err != nil {
			t.Fatal(err)
		}
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		if from.only(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r); w.Code != test.want {
			t.Errorf("status %d, want %d: %s", w.Code, test.want, w.Body)
		}
	}
}
