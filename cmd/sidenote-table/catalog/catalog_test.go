/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package catalog_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/iceberg-go"
	icebergcatalog "github.com/apache/iceberg-go/catalog"
	_ "github.com/apache/iceberg-go/catalog/sql"
	icebergio "github.com/apache/iceberg-go/io"
	_ "github.com/apache/iceberg-go/io/gocloud/s3" // s3://
	icebergtable "github.com/apache/iceberg-go/table"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	_ "github.com/uptrace/bun/driver/sqliteshim"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/catalog"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// company is a catalog with a bucket.
type company struct {
	icebergcatalog.Catalog
	bucket *s3mem.Backend
	// tables is how many share the work.
	tables int
}

func newCompany(t *testing.T) *company {
	t.Helper()
	c := &company{bucket: s3mem.New()}
	if err := c.bucket.CreateBucket("warehouse"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(gofakes3.New(c.bucket).Server())
	t.Cleanup(server.Close)
	var err error
	if c.Catalog, err = icebergcatalog.Load(t.Context(), "company", iceberg.Properties{
		"type": "sql", "uri": "file:" + t.TempDir() + "/catalog.db", "sql.driver": "sqliteshim", "sql.dialect": "sqlite", "warehouse": "s3://warehouse",
		"s3.endpoint": server.URL, "s3.region": "eu-central-1", "s3.access-key-id": "id", "s3.secret-access-key": "secret",
	}); err != nil {
		t.Fatal(err)
	}
	return c
}

// open opens a table that keeps its files in the catalog, with a table for each value of the attribute team.
func (c *company) open(t *testing.T, dir string) *table.Table {
	t.Helper()
	files, err := catalog.New(c, []string{"sidenote"}, table.Directory(dir), zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	opened, err := table.Open(table.Options{Dir: dir, Files: files, TeamBy: "team", JoinWithin: time.Hour, FileBytes: 1 << 20, Tables: c.tables, Now: time.Now, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	return opened
}

// ask returns the questions in the table of a team, as a reader of Iceberg finds them.
func (c *company) ask(t *testing.T, team string) (questions string) {
	t.Helper()
	its, err := c.LoadTable(t.Context(), []string{"sidenote", team})
	if errors.Is(err, icebergcatalog.ErrNoSuchTable) {
		return "no table"
	}
	if err != nil {
		t.Fatal(err)
	}
	_, batches, err := its.Scan().ToArrowRecords(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for batch, err := range batches {
		if err != nil {
			t.Fatal(err)
		}
		for i, column := range batch.Schema().Fields() {
			if column.Name == "request" {
				for row := range int(batch.NumRows()) {
					found = append(found, batch.Column(i).(*array.String).Value(row))
				}
			}
		}
	}
	slices.Sort(found)
	return strings.Join(found, " ")
}

// objects returns how many data files the bucket has for a team.
func (c *company) objects(t *testing.T, team string) (count int) {
	t.Helper()
	list, err := c.bucket.ListBucket("warehouse", &gofakes3.Prefix{}, gofakes3.ListBucketPage{})
	if err != nil {
		t.Fatal(err)
	}
	for _, object := range list.Contents {
		if strings.Contains(object.Key, "/"+team+"/data/") {
			count++
		}
	}
	return count
}

func add(t *testing.T, to *table.Table, team, question string) {
	t.Helper()
	e := cloudevents.New()
	e.SetID(fmt.Sprint(team, question, "-request"))
	e.SetSource("my-model-predictor")
	e.SetType("io.kubeflow.serving.inference.request")
	e.SetTime(time.Now())
	for name, value := range map[string]string{"correlationid": team + question, "inferenceservicename": "my-model", "namespace": "default", "team": team} {
		if value != "" {
			e.SetExtension(name, value)
		}
	}
	if err := errors.Join(e.SetData("text/plain", question), to.Add(&e)); err != nil {
		t.Fatal(err)
	}
}

// TestATableForEachTeam follows the exchanges of teams into the catalog and out of it.
func TestATableForEachTeam(t *testing.T) {
	c, dir := newCompany(t), t.TempDir()
	opened := c.open(t, dir)
	check := func(when string, want map[string]string) {
		t.Helper()
		for team, questions := range want {
			if got := c.ask(t, team); got != questions {
				t.Errorf("%s, the table of %s has %q, want %q", when, team, got, questions)
			}
		}
	}
	write := func() {
		t.Helper()
		if err := opened.Write(t.Context(), true); err != nil {
			t.Fatal(err)
		}
	}

	add(t, opened, "risk", "one")
	add(t, opened, "Risk & Co", "two")
	add(t, opened, "", "three")
	write()
	other := "risk___co_" // Its name goes on with a hash.
	for id, err := range c.ListTables(t.Context(), []string{"sidenote"}) {
		if err != nil {
			t.Fatal(err)
		}
		if name := id[len(id)-1]; strings.HasPrefix(name, other) {
			other = name
		}
	}
	check("at first", map[string]string{"risk": "one", other: "two", "without_team": "three"})

	add(t, opened, "risk", "four")
	write()
	check("after another hour", map[string]string{"risk": "four one", other: "two"})

	// The next process finds the same.
	if err := opened.Close(); err != nil {
		t.Fatal(err)
	}
	opened = c.open(t, dir)
	add(t, opened, "risk", "five")
	write()
	check("after a restart", map[string]string{"risk": "five four one"})
	if count, unreadable, err := opened.Count(t.Context(), table.Filter{}); count != 5 || err != nil {
		t.Errorf("the page has %d exchanges, %v, %v", count, unreadable, err)
	}

	erased, err := opened.Erase(t.Context(), table.Filter{Text: "one"})
	if err != nil || erased.Exchanges != 1 || len(erased.Unreadable) > 0 {
		t.Errorf("erased %+v, %v", erased, err)
	}
	check("without one", map[string]string{"risk": "five four", other: "two"})
	if _, err := opened.Erase(t.Context(), table.Filter{Text: "two"}); err != nil {
		t.Error(err)
	}
	check("without two", map[string]string{"risk": "five four", other: ""})
	// Earlier versions would still have what was erased.
	if its, others := c.objects(t, "risk"), c.objects(t, other); its != 1 || others != 0 {
		t.Errorf("the bucket has %d and %d data files, want 1 and 0", its, others)
	}
}

// TestSeveralProcesses share the table of a team, as the replicas of a StatefulSet do.
func TestSeveralProcesses(t *testing.T) {
	c := newCompany(t)
	c.tables = 3
	var processes []*table.Table
	for range c.tables {
		processes = append(processes, c.open(t, t.TempDir()))
	}
	var want []string
	for round := range 3 {
		var writing errgroup.Group
		for i, opened := range processes {
			question := fmt.Sprintf("%d%d", i, round)
			want = append(want, question)
			add(t, opened, "risk", question)
			writing.Go(func() error {
				for {
					// Who comes too late to a commit tries again, as Run does.
					if err := opened.Write(t.Context(), true); err == nil || t.Context().Err() != nil {
						return err
					}
				}
			})
		}
		if err := writing.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(want)
	if got := c.ask(t, "risk"); got != strings.Join(want, " ") {
		t.Errorf("the table has %q, want %q", got, want)
	}
	// One of them still has it in its store, and writes it once more.
	for _, opened := range processes {
		for _, writing := range processes {
			if err := writing.Write(t.Context(), true); err != nil {
				t.Error(err)
			}
		}
		if erased, err := opened.Erase(t.Context(), table.Filter{Text: "00"}); err != nil || len(erased.Remains) == 0 {
			t.Errorf("nobody says that the others may still have it: %+v, %v", erased, err)
		}
	}
	if got := c.ask(t, "risk"); got != strings.Join(want[1:], " ") {
		t.Errorf("without the first one, the table has %q", got)
	}
}

// three makes the table of a team with three exchanges, whose process ends.
func (c *company) three(t *testing.T) {
	t.Helper()
	opened := c.open(t, t.TempDir())
	for _, question := range []string{"one", "two", "three"} {
		add(t, opened, "risk", question)
	}
	if err := errors.Join(opened.Write(t.Context(), true), opened.Close()); err != nil {
		t.Fatal(err)
	}
}

// change changes the table of the team as somebody else does.
func (c *company) change(t *testing.T, change func(*icebergtable.Table, *icebergtable.Transaction) error) {
	t.Helper()
	its, err := c.LoadTable(t.Context(), []string{"sidenote", "risk"})
	if err != nil {
		t.Fatal(err)
	}
	transaction := its.NewTransaction()
	if err := change(its, transaction); err != nil {
		t.Fatal(err)
	}
	if _, err := transaction.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// compact writes the file of the team again, as another engine does.
func (c *company) compact(t *testing.T) {
	t.Helper()
	c.change(t, func(its *icebergtable.Table, change *icebergtable.Transaction) error {
		files, err := its.Scan().PlanFiles(t.Context())
		if err != nil || len(files) != 1 {
			return fmt.Errorf("%d files: %w", len(files), err)
		}
		folder, err := its.FS(t.Context())
		if err != nil {
			return err
		}
		content, err := folder.Open(files[0].File.FilePath())
		if err != nil {
			return err
		}
		defer content.Close()
		compacted := its.Location() + "/data/00000-0-compacted.parquet"
		to, err := folder.(icebergio.WriteFileIO).Create(compacted)
		if err != nil {
			return err
		}
		_, err = to.ReadFrom(content)
		return errors.Join(err, to.Close(), change.ReplaceDataFiles(t.Context(), []string{files[0].File.FilePath()}, []string{compacted}, nil))
	})
}

// TestWhatIsErasedStaysAway, and nothing else goes, whatever others do at the same time.
func TestWhatIsErasedStaysAway(t *testing.T) {
	count := func(t *testing.T, of *table.Table, want int) {
		t.Helper()
		if count, unreadable, err := of.Count(t.Context(), table.Filter{From: time.Now().Add(-time.Hour)}); count != want || err != nil {
			t.Errorf("a page has %d exchanges, want %d: %v, %v", count, want, unreadable, err)
		}
	}
	erase := func(t *testing.T, in *table.Table, question string) {
		t.Helper()
		if erased, err := in.Erase(t.Context(), table.Filter{Text: question}); err != nil || erased.Exchanges != 1 || len(erased.Remains) > 0 {
			t.Errorf("%s: erased %+v, %v", question, erased, err)
		}
	}
	for name, test := range map[string]struct {
		do   func(t *testing.T, c *company, one, other *table.Table)
		want string
	}{
		"another engine has compacted it": {func(t *testing.T, c *company, one, _ *table.Table) {
			c.compact(t)
			count(t, one, 3)
			erase(t, one, "two")
		}, "one three"},
		"another engine compacts it while the page is open": {func(t *testing.T, c *company, one, _ *table.Table) {
			count(t, one, 3)
			c.compact(t)
			erase(t, one, "two")
		}, "one three"},
		"two processes erase": {func(t *testing.T, _ *company, one, other *table.Table) {
			count(t, one, 3)
			count(t, other, 3)
			erase(t, one, "one")
			erase(t, other, "two")
		}, "three"},
		"a process has only listed it": {func(t *testing.T, _ *company, one, other *table.Table) {
			if _, _, err := other.Count(t.Context(), table.Filter{From: time.Now().AddDate(1, 0, 0)}); err != nil {
				t.Error(err)
			}
			erase(t, one, "one")
			count(t, other, 2)
		}, "three two"},
		"the namespace has another table": {func(t *testing.T, c *company, one, _ *table.Table) {
			if _, err := c.CreateTable(t.Context(), []string{"sidenote", "sales"}, iceberg.NewSchema(0, iceberg.NestedField{ID: 1, Name: "a", Type: iceberg.PrimitiveTypes.String}),
				icebergcatalog.WithLocation("file://"+t.TempDir())); err != nil {
				t.Fatal(err)
			}
			erase(t, one, "one")
		}, "three two"},
		"a tag still has it": {func(t *testing.T, c *company, one, _ *table.Table) {
			its, err := c.LoadTable(t.Context(), []string{"sidenote", "risk"})
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := c.CommitTable(t.Context(), its.Identifier(), nil, []icebergtable.Update{
				icebergtable.NewSetSnapshotRefUpdate("year", its.CurrentSnapshot().SnapshotID, icebergtable.TagRef, 0, 0, 0),
			}); err != nil {
				t.Fatal(err)
			}
			if erased, err := one.Erase(t.Context(), table.Filter{Text: "one"}); err != nil || len(erased.Remains) != 1 {
				t.Errorf("nobody says that the tag has it: %+v, %v", erased, err)
			}
		}, "three two"},
		"earlier versions can't be deleted": {func(t *testing.T, c *company, one, _ *table.Table) {
			c.change(t, func(_ *icebergtable.Table, change *icebergtable.Transaction) error {
				return change.SetProperties(iceberg.Properties{"gc.enabled": "false"})
			})
			add(t, one, "risk", "four")
			if err := one.Write(t.Context(), true); err != nil {
				t.Error(err)
			}
			if erased, err := one.Erase(t.Context(), table.Filter{Text: "one"}); err != nil || len(erased.Remains) != 1 {
				t.Errorf("nobody says that earlier versions have it: %+v, %v", erased, err)
			}
		}, "four three two"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompany(t)
			c.three(t)
			test.do(t, c, c.open(t, t.TempDir()), c.open(t, t.TempDir()))
			if got := c.ask(t, "risk"); got != test.want {
				t.Errorf("the table has %q, want %q", got, test.want)
			}
		})
	}
}

// TestEachTeamHasATableOfItsOwn, also if somebody chooses a value to get into that of another one.
func TestEachTeamHasATableOfItsOwn(t *testing.T) {
	c := newCompany(t)
	opened := c.open(t, t.TempDir())
	names := func() (names []string) {
		if err := opened.Write(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		for id, err := range c.ListTables(t.Context(), []string{"sidenote"}) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, id[len(id)-1])
		}
		return names
	}
	values := []string{"", "Risk", "risk", "a_b", "a-b", "a b", "a.b", "Österreich", "é", "-", strings.Repeat("long-", 50)}
	for _, value := range values {
		add(t, opened, value, "one")
	}
	taken := names()
	for _, name := range taken {
		for _, value := range []string{name, strings.ReplaceAll(name, "_", "-")} {
			if !slices.Contains(values, value) {
				values = append(values, value)
				add(t, opened, value, "one")
			}
		}
	}
	all := names()
	if len(all) != len(values) {
		t.Errorf("%d teams have %d tables: %q", len(values), len(all), all)
	}
	// Amazon S3 Tables and SeaweedFS refuse others.
	valid := regexp.MustCompile(`^[a-z0-9]([a-z0-9_]*[a-z0-9])?$`)
	for _, name := range all {
		if !valid.MatchString(name) {
			t.Errorf("a catalog refuses the name %q", name)
		}
	}
}

// TestTheTableIsOlderThanAColumn: what was written before stays readable, and what comes has all columns.
func TestTheTableIsOlderThanAColumn(t *testing.T) {
	c := newCompany(t)
	if err := c.CreateNamespace(t.Context(), []string{"sidenote"}, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := c.CreateTable(t.Context(), []string{"sidenote", "risk"}, iceberg.NewSchema(0,
		iceberg.NestedField{ID: 1, Name: "time", Type: iceberg.PrimitiveTypes.TimestampTz, Required: true},
	), icebergcatalog.WithProperties(iceberg.Properties{"sidenote": "inference table"})); err != nil {
		t.Fatal(err)
	}
	opened := c.open(t, t.TempDir())
	add(t, opened, "risk", "one")
	if err := opened.Write(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	if got := c.ask(t, "risk"); got != "one" {
		t.Errorf("the table has %q", got)
	}
}

// TestAFileIsOlderThanTheCatalog: the page still has it, and erases in it.
func TestAFileIsOlderThanTheCatalog(t *testing.T) {
	c, dir := newCompany(t), t.TempDir()
	if err := table.Save(t.Context(), table.Directory(dir), func(yield func(*table.Exchange, error) bool) {
		_ = yield(&table.Exchange{Time: table.MicrosOf(time.Now()), Namespace: "risk", Request: "one"}, nil) &&
			yield(&table.Exchange{Time: table.MicrosOf(time.Now()), Namespace: "risk", Request: "two"}, nil)
	}); err != nil {
		t.Fatal(err)
	}
	opened := c.open(t, dir)
	for _, want := range []int{1, 0} {
		if erased, err := opened.Erase(t.Context(), table.Filter{Text: "one"}); err != nil || erased.Exchanges != want {
			t.Errorf("erased %+v, %v, want %d", erased, err, want)
		}
		if count, _, err := opened.Count(t.Context(), table.Filter{}); count != 1 || err != nil {
			t.Errorf("the page has %d exchanges, %v", count, err)
		}
	}
	if got := c.ask(t, "risk"); got != "two" {
		t.Errorf("the catalog has %q", got)
	}
}
