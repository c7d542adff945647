/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"math/bits"
	"slices"
)

const (
	// bucketBits is the number of leading binary digits that the values of a bucket have in common.
	bucketBits      = 6
	bucketsPerPower = 1 << (bucketBits - 1)
	// MaxBuckets bounds the length of a [Histogram].
	MaxBuckets = (65 - bucketBits) * bucketsPerPower
)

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

// HistogramBuilder builds a [Histogram] without searching or moving its buckets. The zero value is empty.
type HistogramBuilder struct {
	// counts is indexed by bucket. isUsed is a bitmap of the buckets in use.
	counts [MaxBuckets]int64
	isUsed [(MaxBuckets + 63) / 64]uint64
}

// Add counts a value that is not negative.
func (b *HistogramBuilder) Add(value, count int64) {
	shift := max(bits.Len64(uint64(value))-bucketBits, 0)
	index := uint(shift*bucketsPerPower) + uint(value>>shift)
	b.counts[index] = addSaturating(b.counts[index], count)
	b.isUsed[index/64] |= 1 << (index % 64)
}

// Take returns the histogram, and leaves b empty.
func (b *HistogramBuilder) Take() Histogram {
	length := 0
	for _, word := range b.isUsed {
		length += bits.OnesCount64(word)
	}
	histogram := slices.Grow(Histogram(nil), length)
	for i := range b.isUsed {
		for word := &b.isUsed[i]; *word != 0; *word &= *word - 1 {
			index := 64*i + bits.TrailingZeros64(*word)
			shift := max(index/bucketsPerPower-1, 0)
			histogram = append(histogram, Bucket{Min: int64(index-shift*bucketsPerPower) << shift, Count: b.counts[index]})
			b.counts[index] = 0
		}
	}
	return histogram
}

// Merge adds the counts of another histogram, and shares no memory with it.
func (h *Histogram) Merge(other Histogram) {
	if len(*h) == 0 {
		*h = slices.Clone(other)
		return
	}
	// Add to the buckets that exist, and then insert the others from the end, so that no bucket moves twice.
	merged, missing, i := *h, 0, 0
	for _, bucket := range other {
		for i < len(merged) && merged[i].Min < bucket.Min {
			i++
		}
		if i < len(merged) && merged[i].Min == bucket.Min {
			merged[i].Count = addSaturating(merged[i].Count, bucket.Count)
		} else {
			missing++
		}
	}
	i = len(merged) - 1
	merged = slices.Grow(merged, missing)[:len(merged)+missing]
	for j := len(other) - 1; missing > 0; j-- {
		for ; i >= 0 && merged[i].Min > other[j].Min; i-- {
			merged[i+missing] = merged[i]
		}
		if i < 0 || merged[i].Min < other[j].Min {
			merged[i+missing] = other[j]
			missing--
		}
	}
	*h = merged
}
