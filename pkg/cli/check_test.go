/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

// serveEmptyCluster is an API server with the namespace team-a and nothing else.
func serveEmptyCluster(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.Method != http.MethodGet:
		http.Error(w, "check must only read", http.StatusMethodNotAllowed)
	case r.URL.Path == "/version":
		fmt.Fprint(w, `{"gitVersion": "v1.35.6"}`)
	case r.URL.Path == "/apis", r.URL.Path == "/api/v1", r.URL.Path == "/api/v1/namespaces/team-a":
		fmt.Fprint(w, `{}`)
	default:
		http.NotFound(w, r)
	}
}

func runCheckCommand(ctx context.Context, t *testing.T, server, args string) (status int, stdout, stderr string) {
	t.Helper()
	return runOnCluster(ctx, t, server, "check "+args)
}

func runOnCluster(ctx context.Context, t *testing.T, server, args string) (status int, stdout, stderr string) {
	t.Helper()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	content := fmt.Sprintf(`
current-context: staging
contexts: [{name: staging, context: {cluster: staging, namespace: team-a}}]
clusters: [{name: staging, cluster: {server: %q}}]
`, server)
	if err := os.WriteFile(kubeconfig, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}

	var out, errOut strings.Builder
	root := NewCommand("test", &out, &errOut)
	root.SetArgs(append(clitest.Split(args), "--kubeconfig", kubeconfig))
	return exitstatus.Of(root.ExecuteContext(ctx)), out.String(), errOut.String()
}

func TestCheckExitStatus(t *testing.T) {
	cluster := httptest.NewServer(http.HandlerFunc(serveEmptyCluster))
	defer cluster.Close()
	expired := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer expired.Close()

	for _, test := range []struct {
		name, server, args string
		status             int
		stdout, stderr     string
	}{
		{"no model", cluster.URL, "", exitstatus.OK, "namespace team-a has no models", ""},
		{"unknown model", cluster.URL, "iris", exitstatus.Finding, "namespace team-a has no model iris", ""},
		{"unknown namespace", cluster.URL, "-n team-b", exitstatus.Finding, "namespace team-b does not exist", ""},
		{"expired login", expired.URL, "", exitstatus.Failure, "", "credentials"},
		// Only root can listen on this port.
		{"unreachable", "http://127.0.0.1:1", "", exitstatus.Failure, "", "cannot read the cluster of context staging"},
	} {
		status, stdout, stderr := runCheckCommand(t.Context(), t, test.server, test.args)
		has := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if status != test.status || !has(stdout, test.stdout) || !has(stderr, test.stderr) {
			t.Errorf("%s: got status %d, stdout %q and stderr %q, want %d, %q and %q",
				test.name, status, stdout, stderr, test.status, test.stdout, test.stderr)
		}
	}

	status, stdout, _ := runCheckCommand(t.Context(), t, cluster.URL, "iris -o json")
	var report struct{ Status string }
	err := json.Unmarshal([]byte(stdout), &report)
	if err != nil || report.Status != "failure" || status != exitstatus.Finding {
		t.Errorf("-o json: got status %d and %q, want a report with a failure", status, stdout)
	}
}

func TestCheckRemediesNameTheCluster(t *testing.T) {
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/apis/apps/v1/namespaces/team-a/deployments" {
			serveEmptyCluster(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"items": [{"metadata": {"name": "llm"},
			"spec": {"template": {"spec": {"containers": [{"name": "sidenote-agent"}]}}}}]}`)
	}))
	defer cluster.Close()

	_, stdout, _ := runCheckCommand(t.Context(), t, cluster.URL, "--context staging")
	want := regexp.MustCompile(`kubectl --kubeconfig .+ --context staging -n team-a edit deployment llm\n`)
	if !want.MatchString(stdout) {
		t.Errorf("got the report %q, want a match of %q", stdout, want)
	}
}

func TestCheckPrintsNoReportAfterAnInterrupt(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/version" {
			serveEmptyCluster(w, r)
			return
		}
		interrupt()
		<-r.Context().Done()
	}))
	defer cluster.Close()

	status, stdout, stderr := runCheckCommand(ctx, t, cluster.URL, "")
	if status != exitstatus.Failure || stdout != "" || stderr != "Error: interrupted\n" {
		t.Errorf("got status %d, stdout %q and stderr %q, want only the error interrupted", status, stdout, stderr)
	}
}

func TestListReadsInPages(t *testing.T) {
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const page = `{"metadata": {"continue": %q}, "items": [{"metadata": {"name": "m", "namespace": %q}}]}`
		switch query := r.URL.Query(); {
		case r.URL.Path == "/apis/bindings.sidenote.dev/v1beta1/clusterloggerbindings":
			http.Error(w, "broken", http.StatusInternalServerError)
		case r.URL.Path != "/apis/serving.knative.dev/v1/services" || query.Get("limit") == "":
			serveEmptyCluster(w, r)
		case query.Get("continue") == "":
			fmt.Fprintf(w, page, "next", "team-a")
		default:
			fmt.Fprintf(w, page, "", "team-b")
		}
	}))
	defer cluster.Close()

	status, stdout, stderr := runOnCluster(t.Context(), t, cluster.URL, "list -A")
	if !regexp.MustCompile(`^NAMESPACE .*\nteam-a +m +no .*\nteam-b +m +no .*\n$`).MatchString(stdout) {
		t.Errorf("got the list %q, want the model of each page", stdout)
	}
	if status != exitstatus.Failure || !strings.Contains(stderr, "cannot list clusterloggerbindings") {
		t.Errorf("got status %d and stderr %q, want 2 and the read that failed", status, stderr)
	}
	if _, stdout, _ := runOnCluster(t.Context(), t, cluster.URL, "list -o json"); !strings.Contains(stdout, `"items": []`) {
		t.Errorf("got %q for an empty namespace, want an empty list", stdout)
	}
}
