/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// execute runs one of the commands as a program does.
func execute(arguments string) (out, notes string, err error) {
	var stdout, stderr bytes.Buffer
	program := &cobra.Command{SilenceUsage: true}
	program.AddCommand(All(nil)...)
	program.SetArgs(strings.Fields(arguments))
	program.SetOut(&stdout)
	program.SetErr(&stderr)
	err = program.Execute()
	return stdout.String(), stderr.String(), err
}

// open opens a table in a folder until the test ends.
func open(t *testing.T, dir string) *table.Table {
	t.Helper()
	opened, err := table.Open(table.Options{Dir: dir, Files: table.Directory(dir), Now: time.Now, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	return opened
}

// add adds an exchange with a language model.
func add(t *testing.T, to *table.Table, id int, question, answer string) {
	t.Helper()
	for kind, body := range map[string]any{
		"request":  map[string]any{"messages": []any{map[string]string{"role": "user", "content": question}}},
		"response": map[string]any{"choices": []any{map[string]any{"message": map[string]string{"content": answer}}}},
	} {
		e := cloudevents.New()
		e.SetID(fmt.Sprint(id, kind))
		e.SetSource(strings.Repeat("long-name-", 6))
		e.SetSubject("/v1/chat/completions")
		e.SetType("io.kubeflow.serving.inference." + kind)
		e.SetExtension("correlationid", fmt.Sprint("exchange-", id))
		e.SetExtension("userid", fmt.Sprint(id))
		e.SetExtension("team", "risk")
		_ = e.SetData("application/json", body)
		if err := to.Add(&e); err != nil {
			t.Fatal(err)
		}
	}
}

func serve(t *testing.T, opened *table.Table) (url string) {
	server := httptest.NewServer(page.New(page.Options{Table: opened, Logger: zap.NewNop()}))
	t.Cleanup(server.Close)
	return server.URL
}

// TestFindKeepsAPipeClean: how many exchanges there are is beside them.
func TestFindKeepsAPipeClean(t *testing.T) {
	opened := open(t, t.TempDir())
	for id := range 5 {
		add(t, opened, id, "one\nor\ttwo", "yes\n\nno")
	}
	from := " --from " + serve(t, opened)
	for arguments, want := range map[string]struct {
		lines int
		notes string
	}{
		"find":                             {15, "5 of 5"},
		"find --limit 2":                   {6, "2 of 5"},
		"find --limit 2 -o json":           {2, "2 of 5"},
		"find --limit 0 -o json":           {5, "5 of 5"},
		"find --limit 1 --where user_id=3": {3, "1 of 1"},
		"find --where user_id=9":           {0, "No exchange"},
	} {
		out, notes, err := execute(arguments + from)
		if err != nil || strings.Count(out, "\n") != want.lines || !strings.Contains(notes, want.notes) || strings.Contains(out, " of ") {
			t.Errorf("%s: %v\n%s\nbeside that: %s", arguments, err, out, notes)
		}
	}
}

// TestFindShowsTheWordsThatWereSearched, wherever they are in a long text.
func TestFindShowsTheWordsThatWereSearched(t *testing.T) {
	opened := open(t, t.TempDir())
	long := strings.Repeat("Zürich, 世界 ", 1000)
	add(t, opened, 1, long+"INVOICE 17"+long, long+"The invoice 17"+long)
	out, _, err := execute("find invoice 17 --from " + serve(t, opened))
	if err != nil || !strings.Contains(out, "INVOICE 17") || !strings.Contains(out, "invoice 17") || len(out) > 1000 {
		t.Errorf("%v:\n%s", err, out)
	}
}

// TestATriedFindBecomesAnErase by another verb: it deletes what was found, and no more.
func TestATriedFindBecomesAnErase(t *testing.T) {
	for _, conditions := range []string{
		"Erika Mustermann", "--where user_id=1", "--where team=risk --where user_id=1", "--where id=exchange-1 --since 1h", "--where text=mustermann --until 2999-01-01",
	} {
		opened := open(t, t.TempDir())
		add(t, opened, 1, "Who called?", "ERIKA MUSTERMANN called.")
		add(t, opened, 2, "Who called?", "Nobody.")
		from := " --from " + serve(t, opened)
		found, _, err := execute("find " + conditions + from)
		if err != nil || !strings.Contains(found, "MUSTERMANN") || strings.Contains(found, "Nobody") {
			t.Errorf("find %s: %v\n%s", conditions, err, found)
		}
		if said, _, err := execute("erase --yes " + conditions + from); err != nil || !strings.Contains(said, "Erased 1 ") {
			t.Errorf("erase %s: %v\n%s", conditions, err, said)
		}
		if left, _, err := execute("find" + from); err != nil || strings.Contains(left, "MUSTERMANN") || !strings.Contains(left, "Nobody") {
			t.Errorf("after erase %s: %v\n%s", conditions, err, left)
		}
	}
}

// TestFindReadsAFolder whose table doesn't run, and changes nothing in it. One exchange is in a file, the other only in the store.
func TestFindReadsAFolder(t *testing.T) {
	dir := t.TempDir()
	opened := open(t, dir)
	add(t, opened, 1, "Who called?", "Erika Mustermann called.")
	if err := opened.Write(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	add(t, opened, 2, "Who called?", "Erika Musterfrau called.")
	if _, _, err := execute("find muster --from " + dir); err == nil {
		t.Error("the table runs, and nobody hears that its store can't be read")
	}
	opened.Close()

	copied := filepath.Join(t.TempDir(), "copied")
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(copied, table.StoreName)); err != nil {
		t.Fatal(err)
	}
	for from, want := range map[string]string{dir: "2 of 2", copied: "1 of 1"} {
		before := contentOf(t, from)
		if out, notes, err := execute("find muster --from " + from); err != nil || !strings.Contains(notes, want) || !strings.Contains(out, "Mustermann") {
			t.Errorf("%v, want %s:\n%s%s", err, want, out, notes)
		}
		if _, notes, err := execute("erase muster --yes --from " + from); err == nil {
			t.Errorf("it erases without a table: %s", notes)
		}
		if after := contentOf(t, from); !maps.Equal(before, after) {
			t.Errorf("the folder had %d files, and has %d, or others", len(before), len(after))
		}
	}
	if _, _, err := execute("find --from " + t.TempDir()); err == nil {
		t.Error("it reads a folder without a table's files")
	}
}

// contentOf returns the content of each file in a folder.
func contentOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	if err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

// TestAnAnswerThatIsNotWholeIsAnError: a file is missing, and every command names it and fails, after it has done the rest.
func TestAnAnswerThatIsNotWholeIsAnError(t *testing.T) {
	dir := t.TempDir()
	opened := open(t, dir)
	add(t, opened, 1, "my question", "")
	from := serve(t, opened)

	const damaged = "day=2026-12-21/default.my-model."
	for _, broken := range []bool{false, true} {
		for n := range 200 { // More than an answer has room for.
			name := filepath.Join(dir, fmt.Sprint(damaged, n, ".parquet"))
			if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if !broken {
				break
			}
			if err := os.WriteFile(name, []byte("PAR1"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for arguments, says := range map[string]string{"find": "my question", "find -o json": "my question", "erase --yes --where team=nobody": "Erased 0"} {
			out, notes, err := execute(arguments + " --from " + from)
			if text := out + notes; (err != nil) != broken || strings.Contains(text, damaged) != broken || !strings.Contains(text, says) {
				t.Errorf("%s, with a damaged file: %t: %v\n%s", arguments, broken, err, text)
			}
		}
	}
}
