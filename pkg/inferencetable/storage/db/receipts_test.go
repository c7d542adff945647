/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

// BenchmarkNewVolume reads a journal of 24 flushes with 2,000 exchanges each.
func BenchmarkNewVolume(b *testing.B) {
	const flushes, exchangesPerFlush = 24, 2000

	bucketDir := b.TempDir()
	bucket := objstore.NewDirectory(bucketDir, fsync.None{})
	first := openTable(b, Options{Bucket: bucket, Now: atNoon})
	for number := 1; number <= flushes*exchangesPerFlush; number++ {
		spec := numberedExchange(number)
		spec.time = noon.Add(time.Duration(number) * 7919 * time.Microsecond)
		check(b, spec.appendTo(b.Context(), first))
		if number%exchangesPerFlush == 0 {
			check(b, first.Flush(b.Context()))
		}
	}

	for b.Loop() {
		next := openTable(b, Options{Bucket: bucket, Now: atNoon})
		summaries, err := next.Completeness(b.Context(), time.Time{})
		if len(summaries) != 1 || summaries[0].Missing > 0 || summaries[0].Limit == completeness.LimitGap || err != nil {
			b.Fatalf("got %v, %v, want one day without a gap", summaries, err)
		}
	}

	var size int
	for _, content := range readTree(b, filepath.Join(bucketDir, objstore.JournalName)) {
		size += len(content)
	}
	const exchanges = flushes * exchangesPerFlush
	b.ReportMetric(float64(size)/exchanges, "journal-B/exchange")
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/exchanges, "ns/exchange")
}
