/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"encoding/base64"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"
)

// tokenRefreshInterval is how often the token file is read. The kubelet rotates a token long before it expires.
const tokenRefreshInterval = time.Minute

// isSafeForToken reports whether a bearer token may be sent to a URL: it must use TLS or name a cluster-local Service.
func isSafeForToken(sinkURL *url.URL) bool {
	host := strings.TrimSuffix(strings.ToLower(sinkURL.Hostname()), ".")
	isClusterLocal := strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc.cluster.local")
	return sinkURL.Scheme == "https" || isClusterLocal
}

// tokenSource reads a projected service account token from a file. It is safe for concurrent use.
type tokenSource struct {
	path     string
	audience string

	// mu guards the fields below.
	mu          sync.Mutex
	cachedToken string
	lastReadAt  time.Time
}

// token returns the current token. It returns false if there is none, or if it was issued for another audience.
func (s *tokenSource) token(now time.Time) (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if now.Sub(s.lastReadAt) >= tokenRefreshInterval {
		// If the file cannot be read, requests are sent without a token.
		content, _ := os.ReadFile(s.path)
		// Remove all white space, because a line break would corrupt the header.
		s.cachedToken = strings.Join(strings.Fields(string(content)), "")
		s.lastReadAt = now
	}
	return s.cachedToken, hasAudience(s.cachedToken, s.audience)
}

// hasAudience reports whether the claims of a JSON Web Token contain audience as a string. This is only a rough check
// against sending a token to the wrong destination. The destination does the full validation.
func hasAudience(token, audience string) bool {
	// The claims are the middle one of three parts.
	parts := strings.Split(token, ".")
	claims, _ := base64.RawURLEncoding.DecodeString(parts[len(parts)/2])
	return strings.Contains(string(claims), `"`+audience+`"`)
}
