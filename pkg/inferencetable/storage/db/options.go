/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// Defaults of [Options].
const (
	DefaultFlushInterval = time.Hour
	DefaultJoinWindow    = time.Hour
	DefaultSegmentBytes  = head.DefaultSegmentBytes
)

// maxRetentionDays is the longest allowed retention. It keeps the cutoff within the range of a timestamp.
const maxRetentionDays = 100_000

// Options configures a [DB]. Only Dir is required.
type Options struct {
	// Dir holds the head and the state. Only one process at a time can open it for writing.
	Dir string
	// Bucket holds the blocks. It defaults to the directory Dir.
	Bucket objstore.Storage
	// Location identifies Bucket. [Open] fails if the rows that were flushed from Dir are elsewhere.
	Location objstore.Location
	// Syncer makes files durable. It defaults to fsync.Disk.
	Syncer fsync.Syncer
	// MeasureVolume returns the size of the file system of a directory. It defaults to statfs(2).
	MeasureVolume func(dir string) VolumeSpace
	// Budget provides the memory for the DB's caches, and for attaching scores. No other cache may use it. It may be nil.
	Budget *membudget.Budget

	// TeamBy is the metadata attribute whose values are teams, each of which gets its own blocks. If it is empty, each
	// namespace is a team.
	TeamBy string
	// FlushInterval is the longest time for which [DB.Run] leaves a row in the head.
	FlushInterval time.Duration
	// JoinWindow is the join timeout: how long a request or response waits for the other before it becomes a row alone.
	JoinWindow time.Duration
	// SegmentBytes is the uncompressed size of rows at which a segment is flushed before the interval is over.
	SegmentBytes int64
	// RetentionDays is how many UTC days before the current one are retained. Zero retains everything.
	RetentionDays int
	// BodyRetentionDays is how many retained days keep their bodies and score explanations. Zero means all.
	BodyRetentionDays int
	// Servers is the number of table servers that share the bucket through a catalog. Zero means one.
	Servers int
	// Shard is the index of this server, from 0 to Servers-1.
	Shard int
	// Trino runs the queries for [table.EngineTrino]. It may be nil. Otherwise Bucket must be an [objstore.Catalog].
	Trino Trino
	// TrinoMinBytes is the total size of a query's files at which [table.EngineAuto] chooses Trino.
	TrinoMinBytes int64

	// FinalizeRow may modify a row before it is written: after a join or a join timeout.
	FinalizeRow func(*table.Exchange)
	// OnCommit is called once for each new row after it is durable. Calls can be concurrent.
	OnCommit func(*table.Exchange)
	// OnErase is called whenever an erasure ends, also after a failure.
	OnErase func()
	// OnUnreadable is called with the name of each file that a query skips. Calls can be concurrent.
	OnUnreadable func(file string)

	// Now is the wall clock, which may jump. Intervals are measured with the monotonic clock of package time.
	Now    func() time.Time
	Logger *zap.Logger
	// Registerer receives the metrics. It may be nil.
	Registerer prometheus.Registerer
}

func (o *Options) validate() error {
	_, isCatalog := o.Bucket.(objstore.Catalog)
	switch {
	case o.Dir == "":
		return table.Invalidf("the directory of the table must be set")
	case o.FlushInterval < 0:
		return table.Invalidf("invalid flush interval %s: must be positive", o.FlushInterval)
	case o.JoinWindow < 0:
		return table.Invalidf("invalid join window %s: must be positive", o.JoinWindow)
	case o.SegmentBytes < 0:
		return table.Invalidf("invalid segment size %d: must be positive", o.SegmentBytes)
	case o.RetentionDays < 0 || o.RetentionDays > maxRetentionDays:
		return table.Invalidf("invalid retention of %d days: must be from 1 to %d, or 0 to retain everything",
			o.RetentionDays, maxRetentionDays)
	case o.BodyRetentionDays < 0 || o.BodyRetentionDays >= cmp.Or(o.RetentionDays, maxRetentionDays):
		return table.Invalidf("invalid body retention of %d days: must be positive, and shorter than the retention",
			o.BodyRetentionDays)
	case o.Servers < 0:
		return table.Invalidf("invalid number of table servers %d: must be positive", o.Servers)
	case o.Shard < 0 || o.Shard >= max(o.Servers, 1):
		return table.Invalidf("invalid shard %d: must be from 0 to %d", o.Shard, max(o.Servers, 1)-1)
	case o.Trino != nil && !isCatalog:
		return table.Invalidf("cannot use Trino without a catalog")
	default:
		return nil
	}
}

func (o *Options) applyDefaults() {
	o.FlushInterval = cmp.Or(o.FlushInterval, DefaultFlushInterval)
	o.JoinWindow = cmp.Or(o.JoinWindow, DefaultJoinWindow)
	o.SegmentBytes = cmp.Or(o.SegmentBytes, DefaultSegmentBytes)
	o.TrinoMinBytes = cmp.Or(o.TrinoMinBytes, DefaultTrinoMinBytes)
	o.Servers = cmp.Or(o.Servers, 1)
	if o.Syncer == nil {
		o.Syncer = fsync.Disk{}
	}
	if o.MeasureVolume == nil {
		o.MeasureVolume = measureVolume
	}
	if o.Bucket == nil {
		o.Bucket = objstore.NewDirectory(o.Dir, o.Syncer)
	}
	if o.OnCommit == nil {
		o.OnCommit = func(*table.Exchange) {}
	}
	if o.OnErase == nil {
		o.OnErase = func() {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Logger = cmp.Or(o.Logger, zap.NewNop())
}
