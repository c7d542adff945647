/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// calendarPeriod is a UTC day such as "2026-12-21", a UTC month such as "2026-12", or anyTime.
type calendarPeriod string

const (
	// anyTime is the period of a file whose name gives no month.
	anyTime calendarPeriod = "any"

	monthLayout = "2006-01"
)

func newDay(t time.Time) calendarPeriod {
	return calendarPeriod(formatDay(t))
}

func newMonth(t time.Time) calendarPeriod {
	return calendarPeriod(t.UTC().Format(monthLayout))
}

// fileDays returns the days on which a file can have rows, oldest first, or else only anyTime.
func fileDays(name block.Name) []calendarPeriod {
	var days []calendarPeriod
	for _, midnight := range name.Days() {
		days = append(days, newDay(midnight))
	}
	if days == nil {
		return []calendarPeriod{anyTime}
	}
	return days
}

func (p calendarPeriod) isMonth() bool {
	return len(p) == len(monthLayout)
}

// times returns allTimes unless the period is a day or a month.
func (p calendarPeriod) times() table.TimeRange {
	midnight, err := time.Parse(time.DateOnly, string(p))
	if err != nil {
		return block.DirectoryTimes(block.MonthPrefix + string(p))
	}
	return table.TimeRange{Min: table.NewTimestamp(midnight), Max: table.NewTimestamp(midnight.Add(oneDay)) - 1}
}
