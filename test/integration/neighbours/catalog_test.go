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
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const catalogGuide = "../../../docs/table/scale-out.md"

var (
	// sparkSQLArgument matches the query in a spark-sql command line.
	sparkSQLArgument = regexp.MustCompile(`-e '(SELECT .*)'`)
	measuredFile     = regexp.MustCompile(`(?m)^file\t(\d+)\t(\S+)$`)
	sqlCodeBlock     = regexp.MustCompile("(?s)```sql\n(.*?)```")
)

// TestIcebergCatalogGuide follows docs/table/scale-out.md with the files in samples/analysts. An analyst of team
// A can query that team's table in Spark, and cannot see team B's. Like the guide, it uses SeaweedFS's default ports.
func TestIcebergCatalogGuide(t *testing.T) {
	weed := requireInstalled(t, "weed")
	sparkSQL := requireInstalled(t, "spark/bin/spark-sql")
	samplesDir := startCatalog(t, weed)

	// Start the table server, and send it the exchanges of both teams.
	startCatalogTableServer(t, "--flush-interval=1s")
	runAndLog(t, exec.CommandContext(t.Context(), buildBinary(t, "sidenote"),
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
	for _, tc := range tests {
		output := runAndLog(t, sparkCommand(t, sparkSQL, samplesDir, "-e", tc.query))
		for _, want := range tc.wantOutput {
			if !strings.Contains(output, want) {
				t.Errorf("%s: got output %s, want it to contain %q", tc.name, output, want)
			}
		}
	}
}

// TestIcebergReadersReadLargePages queries a long conversation through the catalog. Both engines use other code for
// this than for plain Parquet files, and Daft needs the files to have field IDs.
func TestIcebergReadersReadLargePages(t *testing.T) {
	samplesDir := startCatalog(t, requireInstalled(t, "weed"))

	// The server stops at the end of this subtest, and only then flushes, so the conversation is in one file.
	var queries []parquetQuery
	isWritten := t.Run("write", func(t *testing.T) {
		queries = sendConversation(t, startCatalogTableServer(t), "team-a")
	})
	if !isWritten || len(queries) == 0 {
		t.Fatal("the conversation was not written")
	}
	var statements, want []string
	for _, query := range queries {
		statements = append(statements, query.sql)
		want = append(want, query.want)
	}

	// assertOutput ignores whether values are separated by spaces, tabs or line breaks.
	assertOutput := func(t *testing.T, cmd *exec.Cmd) {
		var stderr strings.Builder
		cmd.Stderr = &stderr
		output, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
		}
		got := strings.Join(strings.Fields(string(output)), " ")
		if !strings.HasSuffix(" "+got, " "+strings.Join(want, " ")) {
			t.Errorf("got output %q, want it to end with the results %q", got, want)
		}
	}

	t.Run("Daft", func(t *testing.T) {
		args := append([]string{"query_catalog.py", "sidenote.team_a"}, statements...)
		cmd := exec.CommandContext(t.Context(), requireInstalled(t, "daft/bin/python"), args...)
		cmd.Env = append(os.Environ(), noTelemetry)
		assertOutput(t, cmd)
	})

	sparkAsOwner := func(t *testing.T, statements ...string) *exec.Cmd {
		script := strings.ReplaceAll(strings.Join(statements, ";\n"), "FROM exchanges", "FROM company.sidenote.team_a")
		return sparkCommand(t, requireInstalled(t, "spark/bin/spark-sql"), samplesDir,
			"--conf", "spark.sql.catalog.company.credential=sidenote:sidenote-secret",
			"--conf", "spark.sql.catalog.company.s3.access-key-id=sidenote",
			"--conf", "spark.sql.catalog.company.s3.secret-access-key=sidenote-secret",
			"-e", script)
	}
	t.Run("Spark", func(t *testing.T) {
		assertOutput(t, sparkAsOwner(t, statements...))
	})

	// The table's properties give Spark the codec and the page size that remove the repeated history.
	t.Run("Spark's rewrite stays small", func(t *testing.T) {
		const measure = "SELECT 'file', file_size_in_bytes, file_path FROM company.sidenote.team_a.files"
		output := runAndLog(t, sparkAsOwner(t, measure,
			"CALL company.system.rewrite_data_files(table => 'sidenote.team_a', options => map('rewrite-all', 'true'))",
			measure))
		files := measuredFile.FindAllStringSubmatch(output, -1)
		if len(files) != 2 || files[0][2] == files[1][2] {
			t.Fatalf("got output %s, want one file before the rewrite and another after it", output)
		}
		before, _ := strconv.Atoi(files[0][1])
		after, _ := strconv.Atoi(files[1][1])
		t.Logf("the rewrite turned %d bytes into %d", before, after)
		if after > 3*before {
			t.Error("the file has more than tripled")
		}
	})
}

// startCatalog starts SeaweedFS, which provides both the bucket and the Iceberg REST catalog. It returns the absolute
// path of samples/analysts.
func startCatalog(t *testing.T, weed string) string {
	t.Helper()
	samplesDir, err := filepath.Abs("../../../samples/analysts")
	if err != nil {
		t.Fatal(err)
	}
	startProcess(t, "env", "-C", t.TempDir(), weed, "mini", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-dir="+t.TempDir(), "-s3.config="+filepath.Join(samplesDir, "identities.json"))
	getWithRetry(t, "http://127.0.0.1:8181")
	runWeedShell(t, weed, "s3tables.bucket -create -name warehouse -account 000000000000")
	return samplesDir
}

// startCatalogTableServer starts a table server that writes to the catalog, and returns the URL for events.
func startCatalogTableServer(t *testing.T, extraArgs ...string) string {
	t.Helper()
	const eventsURL = "http://127.0.0.1:8080"
	binary := filepath.Join(t.TempDir(), "sidenote-table")
	build := exec.CommandContext(t.Context(), "go", "-C", "../../../cmd/sidenote-table", "build", "-o", binary, ".")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build sidenote-table: %v: %s", err, output)
	}

	args := []string{
		"-C", t.TempDir(),
		"ICEBERG_CREDENTIAL=sidenote:sidenote-secret",
		"AWS_ACCESS_KEY_ID=sidenote",
		"AWS_SECRET_ACCESS_KEY=sidenote-secret",
		binary, "table", "--listen=127.0.0.1:8080",
		"--catalog=http://localhost:8181?warehouse=warehouse&s3.endpoint=http://localhost:8333&s3.region=us-east-1",
	}
	startProcess(t, "env", append(args, extraArgs...)...)
	getWithRetry(t, eventsURL)
	return eventsURL
}

// sparkCommand returns a spark-sql command with the analyst's configuration.
func sparkCommand(t *testing.T, sparkSQL, samplesDir string, extraArgs ...string) *exec.Cmd {
	t.Helper()
	args := []string{"--properties-file", filepath.Join(samplesDir, "spark.conf"), "--conf", "spark.ui.enabled=false"}
	cmd := exec.CommandContext(t.Context(), sparkSQL, append(args, extraArgs...)...)
	cmd.Dir = t.TempDir() // Spark writes files to its working directory.
	cmd.Env = append(os.Environ(), "SPARK_LOCAL_IP=127.0.0.1", "PATH="+filepath.Dir(sparkSQL)+":"+os.Getenv("PATH"))
	return cmd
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
