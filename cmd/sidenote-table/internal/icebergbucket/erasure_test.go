/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/iceberg-go/puffin"
	icebergtable "github.com/apache/iceberg-go/table"
	"github.com/twmb/avro/ocf"
	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// secret sorts before the other requests, so it is a lower bound. It is too short to be truncated there.
const secret = "Erika-Muster"

// decompress returns the bytes of a file, followed by its decompressed pages or records.
func decompress(t testing.TB, key string, content []byte) []byte {
	t.Helper()
	plain := bytes.Clone(content)
	switch path.Ext(key) {
	case ".parquet":
		reader, err := file.NewParquetReader(bytes.NewReader(content))
		must(t, err)
		for group := range reader.NumRowGroups() {
			for column := range reader.MetaData().Schema.NumColumns() {
				pages, err := reader.RowGroup(group).GetColumnPageReader(column)
				must(t, err)
				for pages.Next() {
					plain = append(plain, pages.Page().Data()...)
				}
				must(t, pages.Err())
			}
		}
	case ".avro":
		reader, err := ocf.NewReader(bytes.NewReader(content))
		must(t, err)
		for {
			var record any
			err := reader.Decode(&record)
			if errors.Is(err, io.EOF) {
				break
			}
			must(t, err)
			plain = fmt.Appendf(plain, "%s", record)
		}
	}
	return plain
}

func (w *warehouse) findSecret() []string {
	w.t.Helper()
	return w.findText(secret)
}

// findText returns the keys of which any version contains a text.
func (w *warehouse) findText(text string) []string {
	w.t.Helper()
	var keys []string
	for key, content := range w.s3.Versions() {
		if bytes.Contains(decompress(w.t, key, content), []byte(text)) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (w *warehouse) riskKey(name string) string {
	return strings.TrimPrefix(w.load(riskTable).Location(), "s3://"+s3test.BucketName+"/") + "/" + name
}

// rewrite replaces the only data file of the table "risk" by one with these requests, as another engine's DELETE does.
func (w *warehouse) rewrite(requests ...string) {
	w.t.Helper()
	loaded := w.load(riskTable)
	tasks, err := loaded.Scan().PlanFiles(w.t.Context())
	must(w.t, err)
	name := fmt.Sprintf("data/%d.parquet", loaded.CurrentSnapshot().SnapshotID)
	w.putObject(w.riskKey(name), string(blockContent(w.t, requests...)))
	from, to := tasks[0].File.FilePath(), loaded.Location()+"/"+name
	w.alter(func(tx *icebergtable.Transaction) error {
		return tx.ReplaceDataFiles(w.t.Context(), []string{from}, []string{to}, nil)
	})
}

// rewriteWithBounds acts as an engine that ignores the table's metrics mode.
func (w *warehouse) rewriteWithBounds() {
	w.t.Helper()
	w.setProperty(icebergtable.DefaultWriteMetricsModeKey, "full")
	w.rewrite(secret, "kept")
	w.setProperty(icebergtable.DefaultWriteMetricsModeKey, "counts")
	if !slices.ContainsFunc(w.findSecret(), func(key string) bool { return path.Ext(key) == ".avro" }) {
		w.t.Fatal("no manifest has the secret")
	}
}

// putStatistics writes a statistics file that has the secret, and returns its location.
func (w *warehouse) putStatistics(snapshot *icebergtable.Snapshot) string {
	w.t.Helper()
	var content bytes.Buffer
	writer, err := puffin.NewWriter(&content)
	must(w.t, err)
	_, err = writer.AddBlob(puffin.BlobMetadataInput{
		Type:           puffin.BlobTypeDataSketchesTheta,
		Fields:         []int32{1},
		SnapshotID:     snapshot.SnapshotID,
		SequenceNumber: snapshot.SequenceNumber,
	}, []byte(secret))
	must(w.t, errors.Join(err, writer.Finish()))
	w.putObject(w.riskKey("metadata/1.stats"), content.String())
	return w.load(riskTable).Location() + "/metadata/1.stats"
}

// analyze adds statistics to the current snapshot, as Trino does after optimize.
func (w *warehouse) analyze() {
	w.t.Helper()
	snapshot := w.load(riskTable).CurrentSnapshot()
	w.update(icebergtable.NewSetStatisticsUpdate(icebergtable.StatisticsFile{
		SnapshotID:     snapshot.SnapshotID,
		StatisticsPath: w.putStatistics(snapshot),
		BlobMetadata:   []icebergtable.BlobMetadata{},
	}))
}

func (w *warehouse) update(update icebergtable.Update) {
	w.t.Helper()
	_, _, err := w.Catalog.CommitTable(w.t.Context(), riskTable, nil, []icebergtable.Update{update})
	must(w.t, err)
}

// An erasure either says what remains, or leaves the secret in no byte of any object version.
func TestErasureLeavesNoBytes(t *testing.T) {
	tests := []struct {
		name    string
		prepare func(*warehouse)
		// wantRemains is a part of what the erasure reports, and remedy removes the cause.
		wantRemains string
		remedy      func(*warehouse)
	}{
		{name: "flushed", prepare: func(*warehouse) {}},
		{name: "compacted", prepare: (*warehouse).compact},
		{name: "only in an old snapshot", prepare: func(w *warehouse) { w.rewrite("kept") }},
		{
			name: "only in a noncurrent version",
			prepare: func(w *warehouse) {
				w.rewrite("kept")
				w.alter(func(tx *icebergtable.Transaction) error {
					return tx.ExpireSnapshots(icebergtable.WithOlderThan(0))
				})
			},
		},
		{name: "in another engine's bounds", prepare: (*warehouse).rewriteWithBounds},
		{
			name: "in the bounds of a file that another engine has removed",
			prepare: func(w *warehouse) {
				w.rewriteWithBounds()
				w.rewrite("kept")
			},
		},
		{name: "in statistics", prepare: (*warehouse).analyze},
		{
			name: "in statistics that the catalog forgets during the erasure",
			prepare: func(w *warehouse) {
				w.analyze()
				w.forgetsStatistics = true
			},
		},
		{
			name: "only under a tag",
			prepare: func(w *warehouse) {
				w.tag()
				w.rewrite("kept")
			},
			wantRemains: "remove old tags",
			remedy:      func(w *warehouse) { w.update(icebergtable.NewRemoveSnapshotRefUpdate("year")) },
		},
		{
			name: "in versions that may not be listed",
			prepare: func(w *warehouse) {
				w.rewrite("kept")
				w.s3.HidesVersions.Store(true)
			},
			wantRemains: "cannot list noncurrent versions: AccessDenied",
			remedy:      func(w *warehouse) { w.s3.HidesVersions.Store(false) },
		},
		{
			name: "in an abandoned upload",
			prepare: func(w *warehouse) {
				w.aroundCommit = func(func() error) error { return errTimeout }
				wantMessage(w.t, w.newBucket().Create(w.t.Context(), blockName(1), writeBlock(w.t, secret)), "unknown")
			},
			wantRemains: "erase again in ten minutes",
			remedy:      func(w *warehouse) { w.advance(10 * time.Minute) },
		},
		{
			name:        "in another engine's orphan",
			prepare:     func(w *warehouse) { w.putObject(w.riskKey("data/0.parquet"), string(blockContent(w.t, secret))) },
			wantRemains: "/data/0.parquet may contain it: once no other engine is writing",
			remedy:      func(w *warehouse) { w.damage("/data/0.parquet", "") },
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := newWarehouse(t)
			w.s3.EnableVersioning()
			s := w.startServer(t.TempDir(), 1)
			s.add("risk", secret)
			s.add("risk", "kept", "other")
			s.flush()
			tc.prepare(w)
			if len(w.findSecret()) == 0 {
				t.Fatal("the search does not find the secret before the erasure")
			}

			if tc.remedy != nil {
				got, err := s.tryErase(secret)
				if len(got.Remains) != 1 || !strings.Contains(got.Remains[0], tc.wantRemains) || err != nil {
					t.Fatalf("got remains %q, %v, want %q", got.Remains, err, tc.wantRemains)
				}
				tc.remedy(w)
			}
			if got, err := s.tryErase(secret); len(got.Remains)+len(got.Unreadable) > 0 || err != nil {
				t.Fatalf("got remains %q, unreadable files %v, %v, want none", got.Remains, got.Unreadable, err)
			}
			if keys := w.findSecret(); len(keys) > 0 {
				t.Errorf("the secret remains in %q", keys)
			}
			s.wantRequests(table.Filter{Text: "kept"}, "kept")
		})
	}
}

func TestErasureLeavesNoBytesOfScores(t *testing.T) {
	for name, text := range map[string]string{"by the exchange": "parcel", "by the explanation": secret} {
		t.Run(name, func(t *testing.T) {
			w := newWarehouse(t)
			scorer := w.startServer(t.TempDir(), 1)
			scorer.add("risk", "parcel", "letter")
			_, err := scorer.AddScores(t.Context(), table.ScoreRequest{Await: true, Scores: []table.Score{
				{Exchange: "risk/parcel", Name: "helpful", Label: secret, ID: "judge", Explanation: secret},
				{Exchange: "risk/letter", Name: "helpful", Label: "yes", ID: "judge", Explanation: "Unrelated"},
			}})
			must(t, err)
			scorer.flush()
			if len(w.findSecret()) == 0 {
				t.Fatal("the search does not find the score before the erasure")
			}

			// This server has no scores on its volume.
			got, err := w.startServer(t.TempDir(), 1).tryErase(text)
			if got.Scores != 1 || len(got.Remains) > 0 || err != nil {
				t.Errorf("got %+v, %v, want one score", got, err)
			}
			if keys := w.findSecret(); len(keys) > 0 || len(w.findText("Unrelated")) == 0 {
				t.Errorf("want only the other score, got the erased one in %q", keys)
			}
		})
	}
}

func TestErasureLeavesUnrelatedHistoryAlone(t *testing.T) {
	w := newWarehouse(t)
	s := w.startServer(t.TempDir(), 1)
	s.add("risk", "kept")
	s.flush()
	w.tag()
	s.add("risk", "other")
	s.add("fraud", secret)
	s.flush()
	snapshots := len(w.load(riskTable).Metadata().Snapshots())

	s.erase(secret, 1, 0)
	if keys := w.findSecret(); len(keys) > 0 {
		t.Errorf("the secret remains in %q", keys)
	}
	if got := len(w.load(riskTable).Metadata().Snapshots()); got != snapshots {
		t.Errorf("the other team's table has %d snapshots, want %d", got, snapshots)
	}
}

func TestUploadThatIsCommittedMeanwhileDoesNotRemain(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	create(t, bucket, 1, "one")
	var lateCommit func() error
	w.aroundCommit = func(commit func() error) error {
		lateCommit = sync.OnceValue(commit)
		return errTimeout
	}
	wantMessage(t, w.newBucket().Create(t.Context(), blockName(2), writeBlock(t, "two")), "unknown")

	errs := bucket.FinishPurge(t.Context(), func(name string) bool {
		isUpload := name == blockName(2)
		if isUpload {
			must(t, lateCommit())
		}
		return isUpload || strings.HasPrefix(name, "month=any/")
	})
	must(t, errors.Join(errs...))
	w.wantRequests("risk", "one two")
}

func TestErasureReportsOldVersionsOfCurrentFiles(t *testing.T) {
	w := newWarehouse(t)
	w.s3.EnableVersioning()
	s := w.startServer(t.TempDir(), 1)
	s.add("risk", "kept")
	s.flush()
	s.erase(secret, 0, 0)

	for key, content := range w.s3.Objects("/risk/data/") {
		w.putObject(key, string(content))
	}
	s.erase(secret, 0, 1)
	w.wantDataFiles("risk", 2)
}

func TestColumnCannotOptIntoBounds(t *testing.T) {
	w := newWarehouse(t)
	w.s3.EnableVersioning()
	bucket := w.newBucket()
	create(t, bucket, 1, "one")
	w.setProperty(icebergtable.MetricsModeColumnConfPrefix+".user_id", "full")
	create(t, bucket, 2, secret)
	if keys := w.findSecret(); len(keys) != 1 || path.Ext(keys[0]) != ".parquet" {
		t.Errorf("got the secret in %q, want it only in the data file", keys)
	}
}

func TestServersExpireTheBodiesThatAnotherEngineCompacted(t *testing.T) {
	w := newWarehouse(t)
	writer := w.startServer(t.TempDir(), 1)
	row := table.Exchange{
		Time: table.NewTimestamp(rowTime.AddDate(0, 0, -3)), CorrelationID: "old", Namespace: "default", Request: secret,
		Metadata: map[string]string{"team": "risk"},
	}
	event := table.Event{Kind: table.KindResponse, ID: table.NewDigest("old"), IsUnpaired: true, Exchange: row}
	must(t, writer.Append(t.Context(), &event))
	writer.flush()
	w.compact()
	writer.add("risk", "recent")
	writer.flush()
	if len(w.findSecret()) == 0 {
		t.Fatal("the test cannot find the body")
	}

	var cleanUps errgroup.Group
	for shard := range 2 {
		cleanUps.Go(w.openServer(w, db.Options{Dir: t.TempDir(), Servers: 2, Shard: shard, BodyRetentionDays: 2}).cleanUp)
	}
	must(t, cleanUps.Wait())

	if keys := w.findSecret(); len(keys) > 0 {
		t.Errorf("the body remains in %q", keys)
	}
	w.wantRequests("risk", " recent")
	w.wantDataFiles("risk", 2)
}
