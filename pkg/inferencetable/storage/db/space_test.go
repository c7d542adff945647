/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
)

func TestEventsLeaveRoomForAFlushAndARewrite(t *testing.T) {
	const capacity, margin = 20 << 20, 1 << 20
	for name, location := range map[string]objstore.Location{"volume": {}, "bucket": {Bucket: "s3://a"}} {
		t.Run(name, func(t *testing.T) {
			withSimulatedTime(t, func(t *testing.T) {
				space := VolumeSpace{Free: capacity, Capacity: capacity}
				dir := t.TempDir()
				db, err := Open(Options{
					Dir: dir, Bucket: faultyDirectory(dir), Location: location, Now: atNoon,
					MeasureVolume: func(string) VolumeSpace { return space },
				})
				check(t, err)
				defer db.Close()
				flushUsers(t, db, 1, 2)
				check(t, userExchange(3).appendTo(t.Context(), db))
				time.Sleep(largestFileMaxAge)

				needed := margin + 2*db.exchanges.head.Stats().DiskBytes
				if location == (objstore.Location{}) {
					needed += objstoretest.MustFind(t, db.options.Bucket, "month=").Size
				}
				space.Free = needed
				check(t, db.CheckSpace())
				space.Free--
				err = userExchange(4).appendTo(t.Context(), db)
				if err == nil || !strings.HasPrefix(err.Error(), "volume is full") {
					t.Fatalf("got the error %v, want a full volume", err)
				}
				if strings.Contains(err.Error(), "erase") != (name == "volume") || strings.Contains(err.Error(), "failing") {
					t.Errorf("got the wrong remedy: %v", err)
				}
				if got := eraseOddUser(t, db).Exchanges; got != 2 {
					t.Errorf("erased %d exchanges on a full volume, want 2", got)
				}

				space = VolumeSpace{} // Some FUSE file systems report no size.
				check(t, userExchange(4).appendTo(t.Context(), db))
			})
		})
	}
}

func TestOnlyAVolumeWithSpareRoomIsMeasuredLessOften(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		space := VolumeSpace{Capacity: 10 * spareBytes}
		dir := t.TempDir()
		db, err := Open(Options{
			Dir: dir, Bucket: faultyDirectory(dir), Now: atNoon, MeasureVolume: func(string) VolumeSpace { return space },
		})
		check(t, err)
		defer db.Close()

		for _, step := range []struct {
			name     string
			wait     time.Duration
			free     int64
			wantFull bool
		}{
			{"no spare room", 0, spareBytes, false},
			{"full at once", 0, 0, true},
			{"spare room", 0, space.Capacity, false},
			{"not measured yet", spareMaxAge - 1, 0, false},
			{"measured again", 1, 0, true},
		} {
			time.Sleep(step.wait)
			space.Free = step.free
			if err := db.CheckSpace(); (err != nil) != step.wantFull {
				t.Errorf("%s: got the error %v, want a full volume: %t", step.name, err, step.wantFull)
			}
		}
	})
}

func TestFullVolumeNamesTheFailingFlush(t *testing.T) {
	var space VolumeSpace
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db, err := Open(Options{
		Dir: dir, Bucket: bucket, Location: objstore.Location{Bucket: "s3://a"}, Now: atNoon,
		MeasureVolume: func(string) VolumeSpace { return space },
	})
	check(t, err)
	defer db.Close()
	check(t, userExchange(1).appendTo(t.Context(), db))
	space.Capacity = 20 << 20

	for _, outage := range []error{errors.New("denied"), nil} {
		bucket.Before(objstoretest.Fail(objstoretest.OpCreate, outage))
		if err := db.Flush(t.Context()); !errors.Is(err, outage) {
			t.Fatalf("got the error %v, want %v", err, outage)
		}
		if err := db.CheckSpace(); err == nil || strings.Contains(err.Error(), "are failing") != (outage != nil) {
			t.Errorf("after a flush with the error %v: got %v", outage, err)
		}
	}
}

func TestSlowListingOfTheVolumeIsAbandonedAndLogged(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		dir := t.TempDir()
		bucket := faultyDirectory(dir)
		core, logs := observer.New(zap.ErrorLevel)
		db, err := Open(Options{
			Dir: dir, Bucket: bucket, Now: atNoon, Logger: zap.New(core),
			MeasureVolume: func(string) VolumeSpace { return VolumeSpace{Free: 20 << 20, Capacity: 20 << 20} },
		})
		check(t, err)
		defer db.Close()
		flushUsers(t, db, 1, 2)

		for _, delay := range []time.Duration{time.Second, time.Minute} {
			bucket.Before(func(objstoretest.Op, string) error {
				time.Sleep(delay)
				return nil
			})
			time.Sleep(largestFileMaxAge)
			check(t, db.CheckSpace())
			bucket.Before(nil)

			isLogged := logs.FilterField(zap.Error(context.DeadlineExceeded)).Len() > 0
			if isLogged != (delay == time.Minute) {
				t.Errorf("after a delay of %s: got the log %v", delay, logs.All())
			}
		}
	})
}

func TestUnlistedVolumeKeepsRoomForTheLargestRewrite(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		var space VolumeSpace
		dir := t.TempDir()
		bucket := faultyDirectory(dir)
		db, err := Open(Options{
			Dir: dir, Bucket: bucket, Now: atNoon, MeasureVolume: func(string) VolumeSpace { return space },
		})
		check(t, err)
		defer db.Close()

		outage := errors.New("input/output error")
		for _, step := range []struct {
			name     string
			freeMiB  int64
			listErr  error
			wantFull bool
		}{
			{"never listed, with room for any file", 320, outage, false},
			{"never listed", 100, outage, true},
			{"listed", 100, nil, false},
			{"listed earlier", 100, outage, false},
		} {
			bucket.Before(objstoretest.Fail(objstoretest.OpList, step.listErr))
			space = VolumeSpace{Free: step.freeMiB << 20, Capacity: 1 << 30}
			time.Sleep(largestFileMaxAge)
			if err := db.CheckSpace(); (err != nil) != step.wantFull {
				t.Errorf("%s: got the error %v, want a full volume: %t", step.name, err, step.wantFull)
			}
		}
	})
}

func TestLargeBodiesGiveWayBeforeTheVolumeIsFull(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	var space VolumeSpace
	dir := t.TempDir()
	db, err := Open(Options{
		Dir: dir, Bucket: faultyDirectory(dir), Now: atNoon, MeasureVolume: func(string) VolumeSpace { return space },
	})
	check(t, err)
	defer db.Close()
	for _, test := range []struct {
		free, capacity, bodyBytes int64
		hasRoom                   bool
	}{
		{3 * gib, 10 * gib, mib, true},
		{3*gib - 1, 10 * gib, mib, false},
		{10 * gib, 1000 * gib, mib, true},
		{10*gib - 1, 1000 * gib, mib, false},
		// The flush of the body needs room too.
		{40 * mib, 100 * mib, 8 * mib, true},
		{40 * mib, 100 * mib, 9 * mib, false},
		{0, 0, mib, true},
	} {
		space = VolumeSpace{Free: test.free, Capacity: test.capacity}
		if got := db.HasRoomForLargeBody(test.bodyBytes); got != test.hasRoom {
			t.Errorf("%+v: got room %t", test, got)
		}
		check(t, db.CheckSpace())
	}
}

func TestLargeBodiesGiveWayOnlyOnADiskThatTheTableFills(t *testing.T) {
	const gib = 1 << 30
	for name, test := range map[string]struct {
		own, others, free int64
		hasRoom           bool
	}{
		"volume at 69 %":             {69, 0, 31, true},
		"volume at 71 %":             {71, 0, 29, false},
		"volume at 75 %":             {75, 0, 25, false},
		"laptop":                     {1, 900, 99, true},
		"shared disk that it fills":  {300, 600, 100, false},
		"shared disk with much room": {200, 700, 100, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			space := VolumeSpace{Free: test.free * gib, Capacity: (test.own + test.others + test.free) * gib}
			db, err := Open(Options{
				Dir: dir, Bucket: faultyDirectory(dir), Now: atNoon, MeasureVolume: func(string) VolumeSpace { return space },
			})
			check(t, err)
			defer db.Close()
			sparse := filepath.Join(dir, "old", "rows")
			check(t, os.Mkdir(filepath.Dir(sparse), 0o700))
			check(t, os.WriteFile(sparse, nil, 0o600))
			check(t, os.Truncate(sparse, test.own*gib))

			if got := db.HasRoomForLargeBody(1 << 20); got != test.hasRoom {
				t.Errorf("got room %t, want %t", got, test.hasRoom)
			}
		})
	}
}
