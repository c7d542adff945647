/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package access decides who may use the web UI and the API of a table server.
//
// Both usually listen on localhost, where two kinds of strangers can reach them: other sites in the user's browser, and
// other users of the machine. A [Guard] keeps both out. [Publish] and [Lookup] pass its token to the user's own
// commands.
package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// TokenParameter is the URL parameter that carries the token in the URL that is printed at startup.
const TokenParameter = "token"

// apiPrefix begins every path of the public and the internal API.
const apiPrefix = "/api/"

// Guard rejects requests for unknown hosts, from other sites, or without the token.
type Guard struct {
	// Hosts lists the host names that are allowed in addition to localhost and loopback addresses. Their ports and
	// capitals are ignored. Rejecting all others prevents DNS rebinding.
	Hosts []string
	// ExternalURL is optional. Its host is allowed too, and its origin is no other site even if a proxy replaces the Host
	// header.
	ExternalURL url.URL
	// Token must be presented as a bearer token or in a cookie. If it is empty, no token is required. A browser gets
	// another value for its cookie, which opens the web UI but not the API.
	Token string
}

// Wrap returns a handler that passes allowed requests to next, and responds to all others with 403. A GET request with
// the token in its URL gets the cookie, and is redirected to the same URL without the token.
func (g Guard) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		SetSecurityHeaders(w.Header())
		host := hostname(r.Host)
		isAPI := strings.HasPrefix(r.URL.Path, apiPrefix)

		switch {
		case !g.allowsHost(host):
			message := fmt.Sprintf("host %q is not allowed: use localhost, or add it to --ui-host", host)
			http.Error(w, message, http.StatusForbidden)
		case g.isCrossSite(r):
			http.Error(w, "cross-site requests are not allowed", http.StatusForbidden)
		case g.Token == "":
			next.ServeHTTP(w, r)
		case r.Method == http.MethodGet && isEqual(r.URL.Query().Get(TokenParameter), g.Token):
			g.exchangeTokenForCookie(w, r)
		case g.hasToken(r), !isAPI && hasCookie(r, g.browserToken()):
			next.ServeHTTP(w, r)
		case !isAPI && strings.Contains(r.Header.Get("Accept"), "text/html"):
			writeTokenPage(w)
		default:
			const message = "missing or invalid token: use the web UI URL that was printed at startup, " +
				"in the browser or with --from. The API needs that URL's token as a bearer token"
			http.Error(w, message, http.StatusForbidden)
		}
	})
}

// Cookie returns the cookie that carries a token to the server at hostPort. Browsers send a cookie to every port of a
// host, so the port is part of its name.
func Cookie(hostPort, token string) *http.Cookie {
	_, port, _ := net.SplitHostPort(hostPort)
	return &http.Cookie{
		Name:     "sidenote-" + port,
		Value:    token,
		Path:     "/",
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
	}
}

func (g Guard) allowsHost(host string) bool {
	isListed := slices.ContainsFunc(g.Hosts, func(allowed string) bool { return hostname(allowed) == host })
	isExternal := host != "" && host == hostname(g.ExternalURL.Host)
	return host == "localhost" || net.ParseIP(host).IsLoopback() || isListed || isExternal
}

func isEqual(candidate, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(candidate), []byte(secret)) == 1
}

func (g Guard) hasToken(r *http.Request) bool {
	bearer, isBearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	return (isBearer && isEqual(bearer, g.Token)) || hasCookie(r, g.Token)
}

func hasCookie(r *http.Request, secret string) bool {
	return slices.ContainsFunc(r.Cookies(), func(cookie *http.Cookie) bool { return isEqual(cookie.Value, secret) })
}

// browserToken returns the value of a browser's cookie. Every server on the same host receives that cookie, whatever
// its port, so the value must not reveal the token that can erase.
func (g Guard) browserToken() string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(g.Token)))
}

// exchangeTokenForCookie sets the browser's cookie, and redirects to the URL without the token, which is safe to share.
func (g Guard) exchangeTokenForCookie(w http.ResponseWriter, r *http.Request) {
	// Collapse leading slashes, because a redirect to //example.com would lead to another host.
	location := "/" + strings.TrimLeft(r.URL.EscapedPath(), "/")
	parameters := r.URL.Query()
	parameters.Del(TokenParameter)
	if len(parameters) > 0 {
		location += "?" + parameters.Encode()
	}

	http.SetCookie(w, Cookie(r.Host, g.browserToken()))
	http.Redirect(w, r, location, http.StatusSeeOther)
}

// hostname returns the host of "HOST" or "HOST:PORT", in lower case.
func hostname(hostPort string) string {
	hostPort = strings.ToLower(hostPort)
	if host, _, err := net.SplitHostPort(hostPort); err == nil {
		return host
	}
	return strings.Trim(hostPort, "[]")
}

func (g Guard) isCrossSite(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if g.ExternalURL.Host != "" && strings.EqualFold(origin, g.ExternalURL.Scheme+"://"+g.ExternalURL.Host) {
		return false
	}
	return origin != "" && origin != "http://"+r.Host && origin != "https://"+r.Host
}

// SetSecurityHeaders stops the browser from loading anything from elsewhere, from embedding a response in another
// site, and from caching stored data.
func SetSecurityHeaders(header http.Header) {
	header.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; "+
		"img-src 'self' data:; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin")
	header.Set("Cache-Control", "no-store")
}

// tokenPageStyle is the CSS of the "token required" page, which cannot load the UI's style sheet without a token.
const tokenPageStyle = `
:root { color-scheme: light dark; font: 1rem/1.5 system-ui, sans-serif; }
main { max-width: 34rem; margin: 15vh auto 0; padding: 0 1rem; }
h1 { font-size: 1.375rem; }
code { padding: .1em .3em; border-radius: 4px; background: #8882; font-size: .875em; }
`

const tokenPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Token required · Sidenote</title>
<style>` + tokenPageStyle + `</style>
<main>
<h1>Open the link that Sidenote printed</h1>
<p>This browser has no valid token. The token keeps others from reading the logged requests.</p>
<ol>
<li>Look at what <code>sidenote dev</code> or the table server printed when it last started.</li>
<li>Open the whole address that contains <code>?token=</code> in this browser.</li>
</ol>
<p>After that, this page opens too. If someone else runs the server, ask them for that address.</p>
</main>
</html>
`

// writeTokenPage tells the user of a browser how to get the token.
func writeTokenPage(w http.ResponseWriter) {
	checksum := sha256.Sum256([]byte(tokenPageStyle))
	styleSource := "'sha256-" + base64.StdEncoding.EncodeToString(checksum[:]) + "'"
	w.Header().Set("Content-Security-Policy",
		"default-src 'none'; style-src "+styleSource+"; form-action 'none'; base-uri 'none'; frame-ancestors 'none'")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(http.StatusForbidden)
	_, _ = io.WriteString(w, tokenPage) // It fails only if the client has gone.
}
