/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"errors"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// target is the model server, gateway or hosted API to which an agent forwards requests.
type target struct {
	// baseURL is the target's scheme, host and base path, without credentials. It may be printed and stored.
	baseURL *url.URL
	// hasV1Suffix is true if the URL ends in /v1, as the base URL of an OpenAI-compatible API does.
	hasV1Suffix bool
	// user and query may be credentials. They are only ever sent to the target.
	user  *url.Userinfo
	query url.Values
}

// parseTarget parses the URL in a --target flag. The error does not quote it, because it may contain credentials.
func parseTarget(rawURL string) (*target, error) {
	errInvalid := errors.New("invalid --target: must be an http or https URL, such as http://localhost:8000, " +
		"with any special characters in a password or a query percent-encoded")
	if !strings.Contains(rawURL, "://") {
		rawURL = "http://" + rawURL
	}
	parsed, err := url.Parse(rawURL)
	if err != nil {
		return nil, errInvalid
	}
	query, err := url.ParseQuery(parsed.RawQuery)
	isHTTP := parsed.Scheme == "http" || parsed.Scheme == "https"
	if err != nil || !isHTTP || parsed.Hostname() == "" || parsed.Fragment != "" {
		return nil, errInvalid
	}

	path := strings.TrimSuffix(parsed.Path, "/")
	baseURL := &url.URL{Scheme: parsed.Scheme, Host: parsed.Host}
	// Do not treat /v1 as a base path, because such servers have routes outside it, such as Ollama's /api/chat.
	if path != "" && path != "/v1" {
		baseURL.Path = parsed.Path
		baseURL.RawPath = parsed.RawPath
	}
	return &target{baseURL: baseURL, hasV1Suffix: strings.HasSuffix(path, "/v1"), user: parsed.User, query: query}, nil
}

// String returns the base URL, without credentials.
func (t *target) String() string {
	return t.baseURL.String()
}

// transport returns a transport that turns a request to the agent into the same request to the target.
func (t *target) transport(next http.RoundTripper) http.RoundTripper {
	return targetTransport{target: t, next: next}
}

type targetTransport struct {
	*target
	next http.RoundTripper
}

func (t targetTransport) RoundTrip(inbound *http.Request) (*http.Response, error) {
	request := inbound.Clone(inbound.Context())
	request.Trailer = inbound.Trailer // Its values arrive after the body.
	t.addBasePath(request.URL)
	removeUICookies(request.Header)

	// Gradio builds the URL for its clients from this header. A hosted API could route by it, so it gets none.
	isLocalTarget := isLocalHost(t.baseURL.Host) || net.ParseIP(t.baseURL.Hostname()).IsUnspecified()
	if isLocalTarget && request.Header.Get("X-Forwarded-Host") == "" {
		request.Header.Set("X-Forwarded-Host", inbound.Host)
	}

	// Rewrite the Host header and add credentials only if Host names this machine. Any other Host is either meant for a
	// gateway to route on, or comes from a DNS rebinding attack.
	if isLocalHost(request.Host) {
		request.Host = t.baseURL.Host
		origin := request.Header.Get("Origin")
		isSameOrigin := origin == "http://"+inbound.Host
		if isSameOrigin {
			request.Header.Set("Origin", t.baseURL.Scheme+"://"+t.baseURL.Host)
		}
		// Other web pages must not use the credentials. A browser sends no Origin for an image or a link, but it says
		// where the request comes from. "none" is the address bar, and "same-site" includes other ports of this machine.
		isOwnPage := slices.Contains([]string{"", "none", "same-origin"}, request.Header.Get("Sec-Fetch-Site"))
		if isOwnPage && (origin == "" || isSameOrigin) {
			t.addCredentials(request)
		}
	}

	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	t.rewriteLocation(response.Header, inbound.Host)
	return response, nil
}

// uiCookie matches a cookie of the web UI: its token, which is named after its port, or the browser's time zone.
var uiCookie = regexp.MustCompile(`^\s*sidenote-([0-9]+|time-zone)=`)

// removeUICookies removes the web UI's cookies, which a browser sends to every port of this machine. The model's own
// cookies stay as they are.
func removeUICookies(header http.Header) {
	lines := header.Values("Cookie")
	header.Del("Cookie")
	for _, line := range lines {
		if cookies := slices.DeleteFunc(strings.Split(line, ";"), uiCookie.MatchString); len(cookies) > 0 {
			header.Add("Cookie", strings.TrimSpace(strings.Join(cookies, ";")))
		}
	}
}

func (t *target) addBasePath(requestURL *url.URL) {
	if requestURL.Opaque != "" { // The agent keeps a path here that net/url would escape.
		requestURL.Opaque = egress.JoinPath(t.baseURL, requestURL.Opaque)
		return
	}
	requestURL.RawPath = egress.JoinPath(t.baseURL, requestURL.EscapedPath())
	requestURL.Path, _ = url.PathUnescape(requestURL.RawPath) // Both of its parts are validly escaped.
}

// addCredentials adds the user and the query parameters of the target's URL, unless the client has sent its own.
func (t *target) addCredentials(request *http.Request) {
	if t.user != nil && request.Header.Get("Authorization") == "" {
		password, _ := t.user.Password()
		request.SetBasicAuth(t.user.Username(), password)
	}

	sent := request.URL.Query()
	missing := make(url.Values)
	for name, values := range t.query {
		if !sent.Has(name) {
			missing[name] = values
		}
	}
	if len(missing) > 0 {
		request.URL.RawQuery = strings.TrimPrefix(request.URL.RawQuery+"&"+missing.Encode(), "&")
	}
}

// rewriteLocation adjusts the Location header of a redirect. A location under the target's base URL is pointed at the
// sidecar, so that the next request is logged too. Any other path on the target is pointed directly at the target,
// because the sidecar would prepend the base path to it.
func (t *target) rewriteLocation(header http.Header, agentHost string) {
	location, err := url.Parse(header.Get("Location"))
	if err != nil || !strings.HasPrefix(location.Path, "/") {
		return
	}
	resolved := t.baseURL.ResolveReference(location)
	isTarget := resolved.Scheme == t.baseURL.Scheme && resolved.Host == t.baseURL.Host
	isInBase := egress.JoinPath(t.baseURL, resolved.EscapedPath()) == resolved.EscapedPath()
	switch {
	case isTarget && !isInBase:
		header.Set("Location", resolved.String())
	case isTarget && location.Host != "":
		resolved.Scheme = "http"
		resolved.Host = agentHost
		header.Set("Location", resolved.String())
	}
}

// isLocalHost reports whether the Host header of a request names this machine, also from within a container.
func isLocalHost(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return name == "localhost" || name == "host.docker.internal" || net.ParseIP(name).IsLoopback()
}
