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

const catalogGuide = "../../docs/guides/iceberg-catalog.md"

var (
	// sparkSQLArgument matches the query in a spark-sql command line.
	sparkSQLArgument = regexp.MustCompile(`-e '(SELECT .*)'`)
	sqlCodeBlock     = regexp.MustCompile("(?s)```sql\n(.*?)```")
)

// TestIcebergCatalogGuide follows docs/guides/iceberg-catalog.md with the files in samples/analysts. An analyst of team
// A can query that team's table in Spark, and cannot see team B's. Like the guide, it uses SeaweedFS's default ports.
func TestIcebergCatalogGuide(t *testing.T) {
	weed := requireInstalled(t, "weed")
	sparkSQL := requireInstalled(t, "spark/bin/spark-sql")
	samplesDir, err := filepath.Abs("../../samples/analysts")
	if err != nil {
		t.Fatal(err)
	}

	// Start SeaweedFS, which provides both the bucket and the Iceberg REST catalog.
	startProcess(t, "env", "-C", t.TempDir(), weed, "mini", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-dir="+t.TempDir(), "-s3.config="+filepath.Join(samplesDir, "identities.json"))
	getWithRetry(t, "http://127.0.0.1:8181")
	runWeedShell(t, weed, "s3tables.bucket -create -name warehouse -account 000000000000")

	// Start the table server, and send it the exchanges of both teams.
	binDir := t.TempDir()
	for _, dir := range []string{"cmd/sidenote", "cmd/sidenote-table"} {
		build := exec.CommandContext(t.Context(), "go", "-C", "../../"+dir, "build", "-o", binDir, ".")
		if output := runAndLog(t, build); output != "" {
			t.Fatalf("build %s: %s", dir, output)
		}
	}
	startProcess(t, "env", "-C", t.TempDir(),
		"ICEBERG_CREDENTIAL=sidenote:sidenote-secret",
		"AWS_ACCESS_KEY_ID=sidenote",
		"AWS_SECRET_ACCESS_KEY=sidenote-secret",
		filepath.Join(binDir, "sidenote-table"), "table", "--flush-interval=1s", "--listen=127.0.0.1:8080",
		"--catalog=http://localhost:8181?warehouse=warehouse&s3.endpoint=http://localhost:8333&s3.region=us-east-1")
	getWithRetry(t, "http://127.0.0.1:8080")
	runAndLog(t, exec.CommandContext(t.Context(), filepath.Join(binDir, "sidenote"),
		"dev", "-f", filepath.Join(samplesDir, "models.yaml"), "--once"))

	// Grant the analyst access. This fails until the table server has created the table.
	putPolicy := "s3tables.table -put-policy -bucket warehouse -account 000000000000 -namespace sidenote " +
		"-name team_a -file " + filepath.Join(samplesDir, "policy.json")
	agenttest.Eventually(t, "team A's table in the catalog", func() bool {
		return strings.Contains(runWeedShell(t, weed, putPolicy), "updated")
	})

	// Run the guide's queries.
	guide, err := os.ReadFile(catalogGuide)
	if err != nil {
		t.Fatal(err)
	}
	teamQueries := sparkSQLArgument.FindAllStringSubmatch(string(guide), -1)
	if len(teamQueries) != 2 {
		t.Fatalf("got spark-sql queries %q in %s, want 2", teamQueries, catalogGuide)
	}
	failuresQuery := sqlCodeBlock.FindStringSubmatch(string(guide))[1]

	tests := []struct {
		name       string
		query      string
		wantOutput []string
	}{
		{
			name:       "own table",
			query:      teamQueries[0][1],
			wantOutput: []string{`{"predictions":[0.8,0.2]}`, "Fetched 1 row"},
		},
		{name: "other team's table", query: teamQueries[1][1], wantOutput: []string{"TABLE_OR_VIEW_NOT_FOUND"}},
		{name: "yesterday's failures", query: failuresQuery, wantOutput: []string{"Time taken"}},
	}
	sparkWorkDir := t.TempDir() // Spark writes files to its working directory.
	for _, tc := range tests {
		cmd := exec.CommandContext(t.Context(), sparkSQL,
			"--properties-file", filepath.Join(samplesDir, "spark.conf"),
			"--conf", "spark.ui.enabled=false",
			"-e", tc.query,
		)
		cmd.Dir = sparkWorkDir
		cmd.Env = append(os.Environ(), "SPARK_LOCAL_IP=127.0.0.1", "PATH="+filepath.Dir(sparkSQL)+":"+os.Getenv("PATH"))

		output := runAndLog(t, cmd)
		for _, want := range tc.wantOutput {
			if !strings.Contains(output, want) {
				t.Errorf("%s: got output %s, want it to contain %q", tc.name, output, want)
			}
		}
	}
}

// runWeedShell runs a command in SeaweedFS's admin shell and returns its output.
func runWeedShell(t *testing.T, weed, command string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), weed, "shell", "-master=127.0.0.1:9333")
	cmd.Stdin = strings.NewReader(command + "\n")
	return runAndLog(t, cmd)
}

// runAndLog runs cmd and returns its combined output. An error is only logged, because some commands are expected to
// fail.
func runAndLog(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	output, err := cmd.CombinedOutput()
	t.Logf("%s: %v", cmd, err)
	return string(output)
}
