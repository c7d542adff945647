/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

const (
	// A twentieth of the volume, up to maxMarginBytes, stays free for small files and for the events in flight.
	marginDivisor  = 20
	maxMarginBytes = 256 << 20
	// flushGrowth is how many times its size a segment can need while it is flushed: for its blocks and their search
	// index, and for the copies of its pending events.
	flushGrowth = 2
	// Large bodies give way while more than maxUsedPercent of the volume is used, or when they would leave less than
	// 1/roomDivisor of it for other events. That can come first, because a flush needs room too.
	maxUsedPercent = 70
	roomDivisor    = 10
	// While ampleBytes, the size of the default volume, are free, the files of other programs do not count as used. The
	// table may share a laptop's or a node's disk that is mostly full, and that it is far from filling.
	ampleBytes = 10 << 30
	// dirSizeMaxAge is how long the size of the table's directory is remembered. It is too short to fill ampleBytes.
	dirSizeMaxAge = 10 * time.Second
	// While spareBytes are free in addition to the reserve, the volume is measured only once in spareMaxAge, and not for
	// each event. That time is too short to fill spareBytes.
	spareBytes  = 1 << 30
	spareMaxAge = 10 * time.Millisecond
	// largestFileMaxAge is how long the size of the largest file is remembered.
	largestFileMaxAge = time.Second
	// volumeListTimeout bounds the listing of the volume, for which events wait.
	volumeListTimeout = 5 * time.Second
)

// VolumeSpace is the size of a file system, in bytes. It is zero if the size is unknown.
type VolumeSpace struct {
	Free, Capacity int64
}

// spaceGuard keeps the room that deleting data needs: an erasure or retention first flushes the head, and then writes
// a new version of one file at a time. It is safe for concurrent use.
type spaceGuard struct {
	options *Options
	// takeSample returns the state of the heads of all tables.
	takeSample func() sample

	mu sync.Mutex
	// largestFile is the worst case until a listing succeeds.
	largestFile int64
	listedAt    time.Time
	// dirBytes is the size of all files in the table's directory.
	dirBytes      int64
	dirMeasuredAt time.Time

	// spareAt is when check last found spareBytes free in addition to the reserve. It does not need mu.
	spareAt atomic.Pointer[time.Time]
}

// reservedBytes returns the free space that the flush of a head, and then the rewrite of a file, need.
func (g *spaceGuard) reservedBytes(space VolumeSpace, headBytes, fileBytes int64) int64 {
	margin := min(space.Capacity/marginDivisor, maxMarginBytes)
	return margin + flushGrowth*min(headBytes, g.options.SegmentBytes) + fileBytes
}

// hasRoomForLargeBody reports whether the volume can take a body without coming close to refusing other events.
func (g *spaceGuard) hasRoomForLargeBody(bodyBytes int64) bool {
	space := g.options.MeasureVolume(g.options.Dir)
	isMostlyUsed := func(usedBytes int64) bool {
		return float64(usedBytes)*(100-maxUsedPercent) > float64(space.Free)*maxUsedPercent // NFS can report exabytes.
	}
	used := space.Capacity - space.Free
	switch {
	case space.Capacity == 0:
		return true
	case space.Free >= ampleBytes:
		return !isMostlyUsed(used) || !isMostlyUsed(g.measureDir(used))
	case isMostlyUsed(used):
		return false
	default:
		reserved := g.reservedBytes(space, g.takeSample().headBytes+bodyBytes, g.measureLargestFile())
		return space.Free-bodyBytes-reserved >= space.Capacity/roomDivisor
	}
}

// check returns an error if the volume has no room for events.
func (g *spaceGuard) check() error {
	if at := g.spareAt.Load(); at != nil && time.Since(*at) < spareMaxAge {
		return nil
	}
	space := g.options.MeasureVolume(g.options.Dir)
	worstCase := g.reservedBytes(space, g.options.SegmentBytes, maxMerge.bytes)
	if space.Free >= worstCase+spareBytes {
		g.spareAt.Store(new(time.Now()))
	}
	// Most volumes have room for the worst case, and need no listing.
	if space.Capacity == 0 || space.Free >= worstCase {
		return nil
	}
	heads := g.takeSample()
	needed := g.reservedBytes(space, heads.headBytes, g.measureLargestFile())
	if space.Free >= needed {
		return nil
	}
	remedy := "Expand the volume"
	switch {
	case g.options.Location == objstore.Location{}: // Otherwise the old days are not on the volume.
		remedy += ", shorten --retention, or delete old days with sidenote erase --until"
	case heads.isFlushFailing:
		// Every team sees this message, and the error of a flush can name another team.
		remedy = "Flushes to the bucket or catalog are failing, and the log says why. Fix that, or expand the volume"
	}
	return fmt.Errorf("volume is full: it has %s free, and keeps %s for flushes and deletions. %s",
		format.Bytes(space.Free), format.Bytes(needed), remedy)
}

// measureDir returns the size of the files in the table's directory, or fallback if they take too long to list.
func (g *spaceGuard) measureDir(fallback int64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.dirMeasuredAt) < dirSizeMaxAge {
		return g.dirBytes
	}

	deadline := time.Now().Add(volumeListTimeout)
	g.dirBytes = 0
	_ = fs.WalkDir(os.DirFS(g.options.Dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		if time.Now().After(deadline) {
			g.dirBytes = fallback
			return fs.SkipAll
		}
		// Files come and go during the walk, and lost+found is not readable.
		if err == nil && entry.Type().IsRegular() {
			if info, err := entry.Info(); err == nil {
				g.dirBytes += info.Size()
			}
		}
		return nil
	})
	g.dirMeasuredAt = time.Now()
	return g.dirBytes
}

// measureLargestFile returns the size of the largest block on the volume. If a listing fails, the last size stays.
func (g *spaceGuard) measureLargestFile() int64 {
	if g.options.Location != (objstore.Location{}) {
		return 0 // A rewrite goes straight to the bucket.
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.listedAt) < largestFileMaxAge {
		return g.largestFile
	}
	defer func() { g.listedAt = time.Now() }()

	ctx, cancel := context.WithTimeout(context.Background(), volumeListTimeout)
	defer cancel()
	var largest int64
	for _, bucket := range []objstore.Bucket{g.options.Bucket, g.options.Bucket.Scores()} {
		objects, err := bucket.List(ctx, "")
		if err != nil {
			g.options.Logger.Error(
				"failed to list the volume, so the space for deletions is estimated: fix the cause, or expand the volume",
				zap.Error(err))
			return g.largestFile
		}
		for _, object := range objects {
			largest = max(largest, object.Size)
		}
	}
	g.largestFile = largest
	return largest
}
