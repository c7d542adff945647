/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
)

// fileGroup is count files of one size. Files are numbered from 1 in the order of their groups, oldest first.
type fileGroup struct {
	count     int
	namespace string
	segments  int
	size      block.Size
	// isDaily gives each file its own day.
	isDaily bool
}

func newCandidates(t *testing.T, groups []fileGroup) (candidates []candidate, numbers map[file]int) {
	numbers = make(map[file]int)
	for _, group := range groups {
		for range group.count {
			var merged string
			if group.segments > 1 {
				merged = fmt.Sprintf("m%04d.", group.segments)
			}
			number := len(candidates) + 1
			day := 21
			if group.isDaily {
				day = number
			}
			name, err := block.ParseName(fmt.Sprintf(
				"month=2026-12/%smodels.%s%02dT120000-%02[3]dT120000.00000000-0000-7000-8000-%012d.parquet",
				group.namespace, merged, day, number))
			check(t, err)
			candidates = append(candidates, candidate{file: file{name: name}, size: group.size})
			numbers[file{name: name}] = number
		}
	}
	return candidates, numbers
}

// describeRuns abbreviates consecutive numbers, as in "1-3 5".
func describeRuns(numbers []int) string {
	var runs []string
	for len(numbers) > 0 {
		length := 1
		for length < len(numbers) && numbers[length] == numbers[0]+length {
			length++
		}
		run := fmt.Sprint(numbers[0])
		if length > 1 {
			run += fmt.Sprint("-", numbers[length-1])
		}
		runs = append(runs, run)
		numbers = numbers[length:]
	}
	return strings.Join(runs, " ")
}

func TestPlanMerges(t *testing.T) {
	mebibytes := func(n int64) block.Size { return block.Size{Bytes: n << 20} }
	for name, test := range map[string]struct {
		files     []fileGroup
		isSettled bool
		want      []string
	}{
		"a tier that is not full": {files: []fileGroup{{count: 15}}},
		"a full tier":             {files: []fileGroup{{count: 16}}, want: []string{"1-16"}},
		"tiers do not add up":     {files: []fileGroup{{count: 15, segments: 16}, {count: 15}}},
		"a higher tier stays":     {files: []fileGroup{{count: 2, segments: 16}, {count: 16}}, want: []string{"3-18"}},
		"teams do not add up":     {files: []fileGroup{{count: 15}, {count: 15, namespace: "other-"}}},
		"a file that is over half full stays": {
			files: []fileGroup{{count: 1, size: mebibytes(129)}, {count: 16}},
			want:  []string{"2-17"},
		},
		"settled: one file": {files: []fileGroup{{count: 1}}, isSettled: true},
		"settled: all tiers of each team": {
			files:     []fileGroup{{count: 1, segments: 16}, {count: 2, namespace: "other-"}, {count: 1}},
			isSettled: true,
			want:      []string{"1 4", "2-3"},
		},
		"settled: 256 MiB": {
			files:     []fileGroup{{count: 5, size: mebibytes(128)}},
			isSettled: true,
			want:      []string{"1-2", "3-4"},
		},
		"settled: a small file fills a gap": {
			files:     []fileGroup{{count: 2, size: mebibytes(200)}, {count: 1, size: mebibytes(50)}},
			isSettled: true,
			want:      []string{"1 3"},
		},
		"settled: a file above the limit stays": {
			files:     []fileGroup{{count: 1, size: mebibytes(300)}, {count: 2}},
			isSettled: true,
			want:      []string{"2-3"},
		},
		"a month: 32 MiB": {
			files:     []fileGroup{{count: 31, size: mebibytes(2), isDaily: true}},
			isSettled: true,
			want:      []string{"1-16", "17-31"},
		},
		"a month: large days stay": {files: []fileGroup{{count: 3, size: mebibytes(17), isDaily: true}}, isSettled: true},
		"settled: files":           {files: []fileGroup{{count: 66}}, isSettled: true, want: []string{"1-64", "65-66"}},
		"settled: segments": {
			files:     []fileGroup{{count: 3, segments: block.MaxFlushes / 2}},
			isSettled: true,
			want:      []string{"1-2"},
		},
		"settled: rows": {
			files:     []fileGroup{{count: 3, size: block.Size{Rows: 250_000}}},
			isSettled: true,
			want:      []string{"1-2"},
		},
		"settled: uncompressed bytes": {
			files:     []fileGroup{{count: 3, size: block.Size{RawBytes: 2 << 30}}},
			isSettled: true,
			want:      []string{"1-2"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			candidates, numbers := newCandidates(t, test.files)
			slices.Reverse(candidates)

			var got []string
			for _, inputs := range planMerges(candidates, test.isSettled) {
				var inputNumbers []int
				for _, input := range inputs {
					inputNumbers = append(inputNumbers, numbers[input])
				}
				got = append(got, describeRuns(inputNumbers))
			}
			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("merges (-want +got):\n%s", diff)
			}
		})
	}
}
