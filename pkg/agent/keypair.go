/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"
)

// keyPairInterval is how often the certificate is reloaded, in addition to each TLS handshake. A handshake that finds
// invalid files uses the last valid certificate. Without this timer, that certificate could be as old as the previous
// handshake, and so have expired.
const keyPairInterval = time.Minute

// keyPair holds the last valid certificate and key of a directory. The two files cannot be replaced or read in one
// step, so they may not match for a while. It is safe for concurrent use.
type keyPair struct {
	dir    string
	logger *zap.Logger

	// loadMu keeps a slow load from replacing the result of a later one.
	loadMu sync.Mutex
	// lastValid is the most recent certificate and key that loaded successfully, or nil.
	lastValid *tls.Certificate
	isFailing bool
}

// load reads the files and returns the last valid pair, or nil if there has never been one. It logs only changes
// between success and failure.
func (p *keyPair) load() *tls.Certificate {
	p.loadMu.Lock()
	defer p.loadMu.Unlock()

	certificate, err := tls.LoadX509KeyPair(filepath.Join(p.dir, "tls.crt"), filepath.Join(p.dir, "tls.key"))
	switch {
	case err == nil:
		p.lastValid = &certificate
		if p.isFailing {
			p.logger.Info("loaded the TLS certificate")
		}
	case p.isFailing:
		// The previous load failed too, so the failure has already been logged.
	case p.lastValid == nil:
		p.logger.Error("waiting for a valid certificate and key in --tls-dir before opening the proxy port",
			zap.Error(err))
	default:
		p.logger.Warn("failed to load the certificate and key in --tls-dir; keeping the last valid pair",
			zap.Error(err))
	}
	p.isFailing = err != nil
	return p.lastValid
}

// getCertificate reloads on every handshake, so that a rotation takes effect at once.
func (p *keyPair) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return p.load(), nil
}

func (p *keyPair) run(ctx context.Context) {
	ticker := time.NewTicker(keyPairInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			p.load()
		case <-ctx.Done():
			return
		}
	}
}
