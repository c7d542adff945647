/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const forbiddenStatus = `{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": 403, "reason": "Forbidden",
	"message": "not for you"}`

func respond(w http.ResponseWriter, code int, body string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, body)
}

// startAPIServer returns the path of a kubeconfig. The server requires the token of that file's credential plugin.
func startAPIServer(t *testing.T, proxyURL string, handler http.HandlerFunc) string {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer from-plugin" {
			http.Error(w, "no token", http.StatusUnauthorized)
			return
		}
		handler(w, r)
	}))
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)

	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	kubeconfig := fmt.Sprintf(`
apiVersion: v1
kind: Config
current-context: first
contexts:
- {name: first, context: {cluster: c, user: u}}
- {name: second, context: {cluster: c, user: u, namespace: team-b}}
clusters:
- {name: c, cluster: {server: %q, certificate-authority-data: %q, proxy-url: %q}}
users:
- name: u
  user:
    exec:
      apiVersion: client.authentication.k8s.io/v1
      interactiveMode: Never
      command: echo
      args: ['{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"from-plugin"}}']
`, server.URL, base64.StdEncoding.EncodeToString(authority), proxyURL)
	path := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(path, []byte(kubeconfig), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func newTestClient(t *testing.T, proxyURL string, handler http.HandlerFunc) *Client {
	flags := Flags{Kubeconfig: startAPIServer(t, proxyURL, handler)}
	client, err := flags.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestFlagsFollowKubectl(t *testing.T) {
	path := startAPIServer(t, "", http.NotFound)
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Setenv("KUBECONFIG", path)
	for flags, want := range map[Flags]string{
		{}:                                       "first/default",
		{Namespace: "team-a"}:                    "first/team-a",
		{Context: "second"}:                      "second/team-b",
		{Context: "second", Namespace: "team-a"}: "second/team-a",
		{Context: "third"}:                       "",
		{Kubeconfig: path + ".missing"}:          "",
	} {
		var got string
		client, err := flags.NewClient()
		if err == nil {
			got = client.Context() + "/" + client.Namespace()
		}
		if got != want || errors.Is(err, ErrNoCluster) {
			t.Errorf("%+v: got %q and the error %v, want %q", flags, got, err, want)
		}
	}

	t.Setenv("KUBECONFIG", path+".missing")
	if _, err := new(Flags).NewClient(); !errors.Is(err, ErrNoCluster) {
		t.Errorf("without a kubeconfig: got the error %v, want ErrNoCluster", err)
	}
}

func TestListReadsAllPages(t *testing.T) {
	client := newTestClient(t, "", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RequestURI() {
		case "/api/v1/namespaces/a/pods?labelSelector=b%3Dc&limit=500":
			respond(w, http.StatusOK, `{"metadata": {"continue": "more"},
				"items": [{"metadata": {"name": "1"}}, {"metadata": {"name": "2"}}]}`)
		case "/api/v1/namespaces/a/pods?continue=more&labelSelector=b%3Dc&limit=500":
			respond(w, http.StatusOK, `{"items": [{"metadata": {"name": "3"}}]}`)
		default:
			http.NotFound(w, r)
		}
	})
	selectors := url.Values{"labelSelector": {"b=c"}}
	pods, err := List[corev1.Pod](t.Context(), client.Get, "/api/v1/namespaces/a/pods", selectors)
	var got []string
	for _, pod := range pods {
		got = append(got, pod.Name)
	}
	if err != nil || !slices.Equal(got, []string{"1", "2", "3"}) {
		t.Errorf("got %v and the error %v, want 1, 2 and 3", got, err)
	}
}

func TestListReportsRefusalsAndInvalidNames(t *testing.T) {
	client := newTestClient(t, "", func(w http.ResponseWriter, _ *http.Request) {
		respond(w, http.StatusForbidden, forbiddenStatus)
	})
	for namespace, wantsRequest := range map[string]bool{"a": true, "../a": false} {
		_, err := client.listTablePods(t.Context(), namespace)
		if err == nil || apierrors.IsForbidden(err) != wantsRequest {
			t.Errorf("%s: got the error %v, want a refusal: %t", namespace, err, wantsRequest)
		}
	}
}
