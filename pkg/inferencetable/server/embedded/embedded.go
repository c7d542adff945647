/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package embedded assembles a table server with the database of storage/db. No other package of the server imports
// that database.
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

// damageLifetime is how long a file counts as damaged after a query has last skipped it. Nothing reports its repair.
const damageLifetime = 24 * time.Hour

// ownerCheckTimeout limits the check at startup that the bucket belongs to this table. Each flush repeats the check.
const ownerCheckTimeout = 5 * time.Second

// Options configures a Server. Only DB.Dir is required.
type Options struct {
	// Options configures the server. Open takes its TeamBy, DriftLag and Now from DB.
	server.Options
	// DB configures the storage. Open sets its hooks, its budget, its logger and its registerer.
	DB db.Options
	// HasRetentionFlag and HasBodyRetentionFlag say that a zero in DB was given, and ends that retention on purpose.
	HasRetentionFlag, HasBodyRetentionFlag bool
	// Senders, unless it is nil, is saved for [LoadSenders]. The caller sets Routes or Authenticator from it.
	Senders *Senders
}

// Server is a table server together with its database.
type Server struct {
	*server.Server
	// DB is the concrete database, for operations that server.Database lacks, such as a flush.
	DB *db.DB
	// RememberedFlags names the redaction flags whose values come from an earlier run.
	RememberedFlags []string

	logger *zap.Logger
}

// Open opens or creates a table. It contacts the bucket only if options.DB.Location has changed since an earlier run.
//
// The table remembers each list of options.Redact. A nil list stands for the remembered one, and an empty one ends it.
func Open(options Options) (*Server, error) {
	remembered, err := loadPolicy(options.DB.Dir)
	if err != nil {
		return nil, err
	}
	current, rememberedFlags := remembered.with(options)
	options.Redact.Names, options.Redact.Values, options.Redact.Patterns = current.Names, current.Values, current.Patterns
	options.Redact.Keep = current.Keep

	s := &Server{RememberedFlags: rememberedFlags}
	s.Server, err = server.Open(options.serverOptions(), func(given server.DatabaseOptions) (server.Database, error) {
		opened, err := openDatabase(options, given)
		s.DB = opened.DB
		s.logger = given.Logger
		return opened, err
	})
	if err != nil {
		return nil, err
	}

	if len(rememberedFlags) > 0 {
		s.logger.Warn("redacting by the rules of an earlier run; give a flag an empty value to end its rules",
			zap.Strings("flags", rememberedFlags))
	}
	s.reportRetention(current, options)
	// Save only now that the rules have proved valid, and the directory is locked. A full volume must not stop the server,
	// whose retention and erasures can make room.
	if !reflect.DeepEqual(current, remembered) {
		if err := current.save(options.DB.Syncer, options.DB.Dir); err != nil {
			s.logger.Error("cannot remember the flags for redaction, retention and senders; give them at the next start",
				zap.Error(err))
		}
	}
	return s, nil
}

func (o Options) serverOptions() server.Options {
	options := o.Options
	options.TeamBy = o.DB.TeamBy
	options.Now = o.DB.Now
	// With several servers, only shard 0 checks for drift. It lags by one flush interval, because it cannot see the
	// other servers' unflushed rows.
	if o.DB.Servers > 1 {
		options.DriftLag = cmp.Or(o.DB.FlushInterval, db.DefaultFlushInterval)
	}
	if o.DB.Shard > 0 {
		options.DriftInterval = 0
	}
	return options
}

// Serve checks the bucket, and then calls [server.Server.Serve]. It fails if the bucket belongs to another table or
// contains misplaced files. An unreachable bucket is only logged, because events are stored locally until it returns.
func (s *Server) Serve(ctx context.Context, listeners server.Listeners) error {
	checkCtx, cancel := context.WithTimeout(ctx, ownerCheckTimeout)
	err := s.DB.AcquireOwnership(checkCtx)
	cancel()
	if errors.Is(err, db.ErrOwned) || errors.Is(err, objstore.ErrLayout) {
		return err
	}
	if err != nil && ctx.Err() == nil {
		s.logger.Warn("cannot reach the bucket; rows are kept in the head until it is available", zap.Error(err))
	}
	return s.Server.Serve(ctx, listeners)
}

// database implements [server.Database] with a [db.DB].
type database struct {
	*db.DB

	// unreadable maps a file's name to the last time that a query skipped the file.
	unreadable *sync.Map
	now        func() time.Time
}

func openDatabase(options Options, given server.DatabaseOptions) (database, error) {
	storage := options.DB
	storage.FinalizeRow = given.FinalizeRow
	storage.OnCommit = given.OnCommit
	storage.OnErase = given.OnErase
	if storage.Now == nil {
		storage.Now = time.Now
	}
	unreadable := new(sync.Map)
	storage.OnUnreadable = func(file string) { unreadable.Store(file, storage.Now()) }
	storage.Budget = given.Budget
	storage.Logger = given.Logger
	storage.Registerer = given.Registerer
	opened, err := db.Open(storage)
	if err != nil {
		return database{}, fmt.Errorf("open the table in %s: %w", storage.Dir, err)
	}
	return database{DB: opened, unreadable: unreadable, now: storage.Now}, nil
}

// Completeness implements [wholetable.Table]. The database only tracks whether events arrived, not whether they are still
// readable. So this method also marks each day with a damaged file as not proven complete.
func (d database) Completeness(ctx context.Context, since time.Time) ([]completeness.Summary, error) {
	summaries, err := d.DB.Completeness(ctx, since)
	isDamaged := make(map[int64]bool)
	for _, file := range d.damagedFiles() {
		// The path of a block ends in its name. Any other file, such as one of the head, has no days.
		name, err := block.ParseName(file[max(strings.LastIndex(file, block.MonthPrefix), 0):])
		if err != nil {
			continue
		}
		for _, midnight := range name.Days() {
			isDamaged[midnight.Unix()] = true
		}
	}
	for i, summary := range summaries {
		if isDamaged[summary.Day.Unix()] {
			summaries[i].ProvenUntil = summary.Day
			summaries[i].Limit = completeness.LimitDamaged
		}
	}
	return summaries, err
}

// damagedFiles returns the files that a query has skipped recently, and forgets the others.
func (d database) damagedFiles() []string {
	var files []string
	for file, skippedAt := range d.unreadable.Range {
		if d.now().Sub(skippedAt.(time.Time)) < damageLifetime {
			files = append(files, file.(string))
		} else {
			d.unreadable.CompareAndDelete(file, skippedAt)
		}
	}
	return files
}
