/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// BenchmarkErase erases nothing from a day of 100 teams that is not compacted, in a bucket with 30 ms of latency, while
// one flush follows the other. Use -benchtime=1x, because later runs find some files in the cache.
func BenchmarkErase(b *testing.B) {
	const files, rowsPerFile = 1231, 8
	var rows rowset.Rows
	for i := range rowsPerFile {
		request := fmt.Sprintf("%x", randomBytes(500+i))
		rows = append(rows, &table.Exchange{Time: table.NewTimestamp(rowTime), UserID: fmt.Sprint(i), Request: request})
	}
	var content bytes.Buffer
	must(b, block.Write(b.Context(), &content, table.RequestFile, rows, rowset.AllRows(rows)))

	for by, filter := range map[string]table.Filter{
		"user": {Where: map[string][]string{"user_id": {"absent"}}},
		"text": {Text: "absent"},
	} {
		b.Run("by="+by, func(b *testing.B) {
			server := s3test.Start(b)
			server.EnableVersioning()
			bucket := openBucket(b, server.URL())
			for i := range files {
				name := fmt.Sprintf("%s%s/%d.parquet", block.MonthPrefix, rowTime.Format("2006-01"), i)
				must(b, bucket.Create(b.Context(), name, objstore.WriteBytes(content.Bytes())))
			}
			database := openTable(b, b.TempDir(), bucket)
			addRows(b, database, "first")
			server.OnRequest.Store(new(func() { time.Sleep(30 * time.Millisecond) }))

			flushes := 0
			for b.Loop() {
				erasing, stop := context.WithCancelCause(b.Context())
				go func() {
					_, err := database.Erase(erasing, erasure.Request{Filter: filter})
					stop(err)
				}()
				for ; erasing.Err() == nil; flushes++ {
					addRows(b, database, fmt.Sprint(flushes))
				}
				if err := context.Cause(erasing); !errors.Is(err, context.Canceled) {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(flushes)/float64(b.N), "flushes/op")
		})
	}
}
