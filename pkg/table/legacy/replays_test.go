/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// exchanges gives exchanges as a table does.
func exchanges(all ...*table.Exchange) func(func(*table.Exchange, error) bool) {
	return func(yield func(*table.Exchange, error) bool) {
		for _, x := range all {
			if !yield(x, nil) {
				return
			}
		}
	}
}

// TestALongReplayIsWrittenInParts, so that it needs no memory for all of it. Readers find each row by its text.
func TestALongReplayIsWrittenInParts(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	var file bytes.Buffer
	long := strings.Repeat("a long answer ", 5<<20)
	if err := table.WriteParquet(&file, exchanges(&table.Exchange{Response: long}, &table.Exchange{Response: long}, &table.Exchange{Response: long}), func() string { return "report" }); err != nil {
		t.Fatal(err)
	}
	opened, err := parquet.OpenFile(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	if len(opened.RowGroups()) < 2 {
		t.Error("it is written at once")
	}
	column, _ := opened.Schema().Lookup("response")
	for i, group := range opened.RowGroups() {
		index, err := group.ColumnChunks()[column.ColumnIndex].ColumnIndex()
		if err != nil {
			t.Fatal(err)
		}
		for page := range index.NumPages() {
			if index.MaxValue(page).String() < "b" {
				t.Errorf("part %d: a page says that it has nothing above %.20q", i, index.MaxValue(page).String())
			}
		}
	}
}

// fullDisk takes no file whose name begins with a prefix, unless that is empty.
type fullDisk struct {
	table.Files
	of string
}

func (d *fullDisk) Write(ctx context.Context, file table.File, write func(io.Writer) error) error {
	if d.of != "" && strings.HasPrefix(file.Name, d.of) {
		return errors.New("the disk is full")
	}
	return d.Files.Write(ctx, file, write)
}

// TestWhatIsErasedIsInNoReplay: neither what a replay has of it, nor what one brings that began before.
func TestWhatIsErasedIsInNoReplay(t *testing.T) {
	full := &fullDisk{}
	to, _ := open(t, func(o *table.Options) { full.Files, o.Files, o.Redact = o.Files, full, []string{"card"} })
	add(t, to, event("request", 1, noon, `{"patient":"Erika"}`), event("response", 1, noon, `{"diagnosis":"flu"}`),
		event("request", 2, noon, `{"patient":"Max"}`), event("response", 2, noon, `{"diagnosis":"none"}`))
	replay := func(before func()) (string, error) {
		return to.AddReplay(t.Context(), "new-model", func(yield func(*table.Exchange, error) bool) {
			for x, err := range to.Find(t.Context(), table.Filter{}) {
				x.Response, x.Output = `{"card":"4111"}`, `{"card":"4111"}`
				yield(x, err)
			}
			before()
		}, func() string { return "{}" })
	}
	name, err := replay(func() {})
	if err != nil {
		t.Fatal(err)
	}
	questions := func() (all string) {
		for x, err := range to.FindAnswers(t.Context(), name, table.Filter{}) {
			if err != nil {
				t.Fatal(err)
			}
			all += x.Input + x.Output + x.Response
		}
		return all
	}
	if all := questions(); !strings.Contains(all, "Erika") || strings.Contains(all, "4111") {
		t.Errorf("the replay has %s", all)
	}
	// Only the recorded answer has the word. An erase that breaks off can be called again.
	full.of = "replay="
	if _, err := to.Erase(t.Context(), table.Filter{Text: "flu"}); err == nil {
		t.Error("it erases on a full disk")
	}
	full.of = ""
	if _, err := replay(func() {
		if erased, err := to.Erase(t.Context(), table.Filter{Text: "flu"}); err != nil || erased.Exchanges != 1 {
			t.Error(erased, err)
		}
	}); err == nil {
		t.Error("a replay brings back what was erased meanwhile")
	}
	if folders, err := filepath.Glob(filepath.Join(to.Dir, "replay=*")); err != nil || len(folders) != 1 {
		t.Errorf("%v: it left %v", err, folders)
	}
	if all := questions(); strings.Contains(all, "Erika") || !strings.Contains(all, "Max") {
		t.Errorf("the replay has %s", all)
	}
	damaged := filepath.Join(to.Dir, "replay="+name, "answers.parquet")
	if err := os.WriteFile(damaged, []byte("PAR1"), 0o600); err != nil {
		t.Fatal(err)
	}
	if erased, err := to.Erase(t.Context(), table.Filter{Text: "max"}); err != nil || erased.Exchanges != 1 || len(erased.Unreadable) != 1 {
		t.Errorf("beside a damaged replay it erases %+v, %v", erased, err)
	}
	if _, err := to.Report(t.Context(), "another"); err == nil || errors.Is(err, table.ErrAway) {
		t.Errorf("a replay that isn't there: %v", err)
	}
}
