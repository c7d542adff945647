/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/audit"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func alterFirst(rows table.Rows) table.Rows {
	rows[0].Output = "granted"
	return rows
}

func duplicateFirst(rows table.Rows) table.Rows {
	return append(rows, rows[0])
}

func addWithSalt(salt string) func(table.Rows) table.Rows {
	return func(rows table.Rows) table.Rows {
		added := *rows[0]
		added.Salt = salt
		return append(rows, &added)
	}
}

func TestVerify(t *testing.T) {
	const untouched = "9 intact, 0 erased, 0 altered, 0 missing, 0 added"
	thenErase := func(change func(table.Rows) table.Rows) func(*fixture) {
		return func(f *fixture) {
			f.edit(change)
			check(f.t, f.erase("ada"))
		}
	}
	tests := map[string]struct {
		change    func(*fixture)
		want      string
		wantTexts []string
		// wantRewritten is a part of the name of the only rewritten file. It is not checked beside discrepancies.
		wantRewritten string
	}{
		"nothing": {change: func(*fixture) {}, want: untouched},
		"reordered rows": {
			change:        func(f *fixture) { f.edit(func(rows table.Rows) table.Rows { slices.Reverse(rows); return rows }) },
			want:          untouched,
			wantRewritten: "day=2026-12-22/team-a.",
		},
		"erasures before and after a compaction": {
			change: func(f *fixture) {
				check(f.t, f.erase("ada"))
				f.compact()
				check(f.t, f.erase("bob"))
			},
			want: "3 intact, 6 erased, 0 altered, 0 missing, 0 added",
		},
		"compaction by another engine": {change: (*fixture).compact, want: untouched, wantRewritten: compactedName},
		"erasures before and after a merge": {
			change: func(f *fixture) {
				check(f.t, f.erase("ada"))
				f.merge()
				check(f.t, f.erase("bob"))
			},
			want: "6 intact, 6 erased, 0 altered, 0 missing, 0 added",
		},
		"interrupted merge": {
			change: func(f *fixture) { defer f.keep()(); f.merge() },
			want:   "12 intact, 0 erased, 0 altered, 0 missing, 0 added",
		},
		"altered, then merged": {
			change:    func(f *fixture) { f.edit(alterFirst); f.merge() },
			want:      "11 intact, 0 erased, 1 altered, 0 missing, 0 added",
			wantTexts: []string{".parquet: 1 altered"},
		},
		"dropped and added, then merged": {
			change: func(f *fixture) {
				f.edit(func(rows table.Rows) table.Rows { return addWithSalt("new")(rows)[1:] })
				f.merge()
			},
			want:      "11 intact, 0 erased, 0 altered, 1 missing, 1 added",
			wantTexts: []string{"1 missing", "1 added"},
		},
		"altered, then rewritten by the erasure of another row": {
			change:    func(f *fixture) { f.edit(alterFirst); check(f.t, f.erase("bob")) },
			want:      "5 intact, 3 erased, 1 altered, 0 missing, 0 added",
			wantTexts: []string{".parquet: 1 altered"},
		},
		"added row in a superseded file": {
			change: func(f *fixture) {
				name, rows := f.file(1), f.read(f.file(1))
				f.merge()
				f.write(name, addWithSalt("new")(rows))
			},
			want:      "12 intact, 0 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"1 added without a seal"},
		},
		"erased row in a superseded file": {
			change:    func(f *fixture) { defer f.keep()(); f.merge(); check(f.t, f.erase("ada")) },
			want:      "9 intact, 2 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"again after an erasure"},
		},
		"row only in a superseded file": {
			change: func(f *fixture) {
				defer f.keep()()
				f.merge()
				f.dropFirstRowOfMerged()
			},
			want:      "11 intact, 0 erased, 0 altered, 1 missing, 0 added",
			wantTexts: []string{"1 missing"},
		},
		"merged file renamed to another time": {
			change: func(f *fixture) {
				f.merge()
				name := f.file(1)
				check(f.t, os.Rename(f.path(name), f.path(strings.Replace(name, "120000", "130000", 2))))
			},
			want:      "12 intact, 0 erased, 0 altered, 0 missing, 0 added",
			wantTexts: []string{"name does not match"},
		},
		"altered row": {
			change:    func(f *fixture) { f.edit(alterFirst) },
			want:      "8 intact, 0 erased, 1 altered, 0 missing, 0 added",
			wantTexts: []string{".parquet: 1 altered"},
		},
		"altered row in a compacted file": {
			change:    func(f *fixture) { f.edit(alterFirst); f.compact() },
			want:      "8 intact, 0 erased, 1 altered, 0 missing, 0 added",
			wantTexts: []string{compactedName + ": 1 altered"},
		},
		"altered copy before the original": {
			change:    func(f *fixture) { f.write("day=2026-12-22/a.parquet", alterFirst(f.read(f.file(1)))[:1]) },
			want:      "9 intact, 0 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"/a.parquet: 1 added"},
		},
		"dropped row": {
			change:    func(f *fixture) { f.edit(func(rows table.Rows) table.Rows { return rows[1:] }) },
			want:      "8 intact, 0 erased, 0 altered, 1 missing, 0 added",
			wantTexts: []string{"day=2026-12-22/: 1 missing"},
		},
		"dropped last file": {
			change:    func(f *fixture) { f.remove(f.file(2)) },
			want:      "6 intact, 0 erased, 0 altered, 3 missing, 0 added",
			wantTexts: []string{"day=2026-12-23/: 3 missing"},
		},
		"duplicated row": {
			change:    func(f *fixture) { f.edit(duplicateFirst) },
			want:      "9 intact, 0 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"as a copy"},
		},
		"added rows": {
			change:    func(f *fixture) { f.edit(addWithSalt("")); f.edit(addWithSalt("new")) },
			want:      "9 intact, 0 erased, 0 altered, 0 missing, 2 added",
			wantTexts: []string{"2 added without a seal"},
		},
		"added day": {
			change: func(f *fixture) {
				f.write("day=1999-01-01/a.parquet", table.Rows{{Time: 915148800e6, Salt: "new"}})
			},
			want:      "9 intact, 0 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"day=1999"},
		},
		"erased row is back": {
			change: func(f *fixture) {
				rows := f.read(f.file(1))
				check(f.t, f.erase("ada"))
				f.write(f.file(1), rows)
			},
			want:      "6 intact, 2 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"again after an erasure"},
		},
		"altered, then erased": {
			change:    thenErase(alterFirst),
			want:      "6 intact, 2 erased, 1 altered, 0 missing, 0 added",
			wantTexts: []string{"removed since"},
		},
		"duplicated, then erased": {
			change:    thenErase(duplicateFirst),
			want:      "6 intact, 3 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"removed since"},
		},
		"added, then erased": {
			change:    thenErase(addWithSalt("new")),
			want:      "6 intact, 3 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"removed since"},
		},
		"added without a salt, then erased": {
			change:    thenErase(addWithSalt("")),
			want:      "6 intact, 3 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"removed since"},
		},
		"unreadable file": {
			change:    func(f *fixture) { f.writeBytes(f.file(1), []byte("not Parquet")) },
			want:      "6 intact, 0 erased, 0 altered, 3 missing, 0 added",
			wantTexts: []string{"3 missing", "cannot be read"},
		},
		"file renamed to another namespace": {
			change: func(f *fixture) {
				check(f.t, os.Rename(f.path(f.file(1)), f.path(strings.Replace(f.file(1), "team-a", "team-b", 1))))
			},
			want:      untouched,
			wantTexts: []string{"name does not match"},
		},
		"file renamed to another segment": {
			change: func(f *fixture) {
				name := f.file(1)
				check(f.t, os.Rename(f.path(name), f.path(name[:len(name)-16]+"00000000.parquet")))
			},
			want:      untouched,
			wantTexts: []string{"was renamed"},
		},
		"dropped seal with its file": {
			change:    func(f *fixture) { f.remove(f.seal(1)); f.remove(f.file(1)) },
			want:      "6 intact, 0 erased, 0 altered, 0 missing, 0 added",
			wantTexts: []string{"2.seal: the seal is missing"},
		},
		"dropped beginning": {
			change:    func(f *fixture) { f.remove(f.seal(0)); f.remove(f.file(0)) },
			want:      "6 intact, 0 erased, 0 altered, 0 missing, 0 added",
			wantTexts: []string{"1.seal: the seal is missing"},
		},
		"entries altered": {
			change: func(f *fixture) {
				content, err := os.ReadFile(f.path(f.seal(1)))
				check(f.t, err)
				content[len(content)-2] ^= 1
				f.writeBytes(f.seal(1), content)
				f.remove(f.file(1))
			},
			want:      "6 intact, 0 erased, 0 altered, 0 missing, 0 added",
			wantTexts: []string{"2.seal: the seal is altered"},
		},
		"everything deleted": {
			change:    func(f *fixture) { f.remove("") },
			want:      "0 intact, 0 erased, 0 altered, 0 missing, 0 added",
			wantTexts: []string{"this key has no seals"},
		},
		"chain of an unknown key": {
			change: func(f *fixture) {
				other := newFixture(f.t)
				check(f.t, other.flush("mallory"))
				other.remove(objstore.OwnerName)
				check(f.t, os.CopyFS(f.dir, os.DirFS(other.dir)))
			},
			want:      "9 intact, 0 erased, 0 altered, 0 missing, 1 added",
			wantTexts: []string{"1 added", "none of the given keys"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			f := newThreeDays(t)
			tc.change(f)
			// The smaller buffers move some or all hashes to a temporary file.
			for _, bufferBytes := range []int{0, 200, 1} {
				options := f.options()
				options.BufferBytes = bufferBytes
				options.TempDir = t.TempDir()
				got := verify(t, options)
				assertResult(t, got, tc.want, tc.wantTexts...)
				if len(tc.wantTexts) == 0 {
					assertRewritten(t, got, tc.wantRewritten)
				}
			}
		})
	}
}

func TestTruncatedEnd(t *testing.T) {
	f := newThreeDays(t)
	options := f.options()
	options.ExpectedSeals = []seal.Hash{f.LastSeal().Hash}
	assertResult(t, verify(t, options), "9 intact, 0 erased, 0 altered, 0 missing, 0 added")

	f.remove(f.seal(2))
	f.remove(f.file(2))
	assertResult(t, verify(t, options), "6 intact, 0 erased, 0 altered, 0 missing, 0 added", "the expected seal")
}

func TestRetention(t *testing.T) {
	f := newThreeDays(t, func(options *db.Options) { options.RetentionDays = 1 })
	expired := f.read(f.file(0))
	check(t, f.erase("ada"))
	check(t, f.Tick(t.Context(), 0))
	if strings.HasSuffix(f.seal(0), "01.seal") {
		t.Fatal("the first seal has not expired")
	}
	result := verify(t, f.options())
	assertResult(t, result, "4 intact, 3 erased, 0 altered, 0 missing, 0 added, 2 expired")
	if got := result.Chains[0].RetainedFrom; got != "2026-12-22" {
		t.Errorf("got the first retained day %q, want 2026-12-22", got)
	}

	f.write("day=2026-12-21/a.parquet", expired[1:])
	assertResult(t, verify(t, f.options()), "4 intact, 3 erased, 0 altered, 0 missing, 2 added", "added again")
}

func TestCheckpointExcusesOnlyEarlierRows(t *testing.T) {
	retainOneDay := func(options *db.Options) { options.RetentionDays = 1 }
	f := newThreeDays(t, retainOneDay)
	other := newFixture(t)
	check(t, other.flush("ada"))
	other.remove(other.file(0))
	check(t, f.Tick(t.Context(), 0))
	options := f.options()
	options.Buckets = append(options.Buckets, other.bucket)
	options.Keys = append(options.Keys, other.PublicKey())
	assertResult(t, verify(t, options), "6 intact, 0 erased, 0 altered, 0 missing, 0 added, 4 expired")

	// Each server gets a late row of the expired day.
	for _, server := range []*fixture{f, other} {
		server.now = firstDay.AddDate(0, 0, 2).Add(time.Hour)
		check(t, server.flushAt(firstDay, "dan"))
		server.remove(server.file(0))
	}
	assertResult(t, verify(t, options), "6 intact, 0 erased, 0 altered, 2 missing, 0 added, 4 expired", "2 missing")
}

func TestCheckpointFromTheFuture(t *testing.T) {
	const week = 7 * 24 * time.Hour
	f := newThreeDays(t, func(options *db.Options) { options.RetentionDays = 1 })
	check(t, f.Tick(t.Context(), 0))
	today := f.now
	f.now = today.AddDate(1, 0, 0)
	check(t, f.Tick(t.Context(), week))

	// Only the verifier's clock knows better so far.
	options := f.options()
	options.Now = func() time.Time { return today }
	assertResult(t, verify(t, options), "0 intact, 0 erased, 0 altered, 0 missing, 0 added, 6 expired",
		"a clock was wrong")

	options.Now = func() time.Time { return today.AddDate(2, 0, 0) }
	f.now = today
	check(t, f.flush("dan"))
	f.remove(f.file(0))
	assertResult(t, verify(t, options), "0 intact, 0 erased, 0 altered, 1 missing, 0 added, 6 expired",
		"1 missing", "a clock was wrong")

	// Retention follows the corrected clock at once, and the finding expires like any other.
	f.now = today.AddDate(0, 0, 2)
	check(t, f.Tick(t.Context(), week+48*time.Hour))
	assertResult(t, verify(t, options), "0 intact, 0 erased, 0 altered, 0 missing, 0 added")
}

func TestClockThatWasBehindIsNoDiscrepancy(t *testing.T) {
	f := newThreeDays(t, func(options *db.Options) { options.RetentionDays = 1 })
	today := f.now
	for hour, now := range []time.Time{today, today.AddDate(0, -1, 0), today.Add(2 * time.Hour)} {
		f.now = now
		check(t, f.Tick(t.Context(), time.Duration(hour)*time.Hour))
	}
	assertResult(t, verify(t, f.options()), "6 intact, 0 erased, 0 altered, 0 missing, 0 added, 3 expired")
}

func TestServersThatShareFiles(t *testing.T) {
	first := newThreeDays(t)
	second := newFixture(t)
	check(t, second.flush("ada", "bob"))
	// As in a catalog, each server has its own seals, and erases the rows of all.
	check(t, os.CopyFS(first.path("day=2026-12-21"), os.DirFS(second.path("day=2026-12-21"))))
	second.remove("day=2026-12-21")
	check(t, first.erase("ada"))

	options := first.options()
	options.Buckets = append(options.Buckets, second.bucket)
	options.Keys = append(options.Keys, second.PublicKey())
	assertResult(t, verify(t, options), "7 intact, 4 erased, 0 altered, 0 missing, 0 added")

	options = first.options()
	options.IsShared = true
	first.remove(first.file(3))
	result := verify(t, options)
	assertResult(t, result, "4 intact, 3 erased, 0 altered, 0 missing, 0 added, 3 unchecked")
	if result.Verdict != table.VerdictPartial {
		t.Errorf("got the verdict %s, want partial", result.Verdict)
	}
	first.write(first.file(2), alterFirst(first.read(first.file(2))))
	assertResult(t, verify(t, options), "3 intact, 3 erased, 1 altered, 0 missing, 0 added, 3 unchecked", "1 altered")
}

// TestChangeDuringVerification makes an honest change before the first call of the bucket, then the second, and so on.
func TestChangeDuringVerification(t *testing.T) {
	erase := func(f *fixture) { check(f.t, f.erase("ada")) }
	merge := func(f *fixture) { check(f.t, f.Compact(f.t.Context())) }
	changes := map[string]func(*fixture){
		"flush":      func(f *fixture) { check(f.t, f.flush("dan")) },
		"erasure":    erase,
		"merge":      merge,
		"all three":  func(f *fixture) { erase(f); check(f.t, f.flush("dan")); merge(f); check(f.t, f.erase("bob")) },
		"compaction": (*fixture).compact,
		"retention": func(f *fixture) {
			f.now = f.now.AddDate(0, 0, 1)
			check(f.t, f.Tick(f.t.Context(), 48*time.Hour))
			if strings.HasSuffix(f.seal(0), "01.seal") {
				f.t.Fatal("the first seal has not expired")
			}
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			for step, isReached := 1, true; isReached; step++ {
				f := newFixture(t, func(options *db.Options) { options.RetentionDays = 1 })
				check(t, f.Tick(t.Context(), 0))
				check(t, f.flush("ada", "bob"))
				check(t, f.flush("eve"))
				f.now = f.now.AddDate(0, 0, 1)
				numCalls := 0
				bucket := objstoretest.NewFaultyBucket(f.bucket)
				bucket.Before(func(objstoretest.Op, string) error {
					if numCalls++; numCalls == step {
						change(f)
					}
					return nil
				})

				options := f.options()
				options.Buckets = []objstore.Bucket{bucket}
				result := verify(t, options)
				if len(result.Discrepancies) > 0 || len(result.Rewritten) > 0 && name != "compaction" {
					t.Errorf("before call %d: got %q, and rewritten files %q", step, result.Discrepancies, result.Rewritten)
				}
				isReached = numCalls >= step
			}
		})
	}
}

// TestVerifyAtEachStep verifies what a crash would leave before each change of the bucket.
func TestVerifyAtEachStep(t *testing.T) {
	var bucket *objstoretest.FaultyBucket
	f := newThreeDays(t, func(options *db.Options) {
		bucket = objstoretest.NewFaultyBucket(options.Bucket)
		options.Bucket = bucket
	})
	numSteps := 0
	bucket.Before(func(op objstoretest.Op, name string) error {
		if op != objstoretest.OpCreate && op != objstoretest.OpReplace && op != objstoretest.OpDelete {
			return nil
		}
		numSteps++
		options := f.options()
		options.IsUnfinished = f.IsUnfinished
		if got := verify(t, options); got.Verdict != table.VerdictIntact {
			t.Errorf("before %v of %s: got %q, and rewritten files %q", op, name, got.Discrepancies, got.Rewritten)
		}
		return nil
	})
	f.merge()
	check(t, f.erase("ada"))
	bucket.Before(nil)
	if numSteps < 20 {
		t.Errorf("got %d steps, want at least 20", numSteps)
	}
}

// TestOperationInProgress holds an operation between its seal and its files, until the verification waits for it.
func TestOperationInProgress(t *testing.T) {
	tests := map[string]struct {
		operation func(*fixture) error
		want      string
	}{
		"flush":   {func(f *fixture) error { return f.flush("dan") }, "10 intact, 0 erased, 0 altered, 0 missing, 0 added"},
		"erasure": {func(f *fixture) error { return f.erase("ada") }, "6 intact, 3 erased, 0 altered, 0 missing, 0 added"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var bucket *objstoretest.FaultyBucket
			f := newThreeDays(t, func(options *db.Options) {
				bucket = objstoretest.NewFaultyBucket(options.Bucket)
				options.Bucket = bucket
			})
			held, released := make(chan struct{}), make(chan struct{})
			hold := sync.OnceFunc(func() { close(held); <-released })
			bucket.Before(func(op objstoretest.Op, name string) error {
				if strings.HasPrefix(name, block.DayPrefix) && (op == objstoretest.OpCreate || op == objstoretest.OpReplace) {
					hold()
				}
				return nil
			})
			done := make(chan error, 1)
			go func() { done <- tc.operation(f) }()
			finish := sync.OnceFunc(func() { close(released); check(t, <-done) })
			defer finish()
			<-held

			options := f.options()
			if result := verify(t, options); result.Verdict != table.VerdictFailed {
				t.Errorf("without waiting: got the verdict %s, want failed", result.Verdict)
			}
			options.IsUnfinished = f.IsUnfinished
			assertResult(t, verify(t, options), "9 intact, 0 erased, 0 altered, 0 missing, 0 added")

			options = f.options()
			options.Wait = time.Hour
			options.Now = func() time.Time { return f.now }
			options.OnProgress = func(progress audit.Progress) {
				if progress.IsWaiting {
					finish()
				}
			}
			assertResult(t, verify(t, options), tc.want)
		})
	}
}

func TestUnavailableBucketIsNoVerdict(t *testing.T) {
	f := newFixture(t)
	check(t, f.flush("ada"))
	for step, isReached := 1, true; isReached; step++ {
		numCalls := 0
		bucket := objstoretest.NewFaultyBucket(f.bucket)
		bucket.Before(func(objstoretest.Op, string) error {
			if numCalls++; numCalls == step {
				return table.ErrUnavailable
			}
			return nil
		})
		options := f.options()
		options.Buckets = []objstore.Bucket{bucket}
		_, err := audit.New(options).Verify(t.Context())
		isReached = numCalls >= step
		if errors.Is(err, table.ErrUnavailable) != isReached || bucket.OpenReaders() > 0 {
			t.Errorf("call %d of %d fails: got error %v, and %d open readers", step, numCalls, err, bucket.OpenReaders())
		}
	}
}
