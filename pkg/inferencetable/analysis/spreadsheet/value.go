/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"

	"github.com/sidenote-dev/sidenote/pkg/internal/decimalmark"
)

// habit has the spellings that the unambiguous cells of a column use. They decide how its other cells are read.
type habit struct {
	marks  decimalmark.Set
	orders dateOrder
}

// dateOrder is a set of orders of the day and the month.
type dateOrder uint8

const (
	dayFirst dateOrder = 1 << iota
	monthFirst

	dateOrders = dayFirst | monthFirst
)

// habitOf returns the habit of a column. The first call reads all rows.
func (s *Sheet) habitOf(column int) habit {
	if s.habits == nil {
		s.habits = make([]habit, len(s.Header))
		for row, err := range s.Rows() {
			if err != nil {
				break // The caller meets it too.
			}
			for i, cell := range row.Cells {
				if !s.assumesPoint() || strings.Contains(cell, ",") { // Other cells would not change decideMark's result.
					if fits := decimalmark.Of(cell); fits != decimalmark.Both {
						s.habits[i].marks |= fits
					}
				}
				if fits := dateSpellings(cell); fits != dateOrders {
					s.habits[i].orders |= fits
				}
			}
		}
	}
	return s.habits[column]
}

// amount matches a number with a percent or currency sign.
var amount = regexp.MustCompile(`^[-+−(]?(\p{Sc}\p{Zs}?-?\d[\d.,\p{Zs}]*|\d[\d.,\p{Zs}]*[%\p{Sc}])\)?$`)

func isNotDigit(char rune) bool {
	return char < '0' || char > '9'
}

// IsNumber reports whether a cell is a number in some spelling.
func IsNumber(cell string) bool {
	return decimalmark.Of(cell) != 0
}

// Number returns a cell with a decimal point and without grouped digits, if it is a number, and otherwise unchanged. It
// fails if the number can be read in two ways.
func (s *Sheet) Number(cell string, column int) (string, error) {
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(cell, "-"), ".")
	if isPlain := !strings.ContainsFunc(whole+fraction, isNotDigit); isPlain && (len(fraction) != 3 || whole == "0") {
		return cell, nil
	}
	if narrow := width.Fold.String(cell); narrow != cell && IsNumber(narrow) {
		return s.Number(narrow, column)
	}
	mark := decimalmark.Of(cell)
	if mark == 0 {
		if amount.MatchString(cell) {
			return "", fmt.Errorf("%.100q has a unit: write a plain number, such as 0.5", cell)
		}
		return cell, nil
	}
	if mark == decimalmark.Both && strings.ContainsAny(cell, ".,") {
		if mark = s.decideMark(cell, column); mark == 0 {
			return "", fmt.Errorf("%q can be %s or a fraction: write it without a separator of thousands, or as %s0",
				cell, strings.NewReplacer(".", "", ",", "").Replace(cell), cell)
		}
	}
	return decimalmark.Normalize(cell, mark), nil
}

// assumesPoint is true for a workbook, whose numbers are read with a point, and for cells that commas separate.
func (s *Sheet) assumesPoint() bool {
	return s.separator == 0 || s.separator == ','
}

// decideMark returns the decimal mark for a cell such as 1,234 or 1.234, or 0 if the file does not tell.
func (s *Sheet) decideMark(cell string, column int) decimalmark.Set {
	inColumn := s.habitOf(column).marks
	var inTable decimalmark.Set
	if inColumn == 0 && !s.assumesPoint() { // Otherwise the other columns do not count.
		for _, other := range s.habits {
			inTable |= other.marks
		}
	}
	return decimalmark.Decide(cell, cmp.Or(s.separator, ','), inColumn, inTable)
}

// CheckCalculated fails for a formula without a result. Call it, or [CheckResult], for each cell whose value is used.
func CheckCalculated(cell string) error {
	if cell == notCalculated {
		return errors.New("its formula has not been calculated: write a value, or calculate it in a spreadsheet program")
	}
	return nil
}

// CheckResult is [CheckCalculated], and also fails for what a spreadsheet program saves for a formula that has failed.
func CheckResult(cell string) error {
	switch cell {
	case "#N/A", "#DIV/0!", "#VALUE!", "#REF!", "#NAME?", "#NUM!", "#NULL!", "#SPILL!", "#CALC!":
		return fmt.Errorf("%s is the error of a formula: correct or empty the cell", cell)
	default:
		return CheckCalculated(cell)
	}
}

// Category returns a text without the differences that a spreadsheet does not show: the spaces around it, and whether its
// accents are composed.
func Category(text string) string {
	return norm.NFC.String(strings.TrimSpace(text))
}

// Bool reads a boolean in any case, also as Excel writes it in the most common languages.
func Bool(cell string) (value, isBool bool) {
	switch strings.ToLower(cell) {
	case "true", "yes", "y", "wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar":
		return true, true
	case "false", "no", "n", "falsch", "faux", "falso", "onwaar":
		return false, true
	default:
		return false, false
	}
}

var (
	// yearLast matches the start of a date in which either the day or the month comes first.
	yearLast = regexp.MustCompile(`^(\d\d?)[-/](\d\d?)[-/](\d{4}|\d\d)\b`)
	// dateAndClock splits a time into the date, the time of day, AM or PM, and the zone.
	dateAndClock = regexp.MustCompile(
		`^(.+?)(?:[T, ]+(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?\p{Zs}?([AP]M)? ?(?:Z|UTC|GMT)?([-+]\d\d(?::?\d\d)?)?(?: UTC)?)?$`)
	dateLayouts = []string{
		"2006-1-2", "2006/1/2", "2006.1.2", "2.1.2006", "2 Jan 2006", "2 January 2006", "2-Jan-2006", "2-Jan-06",
		"Jan 2, 2006", "January 2, 2006", "Jan 2 2006", "Mon, 2 Jan 2006", "Monday, January 2, 2006",
	}
)

// dateSpellings returns the orders in which a cell can start with a day and a month.
func dateSpellings(cell string) (fits dateOrder) {
	if len(cell) < len("1/1/27") || isNotDigit(rune(cell[0])) || !strings.ContainsAny(cell[1:3], "-/") {
		return 0
	}
	if match := yearLast.FindStringSubmatch(cell); match != nil && len(match[3]) == 4 {
		for i, order := range []dateOrder{monthFirst, dayFirst} {
			if month, _ := strconv.Atoi(match[1+i]); month <= 12 {
				fits |= order
			}
		}
	}
	return fits
}

// ErrAmbiguousDate means that a cell is a date, of which the order of day and month is unknown.
var ErrAmbiguousDate = errors.New("is ambiguous, because the day or the month can be first: write it as YYYY-MM-DD")

// Time reads a date, with or without a time of day. Without a zone, it is in UTC. It fails if the order of day and month
// follows neither from the cell nor from its column.
func (s *Sheet) Time(cell string, column int) (t time.Time, isTime bool, err error) {
	if t, err := time.Parse(time.RFC3339, cell); err == nil {
		return t, true, nil
	}
	parts := dateAndClock.FindStringSubmatch(strings.ToUpper(cell))
	if parts == nil {
		return time.Time{}, false, nil
	}
	date, clock, seconds, half, zone := parts[1], parts[2], parts[3], parts[4], strings.ReplaceAll(parts[5], ":", "")

	layouts := dateLayouts
	if match := yearLast.FindStringSubmatch(strings.ReplaceAll(date, ".", "/")); match != nil && len(match[3]) == 2 {
		return time.Time{}, false, fmt.Errorf("%.100q has a year of two digits: write the date as YYYY-MM-DD", cell)
	}
	if order := dateSpellings(date); order != 0 {
		date = strings.ReplaceAll(date, "-", "/")
		numbers := strings.Split(date, "/")
		if order == dateOrders && strings.TrimLeft(numbers[0], "0") != strings.TrimLeft(numbers[1], "0") {
			if order = s.habitOf(column).orders; order == 0 || order == dateOrders {
				return time.Time{}, false, fmt.Errorf("%.100q %w", cell, ErrAmbiguousDate)
			}
		}
		layouts = []string{"1/2/2006"}
		if order == dayFirst {
			layouts = []string{"2/1/2006"}
		}
	}

	var clockLayout string
	switch {
	case half != "":
		clockLayout = "3:04"
	case clock != "":
		clockLayout = "15:04"
	}
	if seconds != "" {
		clockLayout += ":05"
	}
	clockLayout += "PM"[:len(half)] + "-0700"[:len(zone)]
	for _, layout := range layouts {
		if t, err := time.Parse(layout+"|"+clockLayout, date+"|"+clock+seconds+half+zone); err == nil {
			return t, true, nil
		}
	}
	return time.Time{}, false, nil
}
