/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

func atNoon() time.Time {
	return noon
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The shared zstd encoders for small and large pages have channels, so they must not be created inside a bubble.
var createEncoders = sync.OnceValue(func() error {
	return writeRows(rowset.Rows{{Time: table.NewTimestamp(noon), Request: strings.Repeat("-", 1<<20)}})(io.Discard)
})

// withSimulatedTime runs a test in a synctest bubble. It must not run in parallel with another test.
func withSimulatedTime(t *testing.T, test func(*testing.T)) {
	check(t, createEncoders())

	// Pooled zstd codecs have channels, which must not cross the bubble's boundary. Two collections empty a sync.Pool.
	emptyPools := func() {
		runtime.GC()
		runtime.GC()
	}
	emptyPools()
	defer emptyPools()
	synctest.Test(t, test)
}

// openTable opens a table without fsync, by default in a new directory.
func openTable(t testing.TB, options Options) *DB {
	t.Helper()
	if options.Dir == "" {
		options.Dir = t.TempDir()
	}
	options.Syncer = fsync.None{}
	db, err := Open(options)
	check(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// exchangeSpec describes an exchange by what the tests vary.
type exchangeSpec struct {
	id string
	// number determines the sequence numbers of both events. It starts at 1.
	number          int
	time            time.Time
	namespace, team string
	// service is "fraud" if it is empty.
	service      string
	user, agent  string
	conversation string
	// requestID is in both events.
	requestID         string
	request, response string
	// status and durationMS are in the response.
	status     int64
	durationMS *int64
	// isUserInBody leaves the user out of all events that lack the body of the request.
	isUserInBody bool
}

func numberedExchange(number int) exchangeSpec {
	return exchangeSpec{
		id:        fmt.Sprintf("x%06d", number),
		number:    number,
		time:      noon.Add(time.Duration(number) * time.Second),
		namespace: "models",
		agent:     "agent",
		request:   "question",
		response:  "answer",
	}
}

// event returns one event of the exchange, as package ingest would.
func (s exchangeSpec) event(kind table.EventKind, receivedAt time.Time) *table.Event {
	if s.isUserInBody && kind != table.KindRequest {
		s.user = ""
	}
	if kind == "request-without-body" {
		event := s.event(table.KindRequest, receivedAt)
		event.Exchange.Request, event.Exchange.RequestOmitted = "", table.OmittedSize
		return event
	}

	event := &table.Event{
		Kind:       kind,
		ID:         table.NewDigest(s.id, string(kind)),
		Time:       s.time,
		ReceivedAt: receivedAt,
		Exchange: table.Exchange{
			Time:           table.NewTimestamp(s.time),
			CorrelationID:  s.id,
			ConversationID: s.conversation,
			RequestID:      s.requestID,
			Namespace:      s.namespace,
			Service:        cmp.Or(s.service, "fraud"),
			Source:         "fraud-predictor",
			UserID:         s.user,
			AgentInstance:  s.agent,
		},
	}
	if s.team != "" {
		event.Exchange.Metadata = map[string]string{"team": s.team}
	}
	if kind == table.KindRequest {
		event.Sequence = uint64(2*s.number - 1)
		event.Exchange.RequestSequence = int64(event.Sequence)
		event.Exchange.Request = s.request
	} else {
		event.Sequence = uint64(2 * s.number)
		event.Exchange.Response = s.response
		event.Exchange.Failed = new(kind == table.KindFailure)
		event.Exchange.Status, event.Exchange.DurationMS = s.status, s.durationMS
	}
	return event
}

var bothKinds = []table.EventKind{table.KindRequest, table.KindResponse}

func (s exchangeSpec) appendTo(ctx context.Context, db *DB) error {
	for _, kind := range bothKinds {
		if err := db.Append(ctx, s.event(kind, s.time)); err != nil {
			return err
		}
	}
	return nil
}

// describe shows the ID and both bodies of a row. A missing body is a dash.
func describe(x *table.Exchange) string {
	orDash := func(body string) string {
		if body == "" {
			return "-"
		}
		return body
	}
	return x.CorrelationID + ": " + orDash(x.Request) + " / " + orDash(x.Response)
}

func describeAll(exchanges []*table.Exchange) []string {
	var lines []string
	for _, x := range exchanges {
		lines = append(lines, describe(x))
	}
	slices.Sort(lines)
	return lines
}

func collect(exchanges iter.Seq2[*table.Exchange, error]) ([]*table.Exchange, error) {
	var all []*table.Exchange
	for x, err := range exchanges {
		if err != nil {
			return nil, err
		}
		all = append(all, x)
	}
	return all, nil
}

func selectAll(t testing.TB, querier table.Querier) []*table.Exchange {
	t.Helper()
	all, err := collect(querier.Select(t.Context(), table.Query{}))
	check(t, err)
	return all
}

// readFiles returns the rows of each Parquet file under a directory, as another program would see them. It skips
// unreadable files. Only the names of the scores begin with their directory.
func readFiles(t testing.TB, dir, prefix string) map[string][]*table.Exchange {
	t.Helper()
	bucket := objstore.NewDirectory(dir, fsync.None{})
	files := readBucket(t, bucket, prefix)
	for name, rows := range readBucket(t, bucket.Scores(), "") {
		if name = objstore.ScoresName + "/" + name; strings.HasPrefix(name, prefix) {
			files[name] = rows
		}
	}
	return files
}

func readBucket(t testing.TB, bucket objstore.Bucket, prefix string) map[string][]*table.Exchange {
	t.Helper()
	objects, err := bucket.List(t.Context(), prefix)
	check(t, err)

	files := make(map[string][]*table.Exchange)
	for _, object := range objects {
		opened, err := block.Open(t.Context(), bucket, object)
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
			continue
		}
		check(t, err)
		files[object.Name], err = opened.Read(t.Context(), rowset.AllRows(opened), table.AllColumns)
		check(t, err)
		check(t, opened.Close())
	}
	return files
}

func flushedRows(t testing.TB, dir string) []*table.Exchange {
	t.Helper()
	return slices.Concat(slices.Collect(maps.Values(readFiles(t, dir, block.MonthPrefix)))...)
}

// readTree returns the content of every file under a directory, by its relative path.
func readTree(t testing.TB, dir string) map[string][]byte {
	t.Helper()
	tree := make(map[string][]byte)
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			tree[path], err = os.ReadFile(filepath.Join(dir, path))
		}
		return err
	}))
	return tree
}

// findOnDisk returns the files that contain a text, either in their bytes or in a decompressed row.
func findOnDisk(t testing.TB, dir, text string) []string {
	t.Helper()
	files := readFiles(t, dir, "")
	var paths []string
	for path, content := range readTree(t, dir) {
		rows := files[strings.TrimPrefix(path, objstore.RequestsName+"/")]
		if bytes.Contains(content, []byte(text)) || strings.Contains(fmt.Sprint(describeAll(rows)), text) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

func writeRows(rows rowset.Rows) func(io.Writer) error {
	return func(w io.Writer) error {
		return block.Write(context.Background(), w, table.RequestFile, rows, rowset.AllRows(rows))
	}
}

// oldVersions is the set of names of which a bucket with versioning would have noncurrent versions.
type oldVersions struct {
	names sync.Map
}

func (v *oldVersions) list() []string {
	var names []string
	for name := range v.names.Range {
		names = append(names, name.(string))
	}
	slices.Sort(names)
	return names
}

// versionedBucket keeps track of the versions that have to be purged.
type versionedBucket struct {
	objstore.Storage
	versions *oldVersions
}

func (b versionedBucket) Replace(ctx context.Context, object objstore.Object, write func(io.Writer) error) error {
	b.versions.names.Store(object.Name, true)
	return b.Storage.Replace(ctx, object, write)
}

func (b versionedBucket) Delete(ctx context.Context, object objstore.Object) error {
	b.versions.names.Store(object.Name, true)
	return b.Storage.Delete(ctx, object)
}

func (b versionedBucket) PurgeVersions(ctx context.Context, name string) error {
	err := b.Storage.PurgeVersions(ctx, name)
	if err == nil {
		b.versions.names.Delete(name)
	}
	return err
}
