/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package format writes numbers and times for people, so that a value reads the same in the web UI, the CLI and the reports.
// Output for programs, such as JSON and CSV, does not use it.
package format

import (
	"fmt"
	"math"
	"math/big"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/shopspring/decimal"
)

// Number is a type in which callers hold a count, a size or milliseconds.
type Number interface {
	~int | ~int64 | ~uint64 | ~float64
}

// Count writes all digits of a count, rounded to a whole number: 999, 1,000.
func Count[N Number](count N) string {
	// A float64 would lose the last digits of a large integer.
	if isInteger := N(1)/2 == 0; isInteger {
		integer, _ := new(big.Int).SetString(fmt.Sprint(count), 10) // It may be too large for an int64.
		return humanize.BigComma(integer)
	}
	return humanize.Commaf(math.RoundToEven(float64(count)))
}

// Part writes two counts: 5 of 1,000.
func Part[N Number](part, whole N) string {
	return Count(part) + " of " + Count(whole)
}

// Time writes a time in its own zone, to the second: 2027-01-03 14:05:31 CET.
func Time(t time.Time) string {
	return t.Format(time.DateTime + " MST")
}

// ExactTime is like [Time], with the fraction of a second if there is one.
func ExactTime(t time.Time) string {
	return t.Format(time.DateTime + ".999999999 MST")
}

// Milliseconds writes a duration in the unit that suits it: 135 ms, 3.7 s, 2.5 min, 12.0 h.
func Milliseconds[N Number](milliseconds N) string {
	switch value := float64(milliseconds); {
	case value < 1000:
		return fmt.Sprintf("%.0f ms", value)
	case value < 120_000:
		return fmt.Sprintf("%.1f s", value/1000)
	case value < 7_200_000:
		return fmt.Sprintf("%.1f min", value/60_000)
	default:
		return fmt.Sprintf("%.1f h", value/3_600_000)
	}
}

// Bytes writes a size in decimal units: 512 bytes, 1.5 kB, 20.0 MB.
func Bytes[N Number](size N) string {
	switch value := float64(size); {
	case value == 1:
		return "1 byte"
	case value < 1e3:
		return fmt.Sprintf("%.0f bytes", value)
	case value < 1e6:
		return fmt.Sprintf("%.1f kB", value/1e3)
	default:
		return fmt.Sprintf("%.1f MB", value/1e6)
	}
}

// Money writes an amount as [Mean] does, and then the currency, which can be empty: 12.50 USD, 0.00500 USD.
func Money(amount float64, currency string) string {
	return strings.TrimSpace(Mean(amount) + " " + currency)
}

// MoneyColumn returns a function like [Money] for the amounts of one column. It gives each amount the decimals that
// the smallest one needs, so that their points align: 0.025100 USD, 0.000465 USD.
func MoneyColumn(amounts []float64, currency string) func(float64) string {
	decimals := neededDecimals(0)
	for _, amount := range amounts {
		decimals = max(decimals, neededDecimals(amount))
	}
	return func(amount float64) string { return strings.TrimSpace(fixed(amount, decimals) + " " + currency) }
}

// Mean writes a finite number with two decimals, or with three significant digits if it is less than 0.1.
func Mean(value float64) string {
	return fixed(value, neededDecimals(value))
}

func neededDecimals(value float64) int32 {
	number := decimal.NewFromFloat(value)
	leadingZeros := -number.Exponent() - int32(number.NumDigits())
	if number.IsZero() || leadingZeros <= 0 {
		return 2
	}
	return leadingZeros + 3
}

// fixed formats value with the given decimals and thousands separators. Halves round away from zero: 0.125 to 0.13.
func fixed(value float64, decimals int32) string {
	rounded := decimal.NewFromFloat(value).Round(decimals)
	_, fraction, _ := strings.Cut(rounded.StringFixed(decimals), ".")
	return humanize.Commaf(math.Trunc(rounded.InexactFloat64())) + "." + fraction
}

// Percent formats a fraction of 1 as a percentage with two significant digits: 0.42 %, 4.2 %, 42 %. It never rounds a
// value between 0 and 1 to 0 % or 100 %, because a few requests can matter.
func Percent(share float64) string {
	switch percent := 100 * share; {
	case percent > 0 && percent < 0.01:
		return "under 0.01 %"
	case percent > 99 && percent < 100:
		return "over 99 %"
	case percent < 10:
		return fmt.Sprintf("%.2g %%", percent)
	default:
		return fmt.Sprintf("%.0f %%", percent)
	}
}
