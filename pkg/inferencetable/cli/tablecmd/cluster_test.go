/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// newShardedTable returns three servers. Each has flushed one exchange to their catalog, and has one more.
func newShardedTable(t *testing.T) (serverURLs []string) {
	catalog := objstore.NewDirectory(t.TempDir(), fsync.None{})
	for shard := range 3 {
		server := clitest.NewTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = clitest.SharedBucket{Storage: catalog}, 3, shard
		})
		server.AddChat(10+shard, "What arrived?", "A secret.")
		server.MustFlush()
		server.AddChat(20+shard, "What arrived?", "A secret.")
		serverURLs = append(serverURLs, server.URL)
	}
	return serverURLs
}

func TestCommandsUseAllServersOfACluster(t *testing.T) {
	servers := newShardedTable(t)
	export := "export --format chats --output " + filepath.Join(t.TempDir(), "chats.jsonl")

	for problem, given := range map[string][]string{
		"Deployment sidenote-table-2": servers[:2],
		"sidenote-table-1: ":          {servers[0], "http://127.0.0.1:1", servers[2]},
	} {
		for _, command := range []string{"find", "show id", "tail", "drift", export, "replay --to http://model",
			"erase --yes --max-delete=99 secret"} {
			clitest.CheckResult(t, cli.RunInCluster(t, given, "", command+" -n audit"), 2, problem)
		}
	}

	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n audit"), 0,
		"Using the table in namespace audit of context prod (3 servers)\n", "6 of 6 requests")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n audit secret --limit 2"), 0, "2 of 6 requests")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "show -n audit exchange-10"), 0, "A secret.")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "show -n audit exchange-22"), 0, "A secret.")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", export+" -n audit"), 0, "from 6 requests")
	backends := tableclient.Backends{Cluster: &clitest.FakeCluster{ServerURLs: servers}}
	clitest.CheckResult(t, cli.RunOnTerminal(t, backends, "y\n", "erase", "--context=prod", "secret"), 0,
		"Erase the 6 matching requests in namespace audit of context prod,", "Erased 6 ")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n audit"), 0, "No request matches")
}

func TestSharedTableIsConfinedToTheNamespace(t *testing.T) {
	server := clitest.NewRestartableTable(t)
	server.Restart("")
	servers := []string{server.URL}
	send := func(namespace, id string) {
		server.Namespace = namespace
		server.Send("request", id, "a secret of "+namespace)
		server.Send("response", id, "done")
	}

	tail := cli.Start(t, tableclient.Backends{Cluster: &clitest.FakeCluster{ServerURLs: servers}}, "tail", "-n", "team-a")
	tail.Expect("Using the table in namespace audit of context prod, and only its requests of namespace team-a")
	tail.Expect("Waiting for requests")
	send("team-b", "b")
	send("team-a", "a")
	tail.Expect("a secret of team-a")
	tail.Interrupt()
	tail.Expect("succeeded")

	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n team-a"), 0, "1 of 1 request", "of team-a")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n team-a --limit 1"), 0, "1 of 1 request")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "show -n team-a b"), 2, "no request")
	for _, command := range []string{"find", "tail", "erase --yes"} {
		clitest.CheckResult(t, cli.RunInCluster(t, servers, "", command+" -n team-a --where namespace=team-b"), 2, "use -n audit")
	}
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "erase --yes --max-delete=99 -n team-a secret"),
		0, "Erased 1 ")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n audit"), 0, "1 of 1 request", "of team-b")
}

func TestEraseReachesAllTablesOfTheNamespace(t *testing.T) {
	own, shared := clitest.NewRestartableTable(t), clitest.NewRestartableTable(t)
	for _, server := range []*clitest.RestartableTable{own, shared} {
		server.Restart("")
		for _, server.Namespace = range []string{"team-a", "team-b"} {
			server.Complete(server.Namespace, "a secret")
		}
	}
	cluster := &clitest.FakeCluster{Own: &tableclient.ClusterTable{Context: "prod", Namespace: "team-a", ServerNamespace: "team-a"}}
	cluster.Own.Servers = []tableclient.ClusterServer{clitest.NewClusterServer("sidenote-table", own.URL)}
	run := func(commandLine string) clitest.Result {
		return cli.RunOnTerminal(t, tableclient.Backends{Cluster: cluster}, "y\n", clitest.Split(commandLine+" -n team-a")...)
	}

	cluster.ServerURLs = []string{"http://127.0.0.1:1"}
	clitest.CheckResult(t, run("erase secret"), 2, "nothing was erased", "audit/sidenote-table", "add --skip-other-tables")
	clitest.CheckResult(t, run("erase other --skip-other-tables"), 0, "also reach the table in namespace audit", "Erased 0 ")
	cluster.ServerURLs = []string{shared.URL}
	cluster.Gap = errors.New("cannot list triggers")
	clitest.CheckResult(t, run("erase secret"), 2, "nothing was erased", "cannot list triggers", "add --skip-other-tables")
	clitest.CheckResult(t, run("find"), 0, "2 of 2 requests", "also reach the table in namespace audit")

	cluster.Gap = nil
	clitest.CheckResult(t, run("erase --where namespace=team-b"), 0, "Erased 1 ")
	clitest.CheckResult(t, run("erase secret --max-delete=1"), 2, "nothing was erased: the filter matches 2 requests")
	clitest.CheckResult(t, run("erase secret"), 0,
		"The table has the text in 1 of 1 request in namespace team-a of context prod.\n",
		"The table in namespace audit has the text in 1 of 1 request of namespace team-a of context prod.\n", "Erased 2 ")
	clitest.CheckResult(t, cli.Run(t, "find --from "+own.URL), 0, "No request matches")
	clitest.CheckResult(t, cli.Run(t, "find --where namespace=team-b --from "+shared.URL), 0, "1 of 1 request")
	clitest.CheckResult(t, cli.Run(t, "find --where namespace=team-a --from "+shared.URL), 0, "No request matches")

	cluster.Own.ServerNamespace = "archive"
	clitest.CheckResult(t, run("find"), 2, "the tables in archive and audit: choose one")
	clitest.CheckResult(t, run("erase secret"), 0, "The table in namespace archive has", "The table in namespace audit has")
}

func TestTailFollowsAllServersOfACluster(t *testing.T) {
	servers := []*clitest.RestartableTable{clitest.NewRestartableTable(t), clitest.NewRestartableTable(t)}
	cluster := new(clitest.FakeCluster)
	for _, server := range servers {
		server.Restart("")
		cluster.ServerURLs = append(cluster.ServerURLs, server.URL)
	}
	tail := cli.Start(t, tableclient.Backends{Cluster: cluster}, "tail", "-n", "audit")
	tail.Expect("(2 servers)")
	tail.Expect("Waiting for requests in sidenote-table")
	tail.Expect("Waiting for requests in sidenote-table")
	for _, server := range servers {
		server.Send("request", server.URL, "to "+server.URL)
		server.Send("response", server.URL, "done")
		tail.Expect("to " + server.URL)
	}
	tail.Interrupt()
	tail.Expect("succeeded")
}

func TestBlankFlagSelectsNoTable(t *testing.T) {
	t.Parallel()
	servers := []string{clitest.NewTable(t).URL}
	for _, flag := range []string{"--from", "--namespace", "--context", "--kubeconfig"} {
		clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find "+flag+"="), 2, "invalid "+flag+": must not be blank")
	}
}
