/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"encoding/base64"
	"os"
	"strings"
	"sync"
	"time"
)

// tokenRefreshInterval is how often the token file is read. The kubelet rotates a token long before it expires.
const tokenRefreshInterval = time.Minute

// tokenSource reads a projected service account token from a file. It is safe for concurrent use.
type tokenSource struct {
	path     string
	audience string
	// isSinkTrusted is true if the sink uses TLS or is a Service of the cluster.
	isSinkTrusted bool
	// onWithheld is called with the reason whenever a request gets no token.
	onWithheld func(reason string)

	// mu guards the fields below.
	mu          sync.Mutex
	cachedToken string
	lastReadAt  time.Time
}

// token returns the current token. It returns false if there is none, or if the sink must not get it.
func (s *tokenSource) token(now time.Time) (string, bool) {
	switch token := s.read(now); {
	case !s.isSinkTrusted:
		s.onWithheld("the sink may be outside the cluster; use https, or a host of the form NAME.NAMESPACE.svc")
	case token == "":
		s.onWithheld("no token is mounted at " + s.path + "; create a new Revision, or set --token-dir")
	case !hasAudience(token, s.audience):
		s.onWithheld("the mounted token has another audience; create a new Revision, or correct the volume")
	default:
		return token, true
	}
	return "", false
}

func (s *tokenSource) read(now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	if now.Sub(s.lastReadAt) >= tokenRefreshInterval {
		// If the file cannot be read, requests are sent without a token.
		content, _ := os.ReadFile(s.path)
		// Remove all white space, because a line break would corrupt the header.
		s.cachedToken = strings.Join(strings.Fields(string(content)), "")
		s.lastReadAt = now
	}
	return s.cachedToken
}

// hasAudience reports whether the claims of a JSON Web Token contain audience as a string. This is only a rough check
// against sending a token to the wrong destination. The destination does the full validation.
func hasAudience(token, audience string) bool {
	// The claims are the middle one of three parts.
	parts := strings.Split(token, ".")
	claims, _ := base64.RawURLEncoding.DecodeString(parts[len(parts)/2])
	return strings.Contains(string(claims), `"`+audience+`"`)
}
