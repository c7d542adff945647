/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// axisTick labels the beginning of a step. X is a share of the chart's width, such as 12.5%.
type axisTick struct {
	X, Label string
}

// newTimeAxis labels the steps that begin at round times. bounds is the result of [table.AggregateQuery.Steps], with
// at least one step. The first tick of each day has the date.
func newTimeAxis(bounds []table.Timestamp, zone *time.Location, maxTicks int) []axisTick {
	count := len(bounds) - 1
	start := bounds[0].Time().In(zone)
	length := bounds[1].Time().Sub(start)

	first, stride := 0, (count+maxTicks-1)/maxTicks
	// Where the clocks change, a day has only 23 hours.
	isShort := length <= day/2
	if isShort {
		interval := time.Duration(stride) * length
		isRound := func(round time.Duration) bool { return round >= interval && round%length == 0 }
		if i := slices.IndexFunc(stepLengths, isRound); i >= 0 {
			interval = stepLengths[i]
		} else {
			interval = (interval + day - 1).Truncate(day)
		}
		_, offset := start.Zone()
		clock := time.Duration(start.Unix()+int64(offset)) * time.Second
		unit := min(interval, day)
		first, stride = int((unit-clock%unit)%unit/length), int(interval/length)
	}

	var ticks []axisTick
	var previousDate string
	// A label at the very end would not fit.
	for i := first; i < count-count/(2*maxTicks); i += stride {
		at := bounds[i].Time().In(zone)
		date, label := at.Format("2 Jan"), at.Format("15:04")
		if time.Duration(stride)*length < time.Minute {
			label = at.Format(time.TimeOnly)
		}
		switch {
		case length >= 27*day:
			label = at.Format("Jan 2006")
		case !isShort || label == "00:00":
			label = date
		case date != previousDate:
			label = date + " " + label
		}
		previousDate = date
		ticks = append(ticks, axisTick{X: formatPosition(float64(i), count), Label: label})
	}
	return ticks
}

// formatPosition returns the place in a chart that is some steps from its beginning.
func formatPosition(steps float64, width int) string {
	return fmt.Sprintf("%.2f%%", 100*steps/float64(width))
}
