/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package access

import (
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// DefaultPort is the port of the web UI and the API, and where the commands look for them.
const DefaultPort = 9080

// Publish returns the URL, including the token, of a server that listens on a TCP address. Until withdraw is called,
// that URL is also in a file that only the current user can read, where [Lookup] finds it.
func Publish(address net.Addr, token string) (serverURL string, withdraw func()) {
	hostPort := address.String()
	parsed, _ := netip.ParseAddrPort(hostPort)
	port := strconv.Itoa(int(parsed.Port()))
	if parsed.Addr().IsUnspecified() {
		hostPort = "localhost:" + port
	}
	serverURL = "http://" + hostPort + "/?" + TokenParameter + "=" + token

	// Errors are ignored, because a container may have no writable home. Commands then need the printed URL.
	path, err := tokenFilePath(port)
	if err != nil || os.MkdirAll(filepath.Dir(path), 0o700) != nil {
		return serverURL, func() {}
	}
	_ = os.WriteFile(path, []byte(serverURL), 0o600)
	return serverURL, func() { os.Remove(path) }
}

// Lookup returns the published URL of a server that the current user runs on this machine. It returns serverURL itself
// if there is none, or if that URL already has a token.
func Lookup(serverURL *url.URL) *url.URL {
	if !egress.IsLoopback(serverURL.Hostname()) || serverURL.Query().Has(TokenParameter) {
		return serverURL
	}
	path, err := tokenFilePath(serverURL.Port())
	if err != nil {
		return serverURL
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return serverURL
	}
	published, err := url.Parse(string(content))
	if err != nil || published.Host == "" {
		return serverURL
	}
	return published
}

func tokenFilePath(port string) (string, error) {
	cacheDir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(cacheDir, "sidenote", "ui-"+port), nil
}
