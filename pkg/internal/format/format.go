/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package format writes numbers for people, so that a value reads the same in the web UI, the CLI and the reports.
// Output for programs, such as JSON and CSV, does not use it.
package format

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/shopspring/decimal"
)

// Number is a type in which callers hold a count, a size or milliseconds.
type Number interface {
	~int | ~int64 | ~uint64 | ~float64
}

// Count writes all digits of a count, rounded to a whole number. It groups five digits or more: 9999, 10,000.
func Count[N Number](count N) string {
	digits := strconv.FormatFloat(float64(count), 'f', 0, 64)
	if count < 10_000 {
		return digits
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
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

// Mean writes a finite number with two decimals, or with three significant digits if it is less than 0.1.
func Mean(value float64) string {
	// A decimal rounds 0.125 up, as an accountant does.
	number := decimal.NewFromFloat(value)
	leadingZeros := -number.Exponent() - int32(number.NumDigits())
	if number.IsZero() || leadingZeros <= 0 {
		return number.StringFixed(2)
	}
	return number.StringFixed(leadingZeros + 3)
}

// Percent writes a share, where 1 is all, with two significant digits: 0.42 %, 4.2 %, 42 %. It keeps 0 % and 100 % for
// none and all, because a few requests can matter.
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
