/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// TestWarehouseEqualsTable runs the script of the guide after each kind of change to the files.
func TestWarehouseEqualsTable(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	now := time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC)
	options := db.Options{Dir: t.TempDir(), Now: func() time.Time { return now }}
	script := strings.ReplaceAll(guideQueries(t, "Load the table into a warehouse", 1)[0], "my-table", options.Dir)
	store, err := db.Open(options)
	check(err)
	defer func() { check(store.Close()) }()

	add := func(user string, days ...int) error {
		for _, day := range days {
			id := fmt.Sprint(user, day)
			row := table.Exchange{
				Time:   table.NewTimestamp(time.Date(2026, 12, day, 0, 0, 0, 0, time.UTC)),
				Source: "my-model", CorrelationID: id, UserID: user, Request: "Hello",
			}
			event := table.Event{Kind: table.KindResponse, ID: table.NewDigest(id), IsUnpaired: true, Exchange: row}
			check(store.Append(ctx, &event))
			score := table.Score{Exchange: id, Name: "helpful", ID: "1", Value: new(0.5), Explanation: "Curt"}
			_, err := store.AddScores(ctx, table.ScoreRequest{Scores: []table.Score{score}, Await: true})
			check(err)
		}
		return store.Flush(ctx)
	}
	mergeMonth := func() error {
		now = now.Add(20 * time.Hour)
		return store.Compact(ctx)
	}
	erase := func() error {
		_, err := store.Erase(ctx, erasure.Request{Filter: table.Filter{}.With("user_id", "bob")})
		return err
	}
	retain := func(days, bodyDays int) error {
		check(store.Close())
		options.RetentionDays, options.BodyRetentionDays = days, bodyDays
		store, err = db.Open(options)
		check(err)
		return store.Tick(ctx, 0)
	}

	steps := []struct {
		name   string
		change func() error
		// want is the number of files, of rows, and of rows that have their text.
		want string
	}{
		{"first load", func() error { return errors.Join(add("ada", 5, 15, 25), add("bob", 25)) }, "4 4 4"},
		{"no change", func() error { return nil }, "4 4 4"},
		{"late row", func() error { return add("eve", 5) }, "5 5 5"},
		{"merge of days", func() error { return store.Compact(ctx) }, "3 5 5"},
		{"merge of the month", mergeMonth, "1 5 5"},
		{"erasure", erase, "1 4 4"},
		{"body retention", func() error { return retain(0, 8) }, "1 4 1"},
		{"retention", func() error { return retain(18, 8) }, "1 2 1"},
	}
	textColumns := map[table.FileKind]string{table.RequestFile: "request", table.ScoreFile: "score_explanation"}
	warehouse := openDuckDB(t)
	for _, step := range steps {
		check(step.change())
		for kind, text := range textColumns {
			_, err := warehouse.Exec(strings.ReplaceAll(script, "requests", string(kind)))
			check(err)
			query := func(format string, args ...any) []string {
				return queryRows(t, warehouse, fmt.Sprintf(format, args...))
			}
			got := query("SELECT * EXCLUDE (filename, size, last_modified) FROM %s ORDER BY correlation_id", kind)
			want := query("FROM '%s/%s/month=*/*.parquet' ORDER BY correlation_id", options.Dir, kind)
			if !slices.Equal(got, want) {
				t.Errorf("%s of %s:\ngot  %q\nwant %q", step.name, kind, got, want)
			}
			counts := query("SELECT count(DISTINCT filename), count(*), count(%s) FROM %s", text, kind)
			if counts[0] != step.want {
				t.Errorf("%s of %s: got %s files, rows and texts, want %s", step.name, kind, counts[0], step.want)
			}
			columns := query("SELECT column_name FROM (DESCRIBE %s)", kind)
			isScore := kind == table.ScoreFile
			if slices.Contains(columns, "outcome") || slices.Contains(columns, "output") == isScore ||
				slices.Contains(columns, "score_value") != isScore {
				t.Errorf("%s of %s: got columns of another kind of file: %q", step.name, kind, columns)
			}
		}
	}

	// A copy that is older than one of the columns must still follow an erasure.
	_, err = warehouse.Exec("ALTER TABLE requests DROP COLUMN model")
	check(err)
	check(add("joe", 26))
	_, err = store.Erase(ctx, erasure.Request{Filter: table.Filter{}.With("user_id", "ada")})
	check(err)
	_, err = warehouse.Exec(script)
	check(err)
	if got := queryRows(t, warehouse, "SELECT user_id FROM requests"); !slices.Equal(got, []string{"joe"}) {
		t.Errorf("after a new column: got the users %q, want only joe", got)
	}
}
