//go:build unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"
)

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkCommit flushes one block to a table and lists its day. The CPU time includes the catalog and S3.
func BenchmarkCommit(b *testing.B) {
	for _, count := range []int{1000, 28000} {
		b.Run(fmt.Sprintf("files=%d", count), func(b *testing.B) {
			w := newWarehouse(b)
			bucket := w.newBucket()
			create(b, bucket, 0, "first")
			w.addHistory(count, 930)
			// As with a flush every 90 seconds, the table has 40 snapshots, and each commit expires one.
			w.keepSnapshots(40)
			create(b, bucket, 1, "second")

			n, start := 2, cpuTime(b)
			for b.Loop() {
				create(b, bucket, n, "next")
				n++
			}
			b.ReportMetric((cpuTime(b)-start).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}
