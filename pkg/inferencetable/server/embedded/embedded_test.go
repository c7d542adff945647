/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package embedded

import (
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
)

func TestOneOfSeveralServersChecksForDrift(t *testing.T) {
	tests := map[string]struct {
		storage               db.Options
		wantInterval, wantLag time.Duration
	}{
		"alone":  {storage: db.Options{Servers: 1}, wantInterval: time.Minute},
		"first":  {storage: db.Options{Servers: 2}, wantInterval: time.Minute, wantLag: time.Hour},
		"second": {storage: db.Options{Servers: 2, Shard: 1}, wantLag: time.Hour},
	}
	for name, test := range tests {
		options := Options{Options: server.Options{DriftInterval: time.Minute}, DB: test.storage}
		if got := options.serverOptions(); got.DriftInterval != test.wantInterval || got.DriftLag != test.wantLag {
			t.Errorf("%s: got the interval %v and the lag %v, want %v and %v",
				name, got.DriftInterval, got.DriftLag, test.wantInterval, test.wantLag)
		}
	}
}
