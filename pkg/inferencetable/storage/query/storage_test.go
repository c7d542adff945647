/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

const daySeconds = 24 * 60 * 60

// row returns an exchange at some seconds after noon.
func row(id string, seconds int) *table.Exchange {
	return &table.Exchange{CorrelationID: id, Time: table.NewTimestamp(noon.Add(time.Duration(seconds) * time.Second))}
}

func turn(conversation, id string, seconds int) *table.Exchange {
	x := row(id, seconds)
	x.ConversationID = conversation
	return x
}

// storage is a Source that records its use, injects failures, and checks that the executor releases what it opens.
type storage struct {
	t *testing.T

	mu      sync.Mutex
	files   []*file
	corrupt []*table.UnreadableError
	// fail returns the error of an operation on a file: open, precheck, read, or the name of a column.
	fail func(f *file, operation string) error
	// operations counts them by "FILE OPERATION", and readRows the rows of all reads.
	operations map[string]int
	readRows   int
	// listed has the number of files in each snapshot.
	listed []int
	// held counts the snapshots and files that are not released yet.
	held, maxHeld int
}

type file struct {
	name      string
	rows      rowset.Rows
	version   int
	isPending bool
}

// newStorage returns files with the names 0, 1, 2 and so on.
func newStorage(t *testing.T, sets ...rowset.Rows) (*storage, *query.Executor) {
	s := &storage{t: t, operations: make(map[string]int)}
	for _, rows := range sets {
		s.add(rows...)
	}
	t.Cleanup(func() {
		if s.held != 0 {
			t.Errorf("%d snapshots or partitions were not released", s.held)
		}
	})
	return s, query.NewExecutor(s)
}

func (s *storage) add(rows ...*table.Exchange) {
	s.files = append(s.files, &file{name: fmt.Sprint(len(s.files)), rows: rows})
}

// erase replaces a file with one that lacks some rows.
func (f *file) erase(ids ...string) {
	f.rows = slices.DeleteFunc(slices.Clone(f.rows), func(x *table.Exchange) bool {
		return slices.Contains(ids, x.CorrelationID)
	})
	f.version++
}

// count returns how often an operation was done on any file.
func (s *storage) count(operation string) int {
	total := 0
	for _, f := range s.files {
		total += s.operations[f.name+" "+operation]
	}
	return total
}

func (s *storage) hold() (release func()) {
	s.held++
	s.maxHeld = max(s.maxHeld, s.held)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.held--
	}
}

func (s *storage) record(f *file, operation string) error {
	s.operations[f.name+" "+operation]++
	if s.fail == nil {
		return nil
	}
	return s.fail(f, operation)
}

func (s *storage) Periods(context.Context) ([]table.TimeRange, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	days := make(map[table.TimeRange]bool)
	for _, f := range s.files {
		for _, x := range f.rows {
			midnight := table.NewTimestamp(x.Time.Time().Truncate(24 * time.Hour))
			days[table.TimeRange{Min: midnight, Max: midnight + daySeconds*1e6 - 1}] = true
		}
	}
	return slices.Collect(maps.Keys(days)), nil
}

func (s *storage) Snapshot(_ context.Context, matcher *rowfilter.Matcher) (query.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	snapshot := query.Snapshot{Unreadable: s.corrupt, Release: s.hold()}
	for _, f := range s.files {
		partition := querytest.NewPartition(f.name, f.rows)
		if !partition.Times.Overlaps(matcher.TimeRange()) {
			continue
		}
		partition.IsPending = f.isPending
		if !f.isPending {
			partition.CacheKey = fmt.Sprint(f.name, "@", f.version)
		}
		partition.Open = func(context.Context) (rowset.RowSet, func(), error) { return s.open(f) }
		partition.MayContainConversations = func(_ context.Context, ids []string) (bool, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if err := s.record(f, "precheck"); err != nil {
				return false, err
			}
			return slices.ContainsFunc(f.rows, func(x *table.Exchange) bool {
				return slices.Contains(ids, x.ConversationID)
			}), nil
		}
		snapshot.Partitions = append(snapshot.Partitions, partition)
	}
	s.listed = append(s.listed, len(snapshot.Partitions))
	return snapshot, nil
}

func (s *storage) open(f *file) (rowset.RowSet, func(), error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.record(f, "open"); err != nil {
		return nil, nil, err
	}
	opened := &openFile{Rows: f.rows, storage: s, file: f, version: f.version}
	release := s.hold()
	return opened, func() {
		opened.isReleased = true
		release()
	}, nil
}

// openFile is as strict as a block: it fails once its file is replaced, and reuses the memory of values.
type openFile struct {
	rowset.Rows
	storage    *storage
	file       *file
	version    int
	isReleased bool
}

func (o *openFile) begin(operation string, rows rowset.Selection) error {
	o.storage.mu.Lock()
	defer o.storage.mu.Unlock()
	if o.isReleased || !slices.IsSorted(rows) {
		o.storage.t.Errorf("%s of %s: released: %t, rows: %v", operation, o.file.name, o.isReleased, rows)
	}
	if operation == "read" {
		o.storage.readRows += len(rows)
	}
	err := o.storage.record(o.file, operation)
	if err == nil && o.version != o.file.version {
		return fmt.Errorf("object %w", table.ErrNotFound)
	}
	return err
}

func (o *openFile) Match(
	ctx context.Context, column *table.Column, rows rowset.Selection, predicate func(table.Value) bool,
) (rowset.Selection, error) {
	return rowset.MatchByScan(ctx, o, column, rows, predicate)
}

func (o *openFile) Scan(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(int, table.Value),
) error {
	if err := o.begin(column.Name, rows); err != nil {
		return err
	}
	return o.Rows.Scan(ctx, column, rows, func(row int, value table.Value) {
		page := []byte(value.Key + value.Text)
		both := unsafe.String(unsafe.SliceData(page), len(page))
		value.Key, value.Text = both[:len(value.Key)], both[len(value.Key):]
		visit(row, value)
		clear(page)
	})
}

func (o *openFile) Read(
	ctx context.Context, rows rowset.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	if err := o.begin("read", rows); err != nil {
		return nil, err
	}
	return o.Rows.Read(ctx, rows, projection)
}

// selectIDs returns the correlation IDs of a result, with !FILE for an unreadable file. It calls onRow after each row.
func selectIDs(ctx context.Context, executor *query.Executor, q table.Query, onRow func()) (string, error) {
	var ids []string
	for x, err := range executor.Select(ctx, q) {
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			ids = append(ids, "!"+unreadable.File)
			continue
		}
		if err != nil {
			return strings.Join(ids, " "), err
		}
		ids = append(ids, x.CorrelationID)
		if onRow != nil {
			onRow()
		}
	}
	return strings.Join(ids, " "), nil
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func expectEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}
