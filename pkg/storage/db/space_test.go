/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore/objstoretest"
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
					t.Errorf("got the error %v, want a full volume", err)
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
