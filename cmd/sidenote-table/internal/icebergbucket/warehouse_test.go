/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	icebergio "github.com/apache/iceberg-go/io"
	_ "github.com/apache/iceberg-go/io/gocloud/s3" // s3://
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var (
	namespace = []string{"sidenote"}
	riskTable = []string{"sidenote", "risk"}
	noon      = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)
)

func TestMain(m *testing.M) {
	// The heap is small, so collections would take a fifth of the time.
	debug.SetGCPercent(800)
	m.Run()
}

// warehouse is a catalog with its S3 bucket. Its hooks must be set while no call is in progress.
type warehouse struct {
	catalog.Catalog
	t  testing.TB
	s3 *s3test.Server

	// aroundCommit, if set, runs in place of the next commit. afterLoad, if set, runs after the next LoadTable.
	aroundCommit func(commit func() error) error
	afterLoad    func() error
	// unreachableTable, if set, is a table whose commits time out.
	unreachableTable []string
	// accessKey, if set, is vended with each table.
	accessKey string
	listErr   error
	// forgetsStatistics makes each commit drop the statistics of earlier ones, as SeaweedFS 4.18 does.
	forgetsStatistics     bool
	lists, loads, commits atomic.Int64
	// elapsed is added to the clock of the buckets.
	elapsed atomic.Int64
}

func newWarehouse(t testing.TB) *warehouse {
	t.Helper()
	w := &warehouse{t: t, s3: s3test.Start(t)}
	// The client outlives t.Context(), because closing a server flushes it.
	fileIO, err := icebergio.LoadFS(context.Background(), w.s3Properties("id"), warehouseURL)
	must(t, err)
	w.Catalog = newMemoryCatalog(w.s3, fileIO)
	return w
}

func (w *warehouse) s3Properties(accessKey string) iceberg.Properties {
	return iceberg.Properties{
		"s3.endpoint":          w.s3.Endpoint,
		"s3.region":            s3test.Region,
		"s3.access-key-id":     accessKey,
		"s3.secret-access-key": "secret",
	}
}

// LoadTable returns a table whose commits go through the hooks.
func (w *warehouse) LoadTable(ctx context.Context, id icebergtable.Identifier) (*icebergtable.Table, error) {
	w.loads.Add(1)
	loaded, err := w.Catalog.LoadTable(ctx, id)
	if hook := w.afterLoad; hook != nil {
		w.afterLoad = nil
		err = errors.Join(err, hook())
	}
	if err != nil {
		return nil, err
	}
	fileIO := loaded.FS
	if w.accessKey != "" {
		fileIO = icebergio.LoadFSFunc(w.s3Properties(w.accessKey), loaded.Location())
	}
	return icebergtable.New(id, loaded.Metadata(), loaded.MetadataLocation(), fileIO, w), nil
}

func (w *warehouse) CommitTable(
	ctx context.Context, id icebergtable.Identifier,
	requirements []icebergtable.Requirement, updates []icebergtable.Update,
) (metadata icebergtable.Metadata, location string, err error) {
	w.commits.Add(1)
	if slices.Equal(id, w.unreachableTable) {
		return nil, "", errTimeout
	}
	if w.forgetsStatistics {
		for file := range w.load(id).Metadata().Statistics() {
			updates = append(slices.Clip(updates), icebergtable.NewRemoveStatisticsUpdate(file.SnapshotID))
		}
	}
	commit := func() (err error) {
		metadata, location, err = w.Catalog.CommitTable(context.WithoutCancel(ctx), id, requirements, updates)
		return err
	}
	if hook := w.aroundCommit; hook != nil {
		w.aroundCommit = nil
		err = hook(commit)
	} else {
		err = commit()
	}
	return metadata, location, err
}

func (w *warehouse) ListTables(ctx context.Context, namespace []string) iter.Seq2[icebergtable.Identifier, error] {
	w.lists.Add(1)
	if w.listErr != nil {
		return func(yield func(icebergtable.Identifier, error) bool) { yield(nil, w.listErr) }
	}
	return w.Catalog.ListTables(ctx, namespace)
}

// newBucket returns the bucket of one table server.
func (w *warehouse) newBucket() *icebergbucket.Storage {
	return w.newBucketWithFallback(objstore.NewDirectory(w.t.TempDir(), fsync.None{}))
}

func (w *warehouse) newBucketWithFallback(fallback objstore.Storage) *icebergbucket.Storage {
	return w.connect(w, fallback)
}

func (w *warehouse) connect(client catalog.Catalog, fallback objstore.Storage) *icebergbucket.Storage {
	return icebergbucket.New(icebergbucket.Options{
		Catalog:   client,
		Namespace: namespace,
		Fallback:  fallback,
		Now:       func() time.Time { return time.Now().Add(time.Duration(w.elapsed.Load())) },
	})
}

func (w *warehouse) advance(duration time.Duration) {
	w.elapsed.Add(int64(duration))
}

func (w *warehouse) load(id []string) *icebergtable.Table {
	w.t.Helper()
	loaded, err := w.Catalog.LoadTable(w.t.Context(), id)
	must(w.t, err)
	return loaded
}

func (w *warehouse) tableNames() []string {
	w.t.Helper()
	var names []string
	for id, err := range w.Catalog.ListTables(w.t.Context(), namespace) {
		must(w.t, err)
		names = append(names, catalog.TableNameFromIdent(id))
	}
	slices.Sort(names)
	return names
}

// scanRequests returns the sorted values of the column "request" that a reader of Iceberg finds in a team's table.
func (w *warehouse) scanRequests(team string) []string {
	w.t.Helper()
	return w.scanColumn(team, "request")
}

func (w *warehouse) scanColumn(team, column string) []string {
	w.t.Helper()
	scan := w.load([]string{"sidenote", team}).Scan(icebergtable.WithSelectedFields(column))
	_, batches, err := scan.ToArrowRecords(w.t.Context())
	must(w.t, err)
	var values []string
	for batch, err := range batches {
		must(w.t, err)
		for row := range int(batch.NumRows()) {
			values = append(values, batch.Column(0).(*array.String).Value(row))
		}
	}
	slices.Sort(values)
	return values
}

func (w *warehouse) wantRequests(team, want string) {
	w.t.Helper()
	if got := strings.Join(w.scanRequests(team), " "); got != want {
		w.t.Errorf("table %s: got requests %q, want %q", team, got, want)
	}
}

// wantDataFiles checks how many data files of a team's table are in the bucket, with their noncurrent versions.
func (w *warehouse) wantDataFiles(team string, want int) {
	w.t.Helper()
	if got := w.s3.CountVersions("/" + team + "/data/"); got != want {
		w.t.Errorf("table %s: got %d data files in the bucket, want %d", team, got, want)
	}
}

// alter changes the table "risk" as another engine does.
func (w *warehouse) alter(change func(*icebergtable.Transaction) error) {
	w.t.Helper()
	transaction := w.load(riskTable).NewTransaction()
	must(w.t, change(transaction))
	_, err := transaction.Commit(w.t.Context())
	must(w.t, err)
}

func (w *warehouse) setProperty(key, value string) {
	w.t.Helper()
	w.alter(func(tx *icebergtable.Transaction) error { return tx.SetProperties(iceberg.Properties{key: value}) })
}

// compact moves the only data file of the table "risk" to a location that another engine would choose.
func (w *warehouse) compact() {
	w.t.Helper()
	loaded := w.load(riskTable)
	tasks, err := loaded.Scan().PlanFiles(w.t.Context())
	if err != nil || len(tasks) != 1 {
		w.t.Fatalf("got %d data files, %v, want one", len(tasks), err)
	}
	from, to := tasks[0].File.FilePath(), loaded.Location()+"/data/00000-0-compacted.parquet"
	key := strings.TrimPrefix(from, "s3://"+s3test.BucketName+"/")
	fileIO, err := loaded.FS(w.t.Context())
	must(w.t, err)
	// Other engines drop Sidenote's properties from the footer.
	content := bytes.ReplaceAll(w.s3.Objects(key)[key], []byte("sidenote."), []byte("________."))
	must(w.t, fileIO.(icebergio.WriteFileIO).WriteFile(to, content))
	w.alter(func(tx *icebergtable.Transaction) error {
		return tx.ReplaceDataFiles(w.t.Context(), []string{from}, []string{to}, nil)
	})
}

// addHistory gives the table "risk" entries for files that do not exist, in the months that end with noon's.
func (w *warehouse) addHistory(files, filesPerMonth int) {
	w.t.Helper()
	const filesPerManifest = 128
	loaded := w.load(riskTable)
	content := blockContent(w.t, "old")
	reader, err := file.NewParquetReader(bytes.NewReader(content))
	must(w.t, err)

	var entries []iceberg.DataFile
	for n := range files {
		month := noon.AddDate(0, -(files-1-n)/filesPerMonth, 0)
		name := strings.NewReplacer("2026-12", month.Format("2006-01"), ".parquet", ".1.parquet").
			Replace(blockName(1_000_000 + n))
		entry, err := icebergtable.DataFileFromMetadata(icebergtable.DataFileArgs{
			Schema:          loaded.Schema(),
			Spec:            loaded.Spec(),
			Properties:      loaded.Properties(),
			Format:          iceberg.ParquetFile,
			Metadata:        reader.MetaData(),
			FilePath:        loaded.Location() + "/data/" + name,
			FileSize:        int64(len(content)),
			PartitionValues: map[int]any{iceberg.PartitionDataIDStart: int32((month.Year()-1970)*12 + int(month.Month()) - 1)},
		})
		must(w.t, err)
		entries = append(entries, entry)
	}
	w.alter(func(tx *icebergtable.Transaction) error {
		for chunk := range slices.Chunk(entries, filesPerManifest) {
			must(w.t, tx.AddDataFiles(w.t.Context(), chunk, nil, icebergtable.WithoutDuplicateCheck()))
		}
		return nil
	})
}

// tag keeps the current snapshot of the table "risk" from expiring.
func (w *warehouse) tag() {
	w.t.Helper()
	snapshot := w.load(riskTable).CurrentSnapshot().SnapshotID
	update := icebergtable.NewSetSnapshotRefUpdate("year", snapshot, icebergtable.TagRef, 0, 0, 0)
	_, _, err := w.Catalog.CommitTable(w.t.Context(), riskTable, nil, []icebergtable.Update{update})
	must(w.t, err)
}

// blockName returns the name of the nth block of the team "risk".
func blockName(n int) string {
	return fmt.Sprintf("month=2026-12/risk.21T120000-21T120000.01900000-0000-7000-8000-%012d.parquet", n)
}

// blockContent returns a block with one row for each request. The request is also its user ID and a metadata value.
func blockContent(t testing.TB, requests ...string) []byte {
	t.Helper()
	return fileContent(t, table.RequestFile, requests...)
}

func fileContent(t testing.TB, kind table.FileKind, requests ...string) []byte {
	t.Helper()
	var rows rowset.Rows
	for _, request := range requests {
		rows = append(rows, &table.Exchange{
			Time:      table.NewTimestamp(noon),
			Namespace: "risk",
			Request:   request,
			UserID:    request,
			Metadata:  map[string]string{"customer": request},
		})
	}
	var content bytes.Buffer
	must(t, block.Write(t.Context(), &content, kind, rows, rowset.AllRows(rows)))
	return content.Bytes()
}

func writeBlock(t testing.TB, requests ...string) func(io.Writer) error {
	t.Helper()
	return objstore.WriteBytes(blockContent(t, requests...))
}

func create(t testing.TB, bucket objstore.Bucket, n int, requests ...string) objstore.Object {
	t.Helper()
	must(t, bucket.Create(t.Context(), blockName(n), writeBlock(t, requests...)))
	return objstoretest.MustFind(t, bucket, blockName(n))
}

func wantListed(t testing.TB, bucket objstore.Bucket, want int) {
	t.Helper()
	if objects, err := bucket.List(t.Context(), block.MonthPrefix); len(objects) != want || err != nil {
		t.Errorf("got objects %v, %v, want %d", objects, err, want)
	}
}

func wantError(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func wantMessage(t testing.TB, got error, want string) {
	t.Helper()
	if got == nil || !strings.Contains(got.Error(), want) {
		t.Fatalf("got error %v, want one with %q", got, want)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	wantError(t, err, nil)
}
