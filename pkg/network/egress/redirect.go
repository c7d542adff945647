/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
)

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// Port returns the port of an http or https URL, which defaults to 80 or 443.
func Port(u *url.URL) string {
	return cmp.Or(u.Port(), defaultPorts[u.Scheme])
}

// IsSafeRedirect reports whether an event may follow a redirect between two absolute URLs. Only 307 and 308 preserve
// the body (RFC 9110, section 15.4), and only the sink's own scheme, host and port may receive the body and the token.
func IsSafeRedirect(status int, from, to *url.URL) bool {
	isSameHost := strings.EqualFold(from.Hostname(), to.Hostname())
	isSameOrigin := from.Scheme == to.Scheme && isSameHost && Port(from) == Port(to)
	return isSameOrigin && (status == http.StatusTemporaryRedirect || status == http.StatusPermanentRedirect)
}
