/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// epochYear is the year from whose January Iceberg counts months.
	epochYear = 1970
	// maxManifestMonths is the longest range of a manifest that is enumerated month by month. If a manifest spans more
	// months, its entries are read to find out which months have files.
	maxManifestMonths = 36
)

// monthSpec partitions a table by month(time). The field has the name that Spark and Trino would give it.
var monthSpec = iceberg.NewPartitionSpec(iceberg.PartitionField{
	SourceIDs: []int{table.TimeColumn.ID},
	FieldID:   iceberg.PartitionDataIDStart,
	Name:      "time_month",
	Transform: iceberg.MonthTransform{},
})

// monthRange is a range of UTC months, as values of Iceberg's month transform. It includes both ends.
type monthRange struct{ first, last int32 }

var (
	allMonths = monthRange{math.MinInt32, math.MaxInt32}
	// unknownMonth stands for a directory without a month. It overlaps no range except allMonths.
	unknownMonth = monthRange{math.MinInt32, math.MinInt32}
	// namedMonths is the range that a directory name can express.
	namedMonths = monthRange{(1-epochYear)*12 + 1, (9999-epochYear)*12 + 11}
)

// newMonthRange returns the months from first to last, or allMonths if that range is invalid or too long to enumerate.
func newMonthRange(first, last int32) monthRange {
	if first < namedMonths.first || last > namedMonths.last || first > last || last-first >= maxManifestMonths {
		return allMonths
	}
	return monthRange{first, last}
}

func (r monthRange) overlaps(other monthRange) bool {
	return r.first <= other.last && other.first <= r.last
}

// start returns the start of a one-month range, or the zero time for any other range.
func (r monthRange) start() time.Time {
	if r.first != r.last || r == unknownMonth {
		return time.Time{}
	}
	return time.Date(epochYear, time.January+time.Month(r.first), 1, 0, 0, 0, 0, time.UTC)
}

// directory returns the directory of a single month's files. For any other range, it returns the one for undated files.
func (r monthRange) directory() string {
	return block.NewCompactedName("", r.start(), "").Directory()
}

// split divides the range into one-month ranges. The unbounded range allMonths is returned undivided.
func (r monthRange) split() []monthRange {
	if r == allMonths {
		return []monthRange{allMonths}
	}
	var months []monthRange
	for month := r.first; month <= r.last; month++ {
		months = append(months, monthRange{month, month})
	}
	return months
}

// directoryMonths returns the month of a directory such as "month=2026-12/", or allMonths if its name has none.
func directoryMonths(directory string) monthRange {
	times := block.DirectoryTimes(directory)
	if times.Min == math.MinInt64 {
		return allMonths
	}
	year, monthOfYear, _ := times.Min.Time().Date()
	month := int32((year-epochYear)*12 + int(monthOfYear-time.January))
	return newMonthRange(month, month)
}

// nameMonths returns the months that a file's rows can fall in, based on its name.
func nameMonths(name block.Name) monthRange {
	return directoryMonths(name.Directory())
}

// prefixMonths returns the months whose manifests can list a name with this prefix.
func prefixMonths(prefix string) monthRange {
	directory, _, isComplete := strings.Cut(prefix, "/")
	months := directoryMonths(directory)
	if isComplete && months == allMonths {
		return unknownMonth
	}
	return months
}

// isByMonth reports whether month(time) is the only field of a spec, which may be nil.
func isByMonth(spec *iceberg.PartitionSpec) bool {
	if spec == nil || spec.NumFields() != 1 {
		return false
	}
	field := spec.Field(0)
	return field.SourceID() == table.TimeColumn.ID && field.Transform.Equals(iceberg.MonthTransform{})
}

// manifestMonths returns a manifest's range of months, from the partition bounds in the manifest list.
func manifestMonths(file iceberg.ManifestFile, spec *iceberg.PartitionSpec) monthRange {
	summaries := file.Partitions()
	if !isByMonth(spec) || len(summaries) != 1 || summaries[0].ContainsNull {
		return allMonths
	}
	lower, upper := summaries[0].LowerBound, summaries[0].UpperBound
	if lower == nil || upper == nil || len(*lower) != 4 || len(*upper) != 4 {
		return allMonths
	}
	return newMonthRange(int32(binary.LittleEndian.Uint32(*lower)), int32(binary.LittleEndian.Uint32(*upper)))
}

// partitionMonths returns the month of a file that was written with spec.
func partitionMonths(file iceberg.DataFile, spec *iceberg.PartitionSpec) monthRange {
	if !isByMonth(spec) {
		return allMonths
	}
	// iceberg-go returns the value that it was given for a new file, and an int for a file from a manifest.
	switch month := file.Partition()[spec.Field(0).FieldID].(type) {
	case int32:
		return newMonthRange(month, month)
	case int:
		return newMonthRange(int32(month), int32(month))
	default:
		return allMonths
	}
}
