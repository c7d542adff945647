/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestFindPrintsExchangesToStdoutAndSummaryToStderr(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	for n := range 5 {
		source.AddChat(n, "one\nor\ttwo", "yes\n\nno")
	}

	tests := []struct {
		args       string
		wantLines  int
		wantStderr string
		wantStatus int
	}{
		{args: "", wantLines: 15, wantStderr: "5 of 5"},
		{args: "--limit 2", wantLines: 6, wantStderr: "2 of 5"},
		{args: "--limit 2 -o json", wantLines: 2, wantStderr: "2 of 5"},
		{args: "--limit 0 -o json", wantLines: 5, wantStderr: "5 of 5"},
		{args: "--limit 1 --where user_id=3", wantLines: 3, wantStderr: "1 of 1"},
		{args: "--where user_id=9", wantStderr: "No request matches"},
		{args: "user_id=3", wantLines: 3, wantStderr: "1 of 1"},
		{args: "user_id=1 --where user_id=3 user_id=9 two", wantLines: 6, wantStderr: "2 of 2"},
		{args: `"user_id=3"`, wantStderr: "No request matches"},
		{args: "input:two --where output:yes", wantLines: 15, wantStderr: "5 of 5"},
		{args: "input:yes plum", wantStderr: `Searched for input:yes, and the word "plum".`},
		{args: "user_id=3*", wantStderr: "must match exactly"},
		{args: "tool=pay output:yes", wantStderr: "must hold for one turn"},
		{args: "one OR two", wantStderr: "cannot search for OR", wantStatus: 2},
		{args: "one -two", wantStderr: "'input!:WORD'", wantStatus: 2},
		{args: "input=two", wantStderr: "use input:two", wantStatus: 2},
		{args: "code=5", wantStderr: "quote it twice", wantStatus: 2},
		{args: "teem=risk", wantStderr: `unknown column or attribute "teem": use team`, wantStatus: 2},
		{args: "--where teem=risk", wantStderr: `unknown column or attribute "teem": use team`, wantStatus: 2},
		{args: "--where user_id>0 --where user_id<=3 --where user_id!=2", wantLines: 6, wantStderr: "2 of 2"},
		{args: "--where time<2020-01-01", wantStderr: "No request matches"},
		{args: "user_id>3", wantLines: 3, wantStderr: "1 of 1"},
		{args: "--where teem!=risk", wantStderr: `unknown column or attribute "teem": use team`, wantStatus: 2},
		{args: "--where duration>5", wantStderr: "use duration_ms", wantStatus: 2},
		{args: "--where duration_ms", wantStderr: "a comparison in quotes", wantStatus: 2},
		{args: "--sort -duration", wantStderr: `--sort: cannot sort by "duration": use duration_ms`, wantStatus: 2},
		{args: "--limit -1", wantStderr: "invalid --limit -1", wantStatus: 2},
		{args: "-o yaml", wantStderr: "must be text, xlsx, csv or json\n", wantStatus: 2},
	}
	for _, from := range []string{source.URL, source.Dir} {
		for _, test := range tests {
			got := cli.Run(t, "find --from "+from+" "+test.args)
			hasWantedOutput := strings.Count(got.Stdout, "\n") == test.wantLines && strings.Contains(got.Stderr, test.wantStderr)
			if !hasWantedOutput || got.Status() != test.wantStatus {
				t.Errorf("find --from %s %s: want %+v, got %s", from, test.args, test, got)
			}
		}
	}
}

func TestFindShowsTheModelAndTheUsersOwnWords(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "<system-reminder>No tasks.</system-reminder>Why?", "Because.")
	clitest.CheckResult(t, cli.Run(t, "find --from "+source.URL), 0, "  llama  /v1/chat/completions\n  input        Why?\n")
}

func TestFindShowsBothEndsOfALongPrompt(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "Use these sources. "+strings.Repeat("A timetable. ", 1000)+"When is the ferry?", "At six.")
	clitest.CheckResult(t, cli.Run(t, "find --from "+source.URL), 0, "Use these sources.", "When is the ferry?\n")
}

func TestFindRestoresTheQuotesThatTheShellHasRemoved(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "stock is out", "")
	source.AddChat(2, "out of stock", "")
	for arg, want := range map[string]string{
		"out of stock":                "1 of 1",
		"stock out of":                "No request matches",
		"user_id>0 stock out":         "2 of 2",
		`user_id=1 "stock is"`:        "1 of 1",
		`user_id="1 stock" user_id=2`: "1 of 1",
	} {
		clitest.CheckResult(t, cli.RunWithInput(t, "", "find", "--from", source.URL, arg), 0, want, "Times are in ")
	}
}

func TestFindSorts(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	for _, n := range []int{2, 3, 1} {
		source.AddChat(n, fmt.Sprint("question-", n), "")
	}
	for args, want := range map[string]string{"--sort user_id": "user_id 1", "--sort -user_id": "user_id 3"} {
		clitest.CheckResult(t, cli.Run(t, "find --limit 1 --from "+source.URL+" "+args), 0, want)
	}
}

func TestFindShowsTheSearchedWordsOfALongText(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	padding := strings.Repeat("Zürich, 世界 ", 1000)
	source.AddChat(1, padding+"INVOICE 17"+padding, padding+"The invoice 17"+padding)

	got := cli.Run(t, "find invoice 17 --from "+source.URL)
	if !strings.Contains(got.Stdout, "«INVOICE» «17»") || !strings.Contains(got.Stdout, "«invoice» «17»") ||
		len(got.Stdout) > 1000 {
		t.Errorf("want two short excerpts with the phrase, got %s", got)
	}
}

func TestFindReadsBlocksAndHeadOfADirectory(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "Which parcel?", "The flushed parcel.")
	source.MustFlush()
	source.AddChat(2, "Which parcel?", "The unflushed parcel.")

	checkFind := func(dir, wantSummary string) {
		t.Helper()
		before := clitest.ReadTree(t, dir)
		if got := cli.Run(t, "find parcel --from "+dir); got.Err != nil || !strings.Contains(got.Stderr, wantSummary) {
			t.Errorf("want %q, got %s", wantSummary, got)
		}
		if !maps.Equal(before, clitest.ReadTree(t, dir)) {
			t.Error("find modified the directory")
		}
	}
	checkFind(source.Dir, "2 of 2")

	// A download of a bucket has only the partitions.
	partitions, _ := filepath.Glob(filepath.Join(source.Dir, "requests", "month=*"))
	if len(partitions) != 1 {
		t.Fatalf("got partitions %q, want one", partitions)
	}
	download := t.TempDir()
	dayDir := filepath.Join(download, "requests", filepath.Base(partitions[0]))
	if err := os.CopyFS(dayDir, os.DirFS(partitions[0])); err != nil {
		t.Fatal(err)
	}
	checkFind(download, "1 of 1")

	if err := source.Close(); err != nil {
		t.Fatal(err)
	}
	checkFind(source.Dir, "2 of 2")
}

func TestFindExplainsAWrongLocation(t *testing.T) {
	t.Parallel()
	for from, wantMessage := range map[string]string{
		t.TempDir():          "inference table not found",
		"s3://my-bucket":     "run the same command with sidenote-table",
		"http://":            "invalid --from",
		"http://127.0.0.1:1": "Start sidenote dev or sidenote table",
	} {
		if got := cli.Run(t, "find --from "+from); got.Status() != 2 || !strings.Contains(got.Stderr, wantMessage) {
			t.Errorf("--from %s: want an error with %q, got %s", from, wantMessage, got)
		}
	}
}

func TestUnreadableFilesFailACommandAfterItsWork(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "my prompt", "")

	const corruptPrefix = "requests/month=2026-12/corrupt-"
	if err := os.MkdirAll(filepath.Join(source.Dir, filepath.Dir(corruptPrefix)), 0o700); err != nil {
		t.Fatal(err)
	}
	for n := range 25 {
		path := filepath.Join(source.Dir, fmt.Sprint(corruptPrefix, n, ".parquet"))
		if err := os.WriteFile(path, []byte("PAR1"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for args, wantStdout := range map[string]string{
		"find":                            "my prompt",
		"find -o json":                    "my prompt",
		"erase --yes --where team=nobody": "Erased 0",
	} {
		got := cli.Run(t, args+" --from "+source.URL)
		namesFiles := strings.Contains(got.Stderr, corruptPrefix) && strings.Contains(got.Stderr, "and 5 more")
		if got.Status() != 1 || !namesFiles || !strings.Contains(got.Stdout, wantStdout) {
			t.Errorf("%s: want %q and an error that names the files, got %s", args, wantStdout, got)
		}
	}
}

func TestFindShowsAWordAtTheTurnThatIntroducedIt(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddToolLoop()
	const snippet = `  tool result  {"name":"«Erika» «Müller»"}`

	for _, from := range []string{source.URL, source.Dir} {
		find := func(args ...string) clitest.Result {
			return cli.RunWithInput(t, "", append([]string{"find", "--from", from}, args...)...)
		}
		clitest.CheckResult(t, find("müller", "erika"), 0, snippet, "(resent in 2 later turns)", "1 of 3 requests")
		clitest.CheckResult(t, find("müller", "--limit=1"), 0, "(resent in 2 later turns)", "1 of 3 requests")
		clitest.CheckResult(t, find("erika müller"), 0, "«Erika Müller»")
		clitest.CheckResult(t, find("müller erika"), 0, "No request matches")
		clitest.CheckResult(t, find("müller", "--include-resent"), 0, "3 of 3 requests")
		clitest.CheckResult(t, find("müller", "-o", "json"), 0, `"correlation_id":"turn-1"`, `"place":"tool result"`,
			`"correlation_id":"turn-3"`, "3 of 3 requests")
	}
}

func TestFindPrintsTheDownloadAsCSV(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	for n := range 60 {
		source.AddChat(n, "Grüße,\n\"two\"", "=1+1")
	}
	response, err := http.Get(source.URL + "/download/csv?since=all")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	download, err := io.ReadAll(response.Body)
	if err != nil || strings.Count(string(download), `,"Grüße, ""two""",'=1+1,`) != 60 {
		t.Fatalf("got the error %v and the download:\n%s", err, download)
	}

	for _, from := range []string{source.URL, source.Dir} {
		if got := cli.Run(t, "find -o csv --from "+from); got.Stdout != string(download) {
			t.Errorf("--from %s: got %s, want:\n%s", from, got, download)
		}
		clitest.CheckResult(t, cli.Run(t, "find -o json --from "+from), 0, "60 of 60")
		clitest.CheckResult(t, cli.Run(t, "find --from "+from), 0, "50 of 60")
		got := cli.Run(t, "find -o csv --limit 2 --from "+from)
		if strings.Count(got.Stdout, "\n") != 3 || !strings.Contains(got.Stderr, "2 of 60") {
			t.Errorf("--from %s: got %s, want a header and 2 of 60 requests", from, got)
		}
	}
}

func TestFindRoundsPredictionsOnlyInText(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddExchange(1, "/v1/models/m:predict", `{"predictions":[0.5432136168629449,-1.234567e-7,2]}`)
	for args, want := range map[string]string{
		"": "[0.5432,-1.235e-07,2]", "-o csv": "0.5432136168629449", "-o json": "0.5432136168629449",
	} {
		if got := cli.Run(t, "find --from "+source.URL+" "+args); !strings.Contains(got.Stdout, want) {
			t.Errorf("find %s: got %s, want %s", args, got, want)
		}
	}
}
