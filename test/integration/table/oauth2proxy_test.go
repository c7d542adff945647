/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
)

// oauth2ProxyPackage is conda-forge's build of the minor version that the manual names.
const oauth2ProxyPackage = "oauth2-proxy=7.15.1"

const oidcClientID = "sidenote"

// issuer is an OpenID Connect provider that logs in everybody at once, as a member of its current groups.
type issuer struct {
	*httptest.Server
	groups atomic.Pointer[[]string]
}

func newIssuer(t *testing.T) *issuer {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	i := &issuer{Server: httptest.NewServer(mux)}
	t.Cleanup(i.Close)
	serveJSON := func(path string, value func(*http.Request) any) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(value(r))
		})
	}

	serveJSON("/.well-known/openid-configuration", func(*http.Request) any {
		return map[string]string{
			"issuer": i.URL, "authorization_endpoint": i.URL + "/login", "token_endpoint": i.URL + "/token",
			"jwks_uri": i.URL + "/keys",
		}
	})
	serveJSON("/keys", func(*http.Request) any {
		return jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), Algorithm: string(jose.RS256)}}}
	})
	mux.HandleFunc("/login", func(w http.ResponseWriter, r *http.Request) {
		// The code carries the nonce to the token endpoint.
		answer := url.Values{"state": {r.FormValue("state")}, "code": {"code-" + r.FormValue("nonce")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+answer.Encode(), http.StatusFound)
	})
	serveJSON("/token", func(r *http.Request) any {
		token, err := jwt.Signed(signer).Claims(map[string]any{
			"iss": i.URL, "aud": oidcClientID, "sub": "user", "email": "user@example.com", "email_verified": true,
			"exp": time.Now().Add(time.Hour).Unix(), "nonce": strings.TrimPrefix(r.FormValue("code"), "code-"),
			"groups": *i.groups.Load(),
		}).Serialize()
		if err != nil {
			t.Errorf("sign a token: %v", err)
		}
		return map[string]any{"access_token": "unused", "token_type": "Bearer", "expires_in": 3600, "id_token": token}
	})
	return i
}

func installOAuth2Proxy(t *testing.T) string {
	t.Helper()
	prefix := filepath.Join(t.TempDir(), "conda")
	cmd := exec.CommandContext(t.Context(), "micromamba", "create", "--quiet", "--yes",
		"--prefix", prefix, "--channel", "conda-forge", oauth2ProxyPackage)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("failed to install OAuth2 Proxy with micromamba: %v\n%s", err, output)
	}
	return filepath.Join(prefix, "bin", "oauth2-proxy")
}

// readProxySetup returns the proxy's configuration and arguments from the manual, so that the test runs what users copy.
func readProxySetup(t *testing.T) (config string, args []string) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/table/access.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(page), "\n   ", "\n")
	match := regexp.MustCompile("(?s)\n(server: .*?)```.*\n  args:(.*?)\n  volumeMounts").FindStringSubmatch(text)
	if match == nil {
		t.Fatal("the manual has no configuration of the proxy")
	}
	return match[1], strings.Split(match[2], "\n  - ")[1:]
}

// serveBehindOAuth2Proxy serves the team UI as the manual says, and returns its URL.
func (s *testServer) serveBehindOAuth2Proxy(t *testing.T, issuerURL string) string {
	binary := installOAuth2Proxy(t)
	// The proxy cannot inherit a listener, so it gets the address of one that was just closed.
	reserved := s.listen()
	external := url.URL{Scheme: "http", Host: reserved.Addr().String(), Path: "/sidenote/"}
	listeners := server.Listeners{
		Events: s.listen(), UI: s.listen(), TeamUI: s.listen(),
		TeamProxy: netip.MustParsePrefix("127.0.0.1/32"), TeamURL: external, TeamUserHeader: "X-Forwarded-Email",
	}
	s.serve(listeners)

	config, args := readProxySetup(t)
	config = strings.NewReplacer("0.0.0.0:4180", external.Host, "127.0.0.1:9090", listeners.TeamUI.Addr().String()).
		Replace(config)
	config += fmt.Sprintf(`providers:
- id: test
  provider: oidc
  clientID: %s
  clientSecret: unused
  oidcConfig: {issuerURL: %q, emailClaim: email, groupsClaim: groups, audienceClaims: [aud]}
`, oidcClientID, issuerURL)
	configPath := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(configPath, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}

	// A later flag overrides an earlier one. There is no ingress that terminates TLS.
	cmd := exec.CommandContext(t.Context(), binary, append(args, "--alpha-config="+configPath, "--cookie-secure=false")...)
	cmd.Env = []string{"OAUTH2_PROXY_COOKIE_SECRET=" + strings.Repeat("0123456789abcdef", 2)}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	reserved.Close()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test's context kills it.
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(10 * pollInterval) {
		connection, err := net.Dial("tcp", external.Host)
		if err == nil {
			connection.Close()
			return external.String()
		}
		if time.Now().After(deadline) {
			t.Fatalf("OAuth2 Proxy has not started: %v", err)
		}
	}
}

func TestTeamUIBehindOAuth2Proxy(t *testing.T) {
	tableServer := newTestServer(t)
	addQuestion := func(n int, team string) {
		body := fmt.Sprintf(`{"messages":[{"role":"user","content":"Question %d of %s"}]}`, n, team)
		tableServer.addEvents(newEvent("request", n, time.Now(), body, "subject", chatPath, "namespace", team))
	}
	addQuestion(1, "team-a")
	addQuestion(2, "team-b")
	provider := newIssuer(t)
	home := tableServer.serveBehindOAuth2Proxy(t, provider.URL)

	for name, test := range map[string]struct {
		// groups is nil for a user who does not log in.
		groups []string
		status int
		teams  string
	}{
		"not logged in":   {nil, http.StatusForbidden, ""},
		"no group":        {[]string{}, http.StatusForbidden, ""},
		"one team":        {[]string{"team-a"}, http.StatusOK, "team-a"},
		"two teams":       {[]string{"team-a", "staff", "team-b"}, http.StatusOK, "team-a team-b"},
		"comma in a name": {[]string{"x,team-b"}, http.StatusOK, ""},
	} {
		jar, _ := cookiejar.New(nil) // It has no options to reject.
		client := &http.Client{Jar: jar, Timeout: waitTimeout}
		get := func(path string) (int, string) {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, home+path, nil)
			// The proxy must replace a header that the client has set. This one names team-b.
			request.Header.Set("X-Forwarded-Groups", "Basic dGVhbS1iOng=")
			request.Header.Set("X-Forwarded-Email", "forged@example.com")
			response, err := client.Do(request)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body)
			return response.StatusCode, string(body)
		}
		if test.groups != nil {
			provider.groups.Store(&test.groups)
			get("oauth2/start?rd=/sidenote/")
		}
		for _, path := range []string{"", "download/csv"} {
			status, body := get(path)
			var teams []string
			for n, team := range []string{"team-a", "team-b"} {
				if strings.Contains(body, fmt.Sprint("Question ", n+1)) {
					teams = append(teams, team)
				}
			}
			// A download without rows is refused.
			isEmptyDownload := path != "" && test.teams == ""
			if got := strings.Join(teams, " "); got != test.teams || (status != test.status && !isEmptyDownload) {
				t.Errorf("%s, /%s: got status %d and the teams %q, want %d and %q", name, path, status, got, test.status, test.teams)
			}
		}
	}

	reads, err := os.ReadFile(tableServer.readLogPath)
	if text := string(reads); err != nil || !strings.Contains(text, `"reader":"user@example.com"`) || strings.Contains(text, "forged") {
		t.Errorf("got the record of reads %q and error %v, want only the user who has logged in", reads, err)
	}

	// A browser logs in, returns to the page that it asked for, and gets scripts and live updates through the proxy.
	provider.groups.Store(&[]string{"team-a"})
	b := newBrowser(t)
	b.navigate(home + "usage?_by=namespace")
	clickAndWaitForLoad(b, `//button[starts-with(., "Sign in")]`)
	b.waitVisible(`//div[@id="groups"]//a[.="team-a"]`)
	b.navigate(home)
	b.waitForCharts()
	addQuestion(3, "team-b")
	addQuestion(4, "team-a")
	b.waitVisible(`//a[text()="Question 4 of team-a"]`)
	b.navigateToLink(rowLinkSelector)
	b.assertText("main", "Question 4 of team-a")
	b.navigate(home)
	if count := b.rowCount(); count != 2 {
		t.Errorf("got %d rows, want the 2 of team-a", count)
	}
}
