/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package table implements the inference table, which stores one row per exchange in Parquet files that are
// partitioned by day and service.
package table

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/uuid"
	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.uber.org/zap"
)

// Options configures a Table.
type Options struct {
	// Dir is the directory of the local store, which holds the rows that are not in a finished file yet. Only one
	// process can use it at a time.
	Dir string
	// Files is the storage for the Parquet files.
	Files Files
	// JoinWithin is how long an event waits for the other event of its exchange.
	JoinWithin time.Duration
	// FlushInterval is how often new rows are written to their Parquet file. Each flush rewrites the file, until it is
	// finished.
	FlushInterval time.Duration
	// FileBytes is the uncompressed size at which a file is finished. The end of its day also finishes it.
	FileBytes int64
	// RetentionDays is the age in days at which a day's data is deleted. Zero retains everything.
	RetentionDays int
	// TeamBy is a metadata attribute whose values are teams, each of which gets separate files. Files are always
	// separated by namespace. If TeamBy is empty, each namespace is a team.
	TeamBy string
	// Tables is the number of table servers that share one catalog, each with its own files. An erasure has to be
	// sent to each of them. Zero means one.
	Tables int
	// Redact lists the JSON fields whose values are redacted before anything is written to disk.
	Redact []string
	// NoSync skips fsync in Add, for local development. The data survives a crash of the process, but not of the
	// machine.
	NoSync bool
	// ReadOnly opens the local store of a stopped table server without modifying Dir.
	ReadOnly bool
	// OTLP is the URL of an OTLP/HTTP endpoint that receives a span for each exchange, or empty.
	OTLP string
	// OTLPContent adds inputs and outputs to the spans.
	OTLPContent bool
	Now         func() time.Time
	Logger      *zap.Logger
}

// StoreName is the file in Dir that has what isn't in a finished file yet.
const StoreName = "sidenote.db"

// Defaults of Options.
const (
	DefaultJoinWithin    = time.Hour
	DefaultFlushInterval = time.Hour
	DefaultFileBytes     = 64 << 20
)

// Table takes events, and keeps and finds exchanges. It is safe for concurrent use.
//
//	event -> store: half an exchange waits for the other half -> row of a file to be
//	                                                               | every hour, the whole file
//	         Find reads both                                       v
//	                                               day=2026-12-21/default.my-model.….parquet
//
// An event is on the disk when Add returns. The rows of a file stay in the store until the file is
// finished, and the file has its name from the first row on. So it can be written again after a
// crash at any moment, and no row is missing or there twice.
type Table struct {
	Options
	db   *bolt.DB
	mask mask
	// models has the addresses of each model on this machine, by its namespace and source.
	models map[string][]string
	// changing is held by what changes files.
	changing sync.Mutex
	// readingLarge is held by who reads the texts of a large body.
	readingLarge sync.Mutex
	// written has how many bytes of each file were written last, and when.
	written map[string]written
	opened  opened
	// looked is what Write last read of the clock, and latest the latest time that it has read.
	looked time.Time
	latest atomic.Pointer[time.Time]
	// first is the first day to keep, and looks how often the clock said so. tidied is the one for which old days were deleted.
	first, tidied string
	looks         int
	// erasures counts the calls of Erase.
	erasures atomic.Uint64
	// refused events couldn't be stored. Of cut ones, some attributes were left out.
	refused, cut atomic.Uint64
	// lateBodies counts the bodies that could not be backfilled.
	lateBodies atomic.Uint64
	// backend is nil without OTLP.
	backend *backend
}

type written struct {
	bytes uint64
	at    time.Time
}

// Open opens a table. Its folder is made if it isn't there.
func Open(o Options) (*Table, error) {
	mask, err := maskOf(o.Redact)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	path := filepath.Join(o.Dir, StoreName)
	// A list of free pages would be written with each event: after a large file it has megabytes.
	db, err := bolt.Open(path, 0o600, &bolt.Options{
		Timeout: time.Second, NoFreelistSync: true, FreelistType: bolt.FreelistMapType, NoSync: o.NoSync, ReadOnly: o.ReadOnly,
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%s is in use by another process", path)
	}
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	begin := db.Update
	if o.ReadOnly {
		begin = db.View
	}
	err = begin(func(tx *bolt.Tx) error {
		buckets := [][]byte{
			waitingBucket, halvesBucket, filesBucket, numbersBucket,
			daysBucket, agentsBucket, earlierBucket, tableBucket,
		}
		if !o.ReadOnly {
			// Only writes use it, and a read-only store that predates it cannot create it.
			buckets = append(buckets, omittedBucket)
		}
		for _, name := range buckets {
			if tx.Bucket(name) != nil {
				continue
			}
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		db.Close()
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	t := &Table{Options: o, db: db, mask: mask, written: make(map[string]written)}
	if err = db.View(func(tx *bolt.Tx) (err error) {
		if known := tx.Bucket(tableBucket).Get(lookedKey); known != nil {
			err = t.looked.UnmarshalBinary(known)
		}
		if known := tx.Bucket(tableBucket).Get(modelsKey); known != nil {
			err = errors.Join(err, json.Unmarshal(known, &t.models))
		}
		return err
	}); err != nil {
		db.Close()
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	latest := t.looked
	t.latest.Store(&latest)
	if o.OTLP != "" {
		if t.backend, err = newBackend(o); err != nil {
			db.Close()
			return nil, err
		}
	}
	return t, nil
}

// Close closes the table. What isn't in a file stays in its folder.
func (t *Table) Close() error {
	err := t.db.Close()
	if t.backend != nil {
		t.backend.close()
	}
	return err
}

// ErrOwned is the error for files that belong to another table.
var ErrOwned = errors.New("the files are owned by another table server")

// Claim makes the table the owner of its files. Of two owners, one would write back what the other erased.
func (t *Table) Claim(ctx context.Context) error {
	var name string
	if err := t.db.Update(func(tx *bolt.Tx) error {
		known := tx.Bucket(tableBucket).Get(ownerKey)
		if name = string(known); known != nil {
			return nil
		}
		host, _ := os.Hostname()
		name = fmt.Sprintf("%s, since %s, %s", host, t.Now().UTC().Format(time.DateTime), uuid.NewString())
		return tx.Bucket(tableBucket).Put(ownerKey, []byte(name))
	}); err != nil {
		return err
	}
	owner, err := t.Files.Claim(ctx, name)
	if err == nil && owner != name {
		return fmt.Errorf("%w (%s): give each table server its own bucket or prefix. "+
			"If the other one no longer exists, delete the object sidenote-owner", ErrOwned, owner)
	}
	return err
}

// AddModel keeps the address of a model, beside those that it had: an exchange doesn't tell it, and whoever replays must not send
// to the same model. It is for the start, before anybody else uses the table.
func (t *Table) AddModel(namespace, source, address string) error {
	of := namespace + "/" + source
	if slices.Contains(t.models[of], address) {
		return nil
	}
	if t.models == nil {
		t.models = make(map[string][]string)
	}
	t.models[of] = append(t.models[of], address)
	text, err := json.Marshal(t.models)
	if err != nil {
		return err
	}
	return t.db.Update(func(tx *bolt.Tx) error { return tx.Bucket(tableBucket).Put(modelsKey, text) })
}

// ModelsOf returns the addresses that the model of an exchange has and had, if it is on this machine.
func (t *Table) ModelsOf(x *Exchange) []string { return t.models[x.Namespace+"/"+x.Source] }

// Add stores an event, and returns when it is on disk. It ignores events that are not about an exchange. It also
// ignores duplicates, except that a duplicate supplies the body of an event that was stored with "omitted: size".
func (t *Table) Add(e *cloudevents.Event) error {
	now := t.Now()
	latest := *t.latest.Load()
	if latest.Before(now) {
		latest = now
	}
	a, ours := read(e, now, latest)
	if !ours {
		return nil
	}
	if !a.whole {
		t.cut.Add(1)
	}
	t.redactAndDecode(&a.exchange)
	commit := t.db.Batch // Those that come together wait for the disk once.
	if t.NoSync {
		commit = t.db.Update
	}
	return commit(func(tx *bolt.Tx) error { return t.add(tx, a) })
}

// redactAndDecode handles large bodies one after the other: in memory, each takes a multiple of its size.
func (t *Table) redactAndDecode(x *Exchange) {
	const large = 1 << 20
	if len(x.Request)+len(x.Response)+len(x.RequestBinary)+len(x.ResponseBinary) > large {
		t.readingLarge.Lock()
		defer t.readingLarge.Unlock()
	}
	t.mask.exchange(x)
	x.ReadTexts()
}

// Run writes files until ctx is done.
func (t *Table) Run(ctx context.Context) {
	ticker := time.NewTicker(min(t.FlushInterval, time.Minute))
	defer ticker.Stop()
	for {
		if err := t.Write(ctx, false); err != nil && ctx.Err() == nil {
			t.Logger.Error("failed to write Parquet files; their rows remain in the local store", zap.Error(err))
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
