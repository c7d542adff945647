/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"go.uber.org/zap"
)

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
	// isFailureLogged keeps an outage from filling the log.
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

	// A sender that leaves must not cancel the attempt for the others. The client has a timeout.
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
