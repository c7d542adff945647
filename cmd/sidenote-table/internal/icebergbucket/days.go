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

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	secondsPerDay = 24 * 60 * 60
	// maxManifestDays is the longest date range of a manifest that is enumerated day by day. If a manifest spans more
	// days, its entries are read to find out which days have files.
	maxManifestDays = 1000
)

// daySpec partitions a table by day(time). The field has the name that Spark and Trino would give it.
var daySpec = iceberg.NewPartitionSpec(iceberg.PartitionField{
	SourceIDs: []int{table.TimeColumn.ID},
	FieldID:   iceberg.PartitionDataIDStart,
	Name:      "time_day",
	Transform: iceberg.DayTransform{},
})

// dayRange is a range of days in UTC. It includes both ends.
type dayRange struct{ first, last iceberg.Date }

var (
	allDays = dayRange{math.MinInt32, math.MaxInt32}
	// unknownDay stands for a directory without a date. It overlaps no range except allDays.
	unknownDay = dayRange{math.MinInt32, math.MinInt32}
	// namedDays is the range of dates that a directory name can express.
	namedDays = dayRange{
		toDate(time.Date(1, time.January, 2, 0, 0, 0, 0, time.UTC)),
		toDate(time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)),
	}
)

func toDate(midnight time.Time) iceberg.Date {
	return iceberg.Date(midnight.Unix() / secondsPerDay)
}

// newDayRange returns the days from first to last, or allDays if that range is invalid or too long to enumerate.
func newDayRange(first, last iceberg.Date) dayRange {
	if first < namedDays.first || last > namedDays.last || first > last || last-first >= maxManifestDays {
		return allDays
	}
	return dayRange{first, last}
}

func (r dayRange) overlaps(other dayRange) bool {
	return r.first <= other.last && other.first <= r.last
}

// midnight returns the start of a one-day range, or the zero time for any other range.
func (r dayRange) midnight() time.Time {
	if r.first != r.last || r == unknownDay {
		return time.Time{}
	}
	return r.first.ToTime()
}

// directory returns the directory of a single day's files. For any other range, it returns the one for undated files.
func (r dayRange) directory() string {
	return block.NewCompactedName("", r.midnight(), "").Directory()
}

// split divides the range into one-day ranges. The unbounded range allDays is returned undivided.
func (r dayRange) split() []dayRange {
	if r == allDays {
		return []dayRange{allDays}
	}
	var days []dayRange
	for date := r.first; date <= r.last; date++ {
		days = append(days, dayRange{date, date})
	}
	return days
}

// nameDays returns the days that a file's rows can fall on, based on its name.
func nameDays(name block.Name) dayRange {
	if midnight, hasDay := name.Day(); hasDay {
		return newDayRange(toDate(midnight), toDate(midnight))
	}
	return allDays
}

// prefixDays returns the days whose manifests can list a name with this prefix. If the prefix includes a full date,
// that is a single day.
func prefixDays(prefix string) dayRange {
	date, _, isComplete := strings.Cut(strings.TrimPrefix(prefix, block.DayPrefix), "/")
	if midnight, err := time.Parse(time.DateOnly, date); err == nil {
		return dayRange{toDate(midnight), toDate(midnight)}
	}
	if isComplete {
		return unknownDay
	}
	return allDays
}

// isByDay reports whether day(time) is the only field of a spec, which may be nil.
func isByDay(spec *iceberg.PartitionSpec) bool {
	if spec == nil || spec.NumFields() != 1 {
		return false
	}
	field := spec.Field(0)
	return field.SourceID() == table.TimeColumn.ID && field.Transform.Equals(iceberg.DayTransform{})
}

// manifestDays returns a manifest's range of days, from the partition bounds in the manifest list.
func manifestDays(file iceberg.ManifestFile, spec *iceberg.PartitionSpec) dayRange {
	summaries := file.Partitions()
	if !isByDay(spec) || len(summaries) != 1 || summaries[0].ContainsNull {
		return allDays
	}
	lower, upper := summaries[0].LowerBound, summaries[0].UpperBound
	if lower == nil || upper == nil || len(*lower) != 4 || len(*upper) != 4 {
		return allDays
	}
	return newDayRange(iceberg.Date(binary.LittleEndian.Uint32(*lower)), iceberg.Date(binary.LittleEndian.Uint32(*upper)))
}

// partitionDays returns the day of a file that was written with spec.
func partitionDays(file iceberg.DataFile, spec *iceberg.PartitionSpec) dayRange {
	if isByDay(spec) {
		if date, hasDate := file.Partition()[spec.Field(0).FieldID].(iceberg.Date); hasDate {
			return newDayRange(date, date)
		}
	}
	return allDays
}
