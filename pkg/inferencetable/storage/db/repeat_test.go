/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestAnOutageIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		core, logs := observer.New(zap.ErrorLevel)
		repeat(ctx, zap.New(core), time.Second, "failed", func(context.Context) error { return table.ErrUnavailable })
		if logs.Len() != 3 {
			t.Errorf("got %d lines in 150 seconds, want 3", logs.Len())
		}
	})
}
