/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

var (
	// hopByHopHeaders concern only one connection, like those that Connection names. See RFC 9110, section 7.6.1.
	hopByHopHeaders = []string{
		"Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Trailer",
		"Transfer-Encoding", "Upgrade",
	}
	// forwardedHeaders are set by the ingress for the model server, so a client's Connection header cannot remove them.
	forwardedHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}
)

// removeHopByHop deletes the hop-by-hop headers, except for those in kept.
func removeHopByHop(header http.Header, kept []string) {
	for _, line := range header["Connection"] {
		for name := range strings.SplitSeq(line, ",") {
			if name = http.CanonicalHeaderKey(textproto.TrimString(name)); !slices.Contains(kept, name) {
				delete(header, name)
			}
		}
	}
	for _, name := range hopByHopHeaders {
		delete(header, name)
	}
}

// prepareRequestHeader turns a client's header into the model server's. The recorder must not have seen it yet.
func prepareRequestHeader(header http.Header) {
	upgrade := upgradeType(header)
	wantsTrailers := httpguts.HeaderValuesContainsToken(header["Te"], "trailers")
	removeHopByHop(header, forwardedHeaders)
	if wantsTrailers {
		header.Set("Te", "trailers")
	}
	// After an upgrade to another protocol, such as h2c, requests would bypass logging.
	if isWebSocket(upgrade) {
		header.Set("Connection", "Upgrade")
		header.Set("Upgrade", upgrade)
	}
	if _, exists := header["User-Agent"]; !exists {
		header.Set("User-Agent", "") // net/http would send its own.
	}
}

// upgradeType returns the protocol to which a message switches, or "".
func upgradeType(header http.Header) string {
	if !httpguts.HeaderValuesContainsToken(header["Connection"], "Upgrade") {
		return ""
	}
	return header.Get("Upgrade")
}

// isWebSocket compares the length too, because EqualFold takes the Kelvin sign for a K.
func isWebSocket(protocol string) bool {
	return len(protocol) == len("websocket") && strings.EqualFold(protocol, "websocket")
}

// isValidHeader reports whether a header can be sent as it is. Request.Write would silently drop or change the rest.
func isValidHeader(header http.Header) bool {
	isInvalid := func(value string) bool { return !httpguts.ValidHeaderFieldValue(value) }
	for name, values := range header {
		if !httpguts.ValidHeaderFieldName(name) || slices.ContainsFunc(values, isInvalid) {
			return false
		}
	}
	return true
}
