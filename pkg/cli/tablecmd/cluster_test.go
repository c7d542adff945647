/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/server/access"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// fakeCluster has the context prod, and one table in the namespace audit, which all namespaces share.
type fakeCluster struct {
	namespace    string
	serverURLs   []string
	hasNoContext bool
	// own is a table that the selected namespace has too, or nil.
	own *ClusterTable
	gap error
}

func (c *fakeCluster) AddFlags(command *cobra.Command) {
	command.Flags().StringVarP(&c.namespace, "namespace", "n", "audit", "")
	command.Flags().String("context", "", "")
	command.Flags().String("kubeconfig", "", "")
}

func (c *fakeCluster) IsConfigured() bool {
	return !c.hasNoContext
}

func (c *fakeCluster) FindTables(context.Context) (*ClusterTables, error) {
	if len(c.serverURLs) == 0 {
		return nil, errors.New("no table")
	}
	found := &ClusterTable{Context: "prod", Namespace: c.namespace, ServerNamespace: "audit"}
	for shard, serverURL := range c.serverURLs {
		found.Servers = append(found.Servers, newClusterServer(deploymentName(shard), serverURL))
	}
	if c.own != nil {
		return &ClusterTables{Tables: []*ClusterTable{c.own, found}, Gap: c.gap}, nil
	}
	return &ClusterTables{Tables: []*ClusterTable{found}, Gap: c.gap}, nil
}

func newClusterServer(name, serverURL string) ClusterServer {
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", strings.TrimPrefix(serverURL, "http://"))
	}
	return ClusterServer{Name: name, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

func runInCluster(t *testing.T, serverURLs []string, stdin, commandLine string) commandResult {
	return runWithBackends(t, Backends{Cluster: &fakeCluster{serverURLs: serverURLs}}, stdin, strings.Fields(commandLine))
}

// newShardedTable returns three servers. Each has flushed one exchange to their catalog, and has one more.
func newShardedTable(t *testing.T) (serverURLs []string) {
	catalog := objstore.NewDirectory(t.TempDir(), fsync.None{})
	for shard := range 3 {
		server := newTestTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = sharedBucket{Bucket: catalog}, 3, shard
		})
		server.addChat(10+shard, "What arrived?", "A secret.")
		server.mustFlush()
		server.addChat(20+shard, "What arrived?", "A secret.")
		serverURLs = append(serverURLs, server.url)
	}
	return serverURLs
}

func TestCommandsUseAllServersOfACluster(t *testing.T) {
	servers := newShardedTable(t)
	export := "export --format chats -o " + filepath.Join(t.TempDir(), "chats.jsonl")

	for problem, given := range map[string][]string{
		"Deployment sidenote-table-2": servers[:2],
		"sidenote-table-1: ":          {servers[0], "http://127.0.0.1:1", servers[2]},
	} {
		for _, command := range []string{"find", "show id", "tail", "drift", export, "replay --to http://model", "erase --yes secret"} {
			checkResult(t, runInCluster(t, given, "", command+" -n audit"), 2, problem)
		}
	}

	checkResult(t, runInCluster(t, servers, "", "find -n audit"), 0,
		"Using the table in namespace audit of context prod (3 servers)\n", "6 of 6 exchanges")
	checkResult(t, runInCluster(t, servers, "", "find -n audit secret --limit 2"), 0, "2 of 6 exchanges")
	checkResult(t, runInCluster(t, servers, "", "show -n audit exchange-10"), 0, "A secret.")
	checkResult(t, runInCluster(t, servers, "", "show -n audit exchange-22"), 0, "A secret.")
	checkResult(t, runInCluster(t, servers, "", export+" -n audit"), 0, "from 6 exchanges")
	checkResult(t, runInCluster(t, servers, "y\n", "erase --context prod secret"), 0,
		"Erase them in namespace audit of context prod,", "Erased 6 ")
	checkResult(t, runInCluster(t, servers, "", "find -n audit"), 0, "No exchange matches")
}

func TestEraseNeedsAnExplicitCluster(t *testing.T) {
	server := newTestTable(t)
	server.addChat(1, "What arrived?", "A secret.")
	servers := []string{server.url}
	for flags, want := range map[string]string{
		"--kubeconfig file":             "add -n or --context",
		"--namespace=":                  "must not be blank",
		"-n audit --from " + server.url: "both select a table",
	} {
		checkResult(t, runInCluster(t, servers, "", "erase --yes secret "+flags), 2, "nothing was erased", want)
	}

	// The default location is replaced, because a developer's own table may be there.
	options := eraseOptions{from: []string{"http://127.0.0.1:1"}}
	options.cluster.addTo(new(cobra.Command), &fakeCluster{serverURLs: servers})
	_, err := options.connect(t.Context(), table.Filter{}, io.Discard)
	if !strings.Contains(fmt.Sprint(err), "add -n or --context") {
		t.Errorf("without flags: got the error %v, want one that asks for -n", err)
	}
	checkResult(t, runInCluster(t, servers, "", "find -n audit"), 0, "1 of 1 exchange")
}

func TestSharedTableIsConfinedToTheNamespace(t *testing.T) {
	server := newRestartableTable(t)
	server.restart("")
	servers := []string{server.URL}
	send := func(namespace, id string) {
		server.namespace = namespace
		server.send("request", id, "a secret of "+namespace)
		server.send("response", id, "done")
	}

	tail := startTailWith(t, Backends{Cluster: &fakeCluster{serverURLs: servers}}, "-n", "team-a")
	tail.expect("Using the table in namespace audit of context prod, and only its exchanges of namespace team-a")
	tail.expect("Waiting for exchanges")
	send("team-b", "b")
	send("team-a", "a")
	tail.expect("a secret of team-a")
	tail.interrupt()
	tail.expect("succeeded")

	checkResult(t, runInCluster(t, servers, "", "find -n team-a"), 0, "1 of 1 exchange", "of team-a")
	checkResult(t, runInCluster(t, servers, "", "find -n team-a --limit 1"), 0, "1 of 1 exchange")
	checkResult(t, runInCluster(t, servers, "", "show -n team-a b"), 2, "no exchange")
	for _, command := range []string{"find", "tail", "erase --yes"} {
		checkResult(t, runInCluster(t, servers, "", command+" -n team-a --where namespace=team-b"), 2, "use -n audit")
	}
	checkResult(t, runInCluster(t, servers, "", "erase --yes -n team-a secret"), 0, "Erased 1 ")
	checkResult(t, runInCluster(t, servers, "", "find -n audit"), 0, "1 of 1 exchange", "of team-b")
}

func TestEraseReachesAllTablesOfTheNamespace(t *testing.T) {
	own, shared := newRestartableTable(t), newRestartableTable(t)
	for _, server := range []*restartableTable{own, shared} {
		server.restart("")
		for _, server.namespace = range []string{"team-a", "team-b"} {
			server.complete(server.namespace, "a secret")
		}
	}
	cluster := &fakeCluster{own: &ClusterTable{Context: "prod", Namespace: "team-a", ServerNamespace: "team-a"}}
	cluster.own.Servers = []ClusterServer{newClusterServer("sidenote-table", own.URL)}
	run := func(commandLine string) commandResult {
		return runWithBackends(t, Backends{Cluster: cluster}, "y\n", strings.Fields(commandLine+" -n team-a"))
	}

	cluster.serverURLs = []string{"http://127.0.0.1:1"}
	checkResult(t, run("erase secret"), 2, "nothing was erased", "audit/sidenote-table", "add --skip-other-tables")
	checkResult(t, run("erase other --skip-other-tables"), 0, "also reach the table in namespace audit", "Erased 0 ")
	cluster.serverURLs = []string{shared.URL}
	cluster.gap = errors.New("cannot list triggers")
	checkResult(t, run("erase secret"), 2, "nothing was erased", "cannot list triggers", "add --skip-other-tables")
	checkResult(t, run("find"), 0, "2 of 2 exchanges", "also reach the table in namespace audit")

	cluster.gap = nil
	checkResult(t, run("erase --where namespace=team-b"), 0, "Erased 1 ")
	checkResult(t, run("erase secret"), 0,
		"The table has 1 matching exchange in namespace team-a of context prod.\n",
		"The table in namespace audit has 1 matching exchange of namespace team-a of context prod.\n", "Erased 2 ")
	checkResult(t, runCommand(t, "find --from "+own.URL), 0, "No exchange matches")
	checkResult(t, runCommand(t, "find --where namespace=team-b --from "+shared.URL), 0, "1 of 1 exchange")
	checkResult(t, runCommand(t, "find --where namespace=team-a --from "+shared.URL), 0, "No exchange matches")

	cluster.own.ServerNamespace = "archive"
	checkResult(t, run("find"), 2, "the tables in archive and audit: choose one")
	checkResult(t, run("erase secret"), 0, "The table in namespace archive has", "The table in namespace audit has")
}

func TestTailFollowsAllServersOfACluster(t *testing.T) {
	servers := []*restartableTable{newRestartableTable(t), newRestartableTable(t)}
	cluster := new(fakeCluster)
	for _, server := range servers {
		server.restart("")
		cluster.serverURLs = append(cluster.serverURLs, server.URL)
	}
	tail := startTailWith(t, Backends{Cluster: cluster}, "-n", "audit")
	tail.expect("(2 servers)")
	tail.expect("Waiting for exchanges in sidenote-table")
	tail.expect("Waiting for exchanges in sidenote-table")
	for _, server := range servers {
		server.send("request", server.URL, "to "+server.URL)
		server.send("response", server.URL, "done")
		tail.expect("to " + server.URL)
	}
	tail.interrupt()
	tail.expect("succeeded")
}

func TestTableSelection(t *testing.T) {
	running := newTestTable(t).url
	const stopped = "http://127.0.0.1:1"
	const usesCluster = "Using the table in namespace audit of context prod\n"
	hasTable := fakeCluster{serverURLs: []string{running}}

	for name, test := range map[string]struct {
		cluster     fakeCluster
		local, args string
		want        string
	}{
		"local server first": {hasTable, running, "", "Using the table at " + running},
		"then the context":   {hasTable, stopped, "", usesCluster},
		"-n":                 {hasTable, running, "-n audit", usesCluster},
		"--context":          {hasTable, running, "--context prod", usesCluster},
		"--kubeconfig":       {hasTable, running, "--kubeconfig file", usesCluster},
		"--from":             {hasTable, stopped, "--from " + stopped, ""},
		"no kubeconfig":      {fakeCluster{hasNoContext: true}, stopped, "", ""},
		"no table at all":    {fakeCluster{}, stopped, "", "no table server runs at " + stopped},
	} {
		var flags tableFlags
		command := new(cobra.Command)
		flags.addTo(command, &test.cluster)
		flags.location = location(test.local)
		if err := command.ParseFlags(strings.Fields(test.args)); err != nil {
			t.Fatal(err)
		}

		var output strings.Builder
		found, err := flags.findInCluster(t.Context(), &output)
		if err != nil {
			output.WriteString(err.Error())
		}
		got := output.String()
		if !strings.HasPrefix(got, test.want) || (got == "") != (test.want == "") || (found != nil) != (got == usesCluster) {
			t.Errorf("%s: got the table %v and the output %q, want %q", name, found, got, test.want)
		}
	}
}

func TestBlankFlagSelectsNoTable(t *testing.T) {
	servers := []string{newTestTable(t).url}
	for _, flag := range []string{"--from", "--namespace", "--context", "--kubeconfig"} {
		checkResult(t, runInCluster(t, servers, "", "find "+flag+"="), 2, "invalid "+flag+": must not be blank")
	}
}

func TestUIProxyAdmitsOnlyItsUser(t *testing.T) {
	upstream := httptest.NewServer(access.Guard{}.Wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") != "" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})))
	defer upstream.Close()
	proxy := newUIProxy(newClusterServer("sidenote-table", upstream.URL))

	const address = "http://localhost:1234"
	cookie := access.Cookie("localhost:1234", proxy.token).String()
	expect := func(want int, method, target, cookie, origin string) {
		t.Helper()
		request := httptest.NewRequest(method, target, nil)
		request.Header.Set("Cookie", cookie)
		request.Header.Set("Origin", origin)
		response := httptest.NewRecorder()
		proxy.ServeHTTP(response, request)
		policies := response.Header().Values("Cross-Origin-Resource-Policy")
		if response.Code != want || len(policies) != 1 {
			t.Errorf("%s %s: got status %d and the policies %q, want %d and one", method, target, response.Code, policies, want)
		}
	}

	expect(http.StatusForbidden, http.MethodGet, address, "", "")
	expect(http.StatusSeeOther, http.MethodGet, address+"/?token="+proxy.launchToken, "", "")
	expect(http.StatusForbidden, http.MethodGet, address+"/?token="+proxy.launchToken, "", "")
	expect(http.StatusOK, http.MethodGet, address, cookie, "")
	expect(http.StatusOK, http.MethodPost, address, cookie, address)
	expect(http.StatusForbidden, http.MethodPost, address, cookie, "http://example.com")
	expect(http.StatusForbidden, http.MethodGet, "http://example.com:1234", cookie, "")
	expect(http.StatusForbidden, http.MethodDelete, address+"/api/v1/exchanges", cookie, "")

	proxy = newUIProxy(newClusterServer("sidenote-table", "http://127.0.0.1:1"))
	expect(http.StatusBadGateway, http.MethodGet, address, access.Cookie("localhost:1234", proxy.token).String(), "")
}

func TestUIProxyConfinesTheServer(t *testing.T) {
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src *")
		w.Header().Set("Set-Cookie", "session=chosen")
	}))
	defer upstream.Close()
	proxy := newUIProxy(newClusterServer("sidenote-table", upstream.URL))

	request := httptest.NewRequest(http.MethodGet, "http://localhost:1234", nil)
	request.AddCookie(access.Cookie(request.Host, proxy.token))
	response := httptest.NewRecorder()
	proxy.ServeHTTP(response, request)
	policy, cookie := response.Header().Get("Content-Security-Policy"), response.Header().Get("Set-Cookie")
	if response.Code != http.StatusOK || !strings.HasPrefix(policy, "default-src 'none'") || cookie != "" {
		t.Errorf("got status %d, the policy %q and the cookie %q, want 200, the guard's and none",
			response.Code, policy, cookie)
	}
}
