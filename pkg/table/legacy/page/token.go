/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"crypto/subtle"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/egress"
)

// DefaultPort is where commands look for a page.
const DefaultPort = 9080

// Publish returns the address of a page with its token. Until withdraw is called, that address is in a file that only this user
// can read: there Published finds it.
func Publish(listener net.Listener, token string) (address string, withdraw func()) {
	host := listener.Addr().String()
	at, _ := netip.ParseAddrPort(host)
	port := strconv.Itoa(int(at.Port()))
	if at.Addr().IsUnspecified() {
		host = "localhost:" + port
	}
	address = "http://" + host + "/?token=" + token
	file := published(port)
	// Without such a folder, commands need the printed address.
	if os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = os.WriteFile(file, []byte(address), 0o600)
	}
	return address, func() { _ = os.Remove(file) }
}

// Published returns the address with the token of a page that this user serves on this machine, or else the same address.
func Published(page *url.URL) *url.URL {
	if !egress.IsLoopback(page.Hostname()) || page.Query().Has("token") {
		return page
	}
	text, err := os.ReadFile(published(page.Port()))
	if address, invalid := url.Parse(string(text)); err == nil && invalid == nil {
		return address
	}
	return page
}

// published names the file with the address of the page at a port.
func published(port string) string {
	folder, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(folder, "sidenote", "page-"+port)
}

// Cookie returns the cookie that opens a page at a host and port. Browsers give a cookie to all ports of a host, so each page has
// another name for it.
func Cookie(host, token string) *http.Cookie {
	_, port, _ := net.SplitHostPort(host)
	return &http.Cookie{Name: "sidenote-" + port, Value: token, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode}
}

// admit reports whether a request has the page's token in a cookie. The address with the token sets the cookie, and leads to the
// address without.
func (p *page) admit(w http.ResponseWriter, r *http.Request) bool {
	isToken := func(text string) bool { return subtle.ConstantTimeCompare([]byte(text), []byte(p.Token)) == 1 }
	values := r.URL.Query()
	switch {
	case p.Token == "":
		return true
	case r.Method == http.MethodGet && isToken(values.Get("token")):
		values.Del("token")
		http.SetCookie(w, Cookie(r.Host, p.Token))
		http.Redirect(w, r, r.URL.EscapedPath()+query(values), http.StatusSeeOther)
		return false
	case slices.ContainsFunc(r.Cookies(), func(c *http.Cookie) bool { return isToken(c.Value) }):
		return true
	}
	http.Error(w, "missing or invalid token: use the web UI URL that was printed at startup, "+
		"in the browser or with --from", http.StatusForbidden)
	return false
}
