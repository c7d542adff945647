/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"encoding/json"
	"math/bits"
	"slices"
)

// bucketBits is the number of leading binary digits that the values of a bucket have in common.
const bucketBits = 6

// Histogram counts integers in fixed logarithmic buckets, and lists those that are not empty in ascending order. Each
// value from 0 to 63 has a bucket of its own. From there on, each range from one power of two to the next has 32 buckets
// of equal width. So they begin at 64, 66, …, 126, 128, 132, and so on.
type Histogram []Bucket

// Bucket is a part of a [Histogram].
type Bucket struct {
	// Min is the least value that belongs to the bucket.
	Min   int64 `json:"min"`
	Count int64 `json:"count"`
}

// MarshalJSON writes an empty histogram as [], and not as null.
func (h Histogram) MarshalJSON() ([]byte, error) {
	return json.Marshal(append([]Bucket{}, h...))
}

// bucketWidth returns the width of the bucket of a value that is not negative.
func bucketWidth(value int64) int64 {
	return 1 << max(bits.Len64(uint64(value))-bucketBits, 0)
}

// Quantile estimates the least value that a share q of all values do not exceed. The result is the middle of that
// value's bucket, rounded down, and so within 1.6 % of it. It is 0 for an empty histogram.
func (h Histogram) Quantile(q float64) int64 {
	var total, seen float64
	for _, bucket := range h {
		total += float64(bucket.Count)
	}
	for _, bucket := range h {
		seen += float64(bucket.Count)
		if seen/total >= q {
			return bucket.Min + (bucketWidth(bucket.Min)-1)/2
		}
	}
	return 0
}

// observe adds a value that is not negative.
func (h *Histogram) observe(value, count int64) {
	least := value &^ (bucketWidth(value) - 1)
	i, exists := slices.BinarySearchFunc(*h, least, func(b Bucket, least int64) int { return cmp.Compare(b.Min, least) })
	if !exists {
		*h = slices.Insert(*h, i, Bucket{Min: least})
	}
	(*h)[i].Count = addSaturating((*h)[i].Count, count)
}

// merge shares no memory with other.
func (h *Histogram) merge(other Histogram) {
	if len(*h) == 0 {
		*h = slices.Clone(other)
		return
	}
	i := 0
	for _, bucket := range other {
		for i < len(*h) && (*h)[i].Min < bucket.Min {
			i++
		}
		if i == len(*h) || (*h)[i].Min > bucket.Min {
			*h = slices.Insert(*h, i, Bucket{Min: bucket.Min})
		}
		(*h)[i].Count = addSaturating((*h)[i].Count, bucket.Count)
	}
}
