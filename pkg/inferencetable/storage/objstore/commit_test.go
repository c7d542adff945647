/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// stalledBucket completes each call of Create only when its context ends.
type stalledBucket struct {
	objstore.Bucket
	creates atomic.Int64
}

func (b *stalledBucket) Create(ctx context.Context, _ string, _ func(io.Writer) error) error {
	b.creates.Add(1)
	<-ctx.Done()
	return nil
}

type parallelBucket struct {
	objstore.Bucket
	objstore.Remote
}

func TestAddLimitsUploadsAndStopsWithItsContext(t *testing.T) {
	small := make([]byte, objstore.MaxSmallUploadBytes)
	large := make([]byte, objstore.MaxSmallUploadBytes+1)
	for _, tc := range []struct {
		name       string
		isParallel bool
		contents   [][]byte
		want       int64
	}{
		{name: "directory", contents: [][]byte{small, small}, want: 1},
		{name: "small", isParallel: true, contents: slices.Repeat([][]byte{small}, 17), want: 16},
		{name: "large", isParallel: true, contents: [][]byte{large, large, small}, want: 2},
		{name: "unknown size", isParallel: true, contents: [][]byte{nil, nil}, want: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			stalled := new(stalledBucket)
			var bucket objstore.Bucket = stalled
			if tc.isParallel {
				bucket = parallelBucket{Bucket: stalled}
			}
			var stored int64
			var uploads []objstore.Upload
			for _, content := range tc.contents {
				uploads = append(uploads, objstore.Upload{Content: content, OnStored: func() { stored++ }})
			}
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				synctest.Wait()
				cancel()
			}()
			err := objstore.Add(ctx, bucket, uploads)
			if got := stalled.creates.Load(); got != tc.want || stored != tc.want || !errors.Is(err, context.Canceled) {
				t.Errorf("%s: got %d begun and %d stored uploads, %v, want %d", tc.name, got, stored, err, tc.want)
			}
		})
	}
}
