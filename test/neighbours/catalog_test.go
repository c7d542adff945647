//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestAnalysts does what docs/guides/iceberg-catalog.md says, with its files: Ada queries the table of her team in Spark, and for her that of
// another one doesn't exist. SeaweedFS has its usual ports.
func TestAnalysts(t *testing.T) {
	weed, spark := need(t, "weed"), need(t, "spark/bin/spark-sql")
	samples, err := filepath.Abs("../../samples/analysts")
	if err != nil {
		t.Fatal(err)
	}
	samples += "/"
	leaves := t.TempDir() // Spark leaves files where it runs.
	run := func(input string, environment []string, program string, arguments ...string) string {
		t.Helper()
		command := exec.CommandContext(t.Context(), program, arguments...)
		command.Env, command.Stdin = append(os.Environ(), environment...), strings.NewReader(input)
		if program == spark {
			command.Dir = leaves
		}
		said, err := command.CombinedOutput()
		t.Logf("%s %s: %v", filepath.Base(program), strings.Join(arguments, " "), err)
		return string(said)
	}
	start(t, "env", "-C", t.TempDir(), weed, "mini", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir="+t.TempDir(), "-s3.config="+samples+"identities.json")
	get(t, "http://127.0.0.1:8181")
	run("s3tables.bucket -create -name warehouse -account 000000000000\n", nil, weed, "shell", "-master=127.0.0.1:9333")

	programs := t.TempDir()
	for _, module := range []string{"cmd/sidenote", "cmd/sidenote-table"} {
		if said := run("", nil, "go", "-C", "../../"+module, "build", "-o", programs, "."); said != "" {
			t.Fatal(said)
		}
	}
	start(t, "env", "-C", t.TempDir(), "ICEBERG_CREDENTIAL=sidenote:sidenote-secret", "AWS_ACCESS_KEY_ID=sidenote", "AWS_SECRET_ACCESS_KEY=sidenote-secret",
		programs+"/sidenote-table", "table", "--flush-interval=1s", "--listen=127.0.0.1:8080",
		"--catalog=http://localhost:8181?warehouse=warehouse&s3.endpoint=http://localhost:8333&s3.region=us-east-1")
	get(t, "http://127.0.0.1:8080")
	run("", nil, programs+"/sidenote", "dev", "-f", samples+"models.yaml", "--once")

	// Ada gets the table as soon as it is there.
	give := "s3tables.table -put-policy -bucket warehouse -account 000000000000 -namespace sidenote -name team_a -file " + samples + "policy.json\n"
	agenttest.Eventually(t, "the table is there", func() bool {
		return strings.Contains(run(give, nil, weed, "shell", "-master=127.0.0.1:9333"), "updated")
	})
	ask := func(query string) string {
		return run("", []string{"SPARK_LOCAL_IP=127.0.0.1", "PATH=" + filepath.Dir(spark) + ":" + os.Getenv("PATH")}, spark, "--properties-file", samples+"spark.conf", "--conf", "spark.ui.enabled=false", "-e", query)
	}
	page, err := os.ReadFile("../../docs/guides/iceberg-catalog.md")
	if err != nil {
		t.Fatal(err)
	}
	queries := regexp.MustCompile(`-e '(SELECT .*)'`).FindAllStringSubmatch(string(page), -1)
	if len(queries) != 2 {
		t.Fatalf("the page has the queries %q", queries)
	}
	if got := ask(queries[0][1]); !strings.Contains(got, `{"predictions":[0.8,0.2]}`) || !strings.Contains(got, "Fetched 1 row") {
		t.Errorf("the table of team A: %s", got)
	}
	if got := ask(queries[1][1]); !strings.Contains(got, "TABLE_OR_VIEW_NOT_FOUND") {
		t.Errorf("the table of team B: %s", got)
	}
	failures := regexp.MustCompile("(?s)```sql\n(.*?)```").FindStringSubmatch(string(page))[1]
	if got := ask(failures); !strings.Contains(got, "Time taken") {
		t.Errorf("failures of yesterday: %s", got)
	}
}
