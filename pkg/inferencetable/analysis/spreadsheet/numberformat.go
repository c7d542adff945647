/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"
)

const (
	// shownDigits is the precision of a spreadsheet program. Further digits in a file are noise, as in 0.30000000000000004.
	shownDigits = 15
	// endOfDates is the number of the first day of the year 10000.
	endOfDates = 2_958_466
)

// styleSheet is the part of a workbook that says how its cells are displayed.
type styleSheet struct {
	Formats []struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	} `xml:"numFmts>numFmt"`
	Styles []struct {
		FormatID int `xml:"numFmtId,attr"`
	} `xml:"cellXfs>xf"`
}

// numberFormats tells dates from numbers, which differ only in the style of their cells.
type numberFormats struct {
	// layouts has the layout of a time for each style, or "" if the style shows a number.
	layouts []string
	is1904  bool
}

// formatLiteral matches the parts of a number format that are no placeholders, such as "days", \h and [Red].
var formatLiteral = regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^]]*]`)

func newNumberFormats(styles styleSheet, is1904 bool) numberFormats {
	custom := make(map[int]string)
	for _, format := range styles.Formats {
		code := strings.ToLower(formatLiteral.ReplaceAllString(format.Code, ""))
		custom[format.ID] = isoLayout(strings.ContainsAny(code, "yd"), strings.ContainsAny(code, "hs"))
	}
	formats := numberFormats{is1904: is1904}
	for _, style := range styles.Styles {
		layout, isCustom := custom[style.FormatID]
		if !isCustom { // The built-in formats are those of ECMA-376, part 1, section 18.8.30.
			isIn := func(first, last int) bool { return first <= style.FormatID && style.FormatID <= last }
			hasDate := isIn(14, 17) || isIn(22, 22) || isIn(27, 31) || isIn(34, 36) || isIn(50, 58)
			layout = isoLayout(hasDate, isIn(18, 22) || isIn(32, 33) || isIn(45, 47))
		}
		formats.layouts = append(formats.layouts, layout)
	}
	return formats
}

func isoLayout(hasDate, hasClock bool) string {
	switch {
	case hasDate && hasClock:
		return time.DateTime
	case hasDate:
		return time.DateOnly
	case hasClock:
		return time.TimeOnly
	default:
		return ""
	}
}

// layout returns the layout of a time for a style, or "" if it shows a number. Style 0 is the default of all cells.
func (f numberFormats) layout(style int) string {
	if style <= 0 || style >= len(f.layouts) {
		return ""
	}
	return f.layouts[style]
}

// formatISODate is format for a date that is stored in ISO 8601, as in Strict Open XML.
func (f numberFormats) formatISODate(stored string, style int) string {
	if layout := f.layout(style); layout != "" {
		for _, spelling := range []string{"2006-01-02T15:04:05", time.DateOnly, layout} {
			if t, err := time.Parse(spelling, strings.TrimSuffix(stored, "Z")); err == nil {
				return t.Round(time.Second).Format(layout)
			}
		}
	}
	return f.format(stored, style)
}

// format returns a number as it is stored, and a date in ISO 8601, however they are displayed. Any other value is unchanged.
func (f numberFormats) format(stored string, style int) string {
	number, err := strconv.ParseFloat(stored, 64)
	if err != nil {
		return stored
	}
	if layout := f.layout(style); layout != "" && number < endOfDates {
		if t, err := excelize.ExcelDateToTime(number, f.is1904); err == nil {
			return t.Round(time.Second).Format(layout)
		}
	}
	plain := strconv.FormatFloat(number, 'f', -1, 64)
	isShort := len(plain)-strings.Count(plain, ".") <= shownDigits
	if isShort || (!strings.ContainsAny(stored, ".eE") && len(strings.Trim(stored, "+-0")) <= shownDigits) {
		return plain
	}
	return strconv.FormatFloat(number, 'G', shownDigits, 64)
}
