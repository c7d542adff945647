/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	allowedSubject = "system:serviceaccount:models:trigger"
	podToken       = "pod-token"
)

// cluster is an OIDC issuer that serves its keys only to pods, as Kubernetes does.
type cluster struct {
	t        *testing.T
	key      *ecdsa.PrivateKey
	options  AuthenticatorOptions
	requests atomic.Int64
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, key: newKey(t)}
	documents := map[string]any{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.requests.Add(1)
		switch path, isMoved := strings.CutPrefix(r.URL.Path, "/moved"); {
		case r.Header.Get("Authorization") != "Bearer "+podToken:
			http.Error(w, "Refused: "+r.Header.Get("Authorization"), http.StatusForbidden)
		case isMoved:
			http.Redirect(w, r, path, http.StatusFound)
		default:
			_ = json.NewEncoder(w).Encode(documents[path])
		}
	}))
	t.Cleanup(server.Close)
	documents["/.well-known/openid-configuration"] = map[string]any{
		"issuer":                                server.URL,
		"jwks_uri":                              server.URL + "/jwks",
		"id_token_signing_alg_values_supported": []string{"ES256"},
	}
	documents["/jwks"] = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: c.key.Public(), KeyID: "1"}}}

	c.options = AuthenticatorOptions{
		Issuer:            server.URL,
		Subjects:          []string{allowedSubject},
		ServiceAccountDir: t.TempDir(),
		Logger:            zap.NewNop(),
	}
	c.mount("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	c.mount("token", podToken)
	return c
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func (c *cluster) mount(name, content string) {
	if err := os.WriteFile(filepath.Join(c.options.ServiceAccountDir, name), []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) newFixture() *fixture {
	authenticator, err := NewAuthenticator(c.options)
	if err != nil {
		c.t.Fatal(err)
	}
	return newFixture(c.t, PipelineOptions{}, func(o *Options) { o.Authenticator = authenticator })
}

// request returns an event with a token, whose claims are valid unless change alters them.
func (c *cluster) request(key *ecdsa.PrivateKey, change func(*jwt.Claims)) *http.Request {
	claims := jwt.Claims{
		Issuer:   c.options.Issuer,
		Subject:  allowedSubject,
		Audience: jwt.Audience{Audience},
		Expiry:   jwt.NewNumericDate(time.Now().Add(time.Hour)),
	}
	if change != nil {
		change(&claims)
	}
	signingKey := jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}
	signer, err := jose.NewSigner(signingKey, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		c.t.Fatal(err)
	}
	r := binaryRequest(c.t, newEvent(table.KindRequest, 1, predictPath, "{}"))
	r.Header.Set("Authorization", "Bearer "+token)
	return r
}

func TestOnlyAllowedSendersAreAccepted(t *testing.T) {
	c := newCluster(t)
	f := c.newFixture()
	for name, test := range map[string]struct {
		request *http.Request
		want    int
	}{
		"valid token":    {c.request(c.key, nil), 200},
		"no token":       {binaryRequest(t, newEvent(table.KindRequest, 1, predictPath, "{}")), 401},
		"other key":      {c.request(newKey(t), nil), 401},
		"expired":        {c.request(c.key, func(c *jwt.Claims) { c.Expiry = new(jwt.NumericDate(1)) }), 401},
		"other audience": {c.request(c.key, func(c *jwt.Claims) { c.Audience = jwt.Audience{"kubernetes"} }), 401},
		"other issuer":   {c.request(c.key, func(c *jwt.Claims) { c.Issuer = "https://cluster.example.com" }), 401},
		"other subject":  {c.request(c.key, func(c *jwt.Claims) { c.Subject += "2" }), 403},
	} {
		if w := f.serve(test.request); w.Code != test.want {
			t.Errorf("%s: status = %d, want %d: %s", name, w.Code, test.want, w.Body)
		}
	}
	f.requireCounts(map[string]int{"accepted": 1, "unauthorized/token": 5, "unauthorized/subject": 1})
	f.takeEvent()
}

func TestTokenDecidesTheNamespace(t *testing.T) {
	const (
		foreign = "system:serviceaccount:team-a:trigger"
		central = "system:serviceaccount:central:trigger"
		moved   = "system:serviceaccount:models:moved"
	)
	c := newCluster(t)
	c.options.Subjects = []string{allowedSubject, foreign, central + "=team-a,models", moved + "=team-a", "a=b=*"}
	f := c.newFixture()

	// The event claims the namespace "models".
	for subject, want := range map[string]int{allowedSubject: 200, foreign: 403, central: 200, moved: 403, "a=b": 200} {
		if w := f.serve(c.request(c.key, func(c *jwt.Claims) { c.Subject = subject })); w.Code != want {
			t.Errorf("%s: status = %d, want %d: %s", subject, w.Code, want, w.Body)
		}
	}
	f.requireCounts(map[string]int{"accepted": 3, "unauthorized/namespace": 2})
}

func TestInvalidSubjects(t *testing.T) {
	options := newCluster(t).options
	for _, subjects := range []string{"someone", "someone=", "=*", "someone=a,*", allowedSubject + ",b", "a=b a=c"} {
		options.Subjects = strings.Fields(subjects)
		if _, err := NewAuthenticator(options); err == nil || !strings.Contains(err.Error(), "--sender") {
			t.Errorf("%s: error = %v, want one about --sender", subjects, err)
		}
	}
}

func TestUnavailableKeysAreRetryable(t *testing.T) {
	c := newCluster(t)
	f := c.newFixture()
	// A request without a token waits for discovery, and fetches no keys.
	f.serve(binaryRequest(t, newEvent(table.KindRequest, 1, predictPath, "{}")))

	c.mount("token", "revoked")
	if w := f.serve(c.request(c.key, nil)); w.Code != http.StatusServiceUnavailable {
		t.Errorf("without keys: status = %d, want 503", w.Code)
	}
	// The OIDC library can share a fetch that has just failed with the next request.
	c.mount("token", podToken)
	status := http.StatusServiceUnavailable
	for attempt := 0; status == http.StatusServiceUnavailable && attempt < 1000; attempt++ {
		status = f.serve(c.request(c.key, nil)).Code
	}
	if status != http.StatusOK {
		t.Errorf("with keys: status = %d, want 200", status)
	}
}

func TestSendersRetryUntilTheIssuerIsDiscovered(t *testing.T) {
	c := newCluster(t)
	var seconds atomic.Int64
	c.options.Now = func() time.Time { return time.Unix(seconds.Load(), 0) }
	c.mount("token", "revoked")
	f := c.newFixture()

	var senders sync.WaitGroup
	for range 20 {
		request := c.request(c.key, nil)
		senders.Go(func() {
			if w := f.serve(request); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
				t.Errorf("without discovery: status = %d, headers = %v, want 503 with Retry-After", w.Code, w.Header())
			}
		})
	}
	senders.Wait()
	if got := c.requests.Load(); got != 2 {
		t.Errorf("the issuer got %d requests, want one without the token and one with it", got)
	}

	c.mount("token", podToken)
	seconds.Add(1)
	if w := f.serve(c.request(c.key, nil)); w.Code != http.StatusOK {
		t.Errorf("after the outage: status = %d, want 200: %s", w.Code, w.Body)
	}
}

func TestPodTokenGoesOnlyToTheIssuer(t *testing.T) {
	c := newCluster(t)
	plain := c.options
	plain.Issuer = strings.Replace(plain.Issuer, "https", "http", 1)
	if _, err := NewAuthenticator(plain); err == nil || !strings.Contains(err.Error(), "must be an https URL") {
		t.Errorf("without TLS: error = %v, want one that asks for https", err)
	}

	core, logs := observer.New(zap.ErrorLevel)
	c.options.Logger = zap.New(core)
	c.options.Issuer += "/moved"
	c.newFixture().serve(c.request(c.key, nil))
	if got := logs.All(); len(got) != 1 || !strings.Contains(fmt.Sprint(got[0].ContextMap()), "302 Found") {
		t.Errorf("after a redirect: logs = %v, want one error with the status", got)
	}
}

func TestPodTokenIsNotLogged(t *testing.T) {
	c := newCluster(t)
	core, logs := observer.New(zap.ErrorLevel)
	c.options.Logger = zap.New(core)
	c.mount("token", "revoked-token")
	c.newFixture().serve(c.request(c.key, nil))
	if got := fmt.Sprint(logs.All()[0].ContextMap()); !strings.Contains(got, "403") || strings.Contains(got, "revoked") {
		t.Errorf("got the log %s, want the status without the token", got)
	}
}

func TestPodTokenGoesOnlyToTheClusterAfterARefusal(t *testing.T) {
	for _, test := range []struct {
		status                        int
		hasTLS, isInCluster, wantSent bool
	}{
		{status: 401, hasTLS: true, isInCluster: true, wantSent: true},
		{status: 403, hasTLS: true, isInCluster: true, wantSent: true},
		{status: 200, hasTLS: true, isInCluster: true},
		{status: 404, hasTLS: true, isInCluster: true},
		{status: 403, hasTLS: true},
		{status: 403, isInCluster: true},
	} {
		c := newCluster(t)
		if !test.isInCluster {
			c.mount("ca.crt", "")
		}
		transport, err := newIssuerTransport(c.options.ServiceAccountDir)
		if err != nil {
			t.Fatal(err)
		}
		var isAsked, isSent atomic.Bool
		host := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			isAsked.Store(true)
			isSent.CompareAndSwap(false, r.Header.Get("Authorization") != "")
			w.WriteHeader(test.status)
		}))
		defer host.Close()
		if test.hasTLS {
			host.StartTLS()
			publicRoots := x509.NewCertPool()
			publicRoots.AddCert(host.Certificate())
			transport.anonymous = newTransport(publicRoots)
		} else {
			host.Start()
		}
		if response, err := (&http.Client{Transport: transport}).Get(host.URL); err == nil {
			response.Body.Close()
		}
		if !isAsked.Load() || isSent.Load() != test.wantSent {
			t.Errorf("%+v: got asked = %t, and sent = %t", test, isAsked.Load(), isSent.Load())
		}
	}
}
