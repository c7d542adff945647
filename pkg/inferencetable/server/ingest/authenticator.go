/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"go.uber.org/zap"
)

// Audience is the audience of the senders' tokens. A Trigger sets it in subscriber.audience.
const Audience = "sidenote-table"

const (
	defaultServiceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	serviceAccountPrefix     = "system:serviceaccount:"
	issuerTimeout            = 10 * time.Second
)

// errKeysUnavailable means that a token cannot be verified, because the issuer is unreachable. The sender must retry.
var errKeysUnavailable = errors.New("failed to fetch the issuer's signing keys, retry later")

// AuthenticatorOptions configures an Authenticator.
type AuthenticatorOptions struct {
	// Issuer is the https URL of the cluster's OIDC issuer.
	Issuer string
	// Subjects lists who may send events. A service account, such as system:serviceaccount:team-a:my-sender, may send
	// for its own namespace. SUBJECT=NAMESPACE[,NAMESPACE...] allows those namespaces instead, and SUBJECT=* all.
	Subjects []string
	// ServiceAccountDir contains the optional files ca.crt and token, with which the issuer is contacted. It defaults to
	// where Kubernetes mounts them.
	ServiceAccountDir string
	// Now defaults to time.Now.
	Now func() time.Time
	// Logger is required. It gets the reason why discovery fails.
	Logger *zap.Logger
}

// Authenticator admits the senders that present an OIDC token for an allowed subject.
type Authenticator struct {
	grants    map[string]grant
	discovery *issuerDiscovery
	transport *issuerTransport
}

// NewAuthenticator starts OIDC discovery, and does not wait for it. Until discovery succeeds, senders must retry.
func NewAuthenticator(options AuthenticatorOptions) (*Authenticator, error) {
	if !strings.HasPrefix(options.Issuer, "https://") {
		return nil, fmt.Errorf("invalid --issuer %q: must be an https URL", options.Issuer)
	}
	grants, err := parseSubjects(options.Subjects)
	if err != nil {
		return nil, err
	}
	transport, err := newIssuerTransport(cmp.Or(options.ServiceAccountDir, defaultServiceAccountDir))
	if err != nil {
		return nil, err
	}
	client := &http.Client{
		Transport: transport,
		Timeout:   issuerTimeout,
		// Do not follow redirects, which could lead to keys that are served without TLS.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	discovery := &issuerDiscovery{issuer: options.Issuer, client: client, now: options.Now, logger: options.Logger}
	if discovery.now == nil {
		discovery.now = time.Now
	}
	// Run discovery now, to log a wrong --issuer before the first event. The client's timeout ends the goroutine.
	go func() { _, _ = discovery.verifier() }()
	return &Authenticator{grants: grants, discovery: discovery, transport: transport}, nil
}

func parseSubjects(values []string) (map[string]grant, error) {
	grants := make(map[string]grant, len(values))
	for _, value := range values {
		subject, namespaces := splitSubject(value)
		if subject == "" || namespaces == "" || strings.Contains(subject, ",") {
			return nil, fmt.Errorf("invalid --sender %q: must be one service account, or SUBJECT=NAMESPACES", value)
		}
		if _, exists := grants[subject]; exists {
			return nil, fmt.Errorf("invalid --sender %q: list the subject once, with all its namespaces", value)
		}
		g, err := newGrant("the sender "+subject, "--sender=SUBJECT=NAMESPACES", namespaces)
		if err != nil {
			return nil, fmt.Errorf("invalid --sender %q: %w", value, err)
		}
		grants[subject] = g
	}
	return grants, nil
}

// splitSubject parses SUBJECT=NAMESPACES. Without a list, only a service account gets a namespace: its own.
func splitSubject(value string) (subject, namespaces string) {
	if i := strings.LastIndexByte(value, '='); i >= 0 {
		return value[:i], value[i+1:]
	}
	if account, isAccount := strings.CutPrefix(value, serviceAccountPrefix); isAccount {
		namespaces, _, _ = strings.Cut(account, ":")
	}
	return value, namespaces
}

// authenticate verifies a request's token, and returns its permissions, a *refusalError or errKeysUnavailable.
func (a *Authenticator) authenticate(r *http.Request) (grant, error) {
	verifier, err := a.discovery.verifier()
	if err != nil {
		return grant{}, err
	}
	token, err := verifier.Verify(r.Context(), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	if err != nil && a.transport.isFailing.Load() {
		return grant{}, errKeysUnavailable
	}
	if err != nil {
		return grant{}, &refusalError{
			status:  http.StatusUnauthorized,
			reason:  reasonToken,
			message: "a valid bearer token is required: set the Trigger's subscriber.audience to " + Audience,
		}
	}
	g, exists := a.grants[token.Subject]
	if !exists {
		return grant{}, &refusalError{
			status:  http.StatusForbidden,
			reason:  reasonSubject,
			message: token.Subject + " may not send events: if it should, add it to --sender",
		}
	}
	return g, nil
}

// discoveryRetryDelay is the least time between a failed discovery and the next attempt.
const discoveryRetryDelay = time.Second

// issuerDiscovery runs OIDC discovery on demand until it has succeeded once. It is safe for concurrent use.
type issuerDiscovery struct {
	issuer string
	client *http.Client
	now    func() time.Time
	logger *zap.Logger

	// mu is held during an attempt, so that concurrent senders share its result.
	mu         sync.Mutex
	discovered *oidc.IDTokenVerifier
	retryAt    time.Time
	// isFailureLogged is set after the first failure, so that an outage is logged only once.
	isFailureLogged bool
}

// verifier returns the verifier of the issuer's tokens, or errKeysUnavailable.
func (d *issuerDiscovery) verifier() (*oidc.IDTokenVerifier, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.discovered != nil {
		return d.discovered, nil
	}
	if d.now().Before(d.retryAt) {
		return nil, errKeysUnavailable
	}

	// Use a background context, so that one disconnecting sender cannot cancel discovery. The client has a timeout.
	provider, err := oidc.NewProvider(oidc.ClientContext(context.Background(), d.client), d.issuer)
	if err != nil {
		d.retryAt = d.now().Add(discoveryRetryDelay)
		if !d.isFailureLogged {
			d.logger.Error("OIDC discovery failed; senders must retry until it succeeds. Check --issuer",
				zap.String("issuer", d.issuer), zap.Error(err))
			d.isFailureLogged = true
		}
		return nil, errKeysUnavailable
	}
	d.logger.Info("discovered the OIDC issuer", zap.String("issuer", d.issuer))
	d.discovered = provider.Verifier(&oidc.Config{ClientID: Audience})
	return d.discovered, nil
}
