/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command driftrule replays real data sets through the drift rule, day by day. It counts the days with an alarm, and
// how many planted faults are found. Its arguments are the CSV files that prepare.py wrote.
package main

import (
	"encoding/csv"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
)

var verbose = flag.Bool("v", false, "Print each alarm, and each fault in a calm feature that is missed.")

// day holds CSV records: the time, the request, and the features.
type day [][]string

// fault changes one field. It gets the feature's middle value, and a random number from 0 to 1.
type fault struct {
	name        string
	numbersOnly bool
	change      func(field, middle string, random float64) string
}

var faults = []fault{
	{name: "stuck at an ordinary value", change: func(_, middle string, _ float64) string { return middle }},
	{name: "stuck at 0 in 30 % of rows", numbersOnly: true, change: replaceSome("0")},
	{name: "missing in 30 % of rows", change: replaceSome("")},
	{name: "scaled by 1.6", numbersOnly: true, change: func(field, _ string, _ float64) string {
		number, err := strconv.ParseFloat(field, 64)
		if err != nil {
			return field
		}
		return strconv.FormatFloat(1.6*number, 'g', -1, 64)
	}},
}

// lastingFault is judged after it has lasted for lastingDays.
var lastingFault = fault{name: "missing in 30 % of rows, day 15", change: replaceSome("")}

const lastingDays = 14

func replaceSome(replacement string) func(string, string, float64) string {
	return func(field, _ string, random float64) string {
		if random < 0.3 {
			return replacement
		}
		return field
	}
}

func main() {
	flag.Parse()
	for _, path := range flag.Args() {
		if err := evaluate(path); err != nil {
			log.Fatalf("evaluate %s: %v", path, err)
		}
	}
}

func evaluate(path string) error {
	calm, err := os.ReadFile(strings.TrimSuffix(path, ".csv") + ".calm")
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	reader := csv.NewReader(file)
	header, err := reader.Read()
	if err != nil {
		return err
	}

	e := evaluation{
		features: header[2:],
		calm:     strings.Fields(string(calm)),
		random:   rand.New(rand.NewPCG(1, 1)),
		lasting:  &evaluation{features: header[2:], random: rand.New(rand.NewPCG(2, 2))},
		hours:    &evaluation{features: header[2:], random: rand.New(rand.NewPCG(3, 3))},
		tallies:  map[string]*tally{},
	}
	var today day
	for {
		record, err := reader.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if len(today) > 0 && date(record) != date(today[0]) {
			e.addDay(today)
			today = nil
		}
		today = append(today, record)
	}
	e.addDay(today)

	fmt.Printf("%s: %d features, of which these are calm: %s\n", path, len(e.features), strings.Join(e.calm, ", "))
	for _, name := range slices.Sorted(maps.Keys(e.tallies)) {
		t := e.tallies[name]
		fmt.Printf("  %-56s %4d of %4d  %5.1f %%\n", name, t.hits, t.total, 100*float64(t.hits)/float64(t.total))
	}
	return nil
}

func date(record []string) string {
	return record[0][:len(time.DateOnly)]
}

type tally struct {
	hits, total int
}

type evaluation struct {
	features, calm []string
	random         *rand.Rand
	// days and mornings are the summaries so far.
	days, mornings []*drift.Summary
	tallies        map[string]*tally
	// lasting has the days with lastingFault.
	lasting *evaluation
	// hours has the latest hours of the days and of the mornings.
	hours *evaluation
}

func (e *evaluation) count(name string, hit bool) {
	if e.tallies[name] == nil {
		e.tallies[name] = &tally{}
	}
	e.tallies[name].total++
	if hit {
		e.tallies[name].hits++
	}
}

func (e *evaluation) addDay(rows day) {
	morning := slices.DeleteFunc(slices.Clone(rows), func(row []string) bool { return row[0] >= date(row)+" 09" })
	e.days = append(e.days, e.summarize(rows))
	e.mornings = append(e.mornings, e.summarize(morning))
	e.hours.days = append(e.hours.days, e.hours.summarize(latestHours(rows, 24)))
	e.hours.mornings = append(e.hours.mornings, e.hours.summarize(latestHours(rows, 9)))
	broken, isPlanted := e.lasting.plant(lastingFault, rows)
	e.lasting.days = append(e.lasting.days, broken)
	today := len(e.days) - 1
	if today < drift.HistoryDays {
		return
	}

	history := e.days[today-drift.HistoryDays : today]
	report := drift.Compare(e.days[today], history)
	inHours := drift.CompareHours(e.hours.days[today], e.hours.days[today-drift.HistoryDays:today])
	e.count("whole days: alarm", report.Verdict == drift.Drifted)
	e.count("whole days: unusual latest hours", len(inHours) > 0)
	e.count("whole days: too few rows", report.Verdict == drift.TooFewRows)
	if *verbose {
		for _, finding := range report.Drifted() {
			fmt.Printf("%s %s: %s\n", date(rows[0]), finding.Name, finding.Sentence)
		}
	}
	early := drift.Compare(e.mornings[today], e.mornings[today-drift.HistoryDays:today])
	inHours = drift.CompareHours(e.hours.mornings[today], e.hours.mornings[today-drift.HistoryDays:today])
	e.count("until 09:00: alarm", early.Verdict == drift.Drifted)
	e.count("until 09:00: unusual latest hours", len(inHours) > 0)
	e.count("until 09:00: too few rows", early.Verdict == drift.TooFewRows)

	// Every third day covers all days of the week.
	if today%3 == 0 {
		for _, f := range faults {
			broken, isPlanted := e.plant(f, rows)
			e.countFound(f, date(rows[0]), drift.Compare(broken, history), isPlanted)
		}
		history = slices.Concat(history[:len(history)-lastingDays], e.lasting.days[today-lastingDays:today])
		e.countFound(lastingFault, date(rows[0]), drift.Compare(broken, history), isPlanted)
	}
}

// latestHours returns the rows of the [drift.LatestHours] before an hour of the day.
func latestHours(rows day, until int) day {
	since := until - int(drift.LatestHours.Hours())
	return slices.DeleteFunc(slices.Clone(rows), func(row []string) bool {
		return row[0] < fmt.Sprintf("%s %02d", date(row), since) || row[0] >= fmt.Sprintf("%s %02d", date(row), until)
	})
}

// plant breaks all features at once, because each is judged alone.
func (e *evaluation) plant(f fault, rows day) (_ *drift.Summary, isPlanted map[string]bool) {
	broken := make(day, len(rows))
	for i, row := range rows {
		broken[i] = slices.Clone(row)
	}
	isPlanted = map[string]bool{}
	for i, name := range e.features {
		middle := middleValue(rows, i+2)
		isPlanted[name] = middle != "" && (!f.numbersOnly || !strings.HasPrefix(middle, "="))
		for _, row := range broken {
			row[i+2] = f.change(row[i+2], middle, e.random.Float64())
		}
	}
	return e.summarize(broken), isPlanted
}

func (e *evaluation) countFound(f fault, date string, report *drift.Report, isPlanted map[string]bool) {
	for _, finding := range report.Findings {
		group := "other"
		if slices.Contains(e.calm, finding.Name) {
			group = "calm"
		}
		if !isPlanted[finding.Name] {
			continue
		}
		isFound := finding.Verdict == drift.Drifted
		e.count("found in "+group+" features: "+f.name, isFound)
		if *verbose && !isFound && group == "calm" {
			fmt.Printf("%s %s: missed: %s\n", date, finding.Name, f.name)
		}
	}
}

// middleValue returns the value in the middle of the day, which is an ordinary one, or "" if there is none.
func middleValue(rows day, column int) string {
	for _, row := range slices.Concat(rows[len(rows)/2:], rows) {
		if row[column] != "" {
			return row[column]
		}
	}
	return ""
}

func (e *evaluation) summarize(rows day) *drift.Summary {
	var sample drift.Sample
	cells := make([]drift.Cell, len(e.features))
	for _, index := range e.random.Perm(len(rows)) {
		for i, field := range rows[index][2:] {
			value := drift.Category(strings.TrimPrefix(field, "="))
			if number, err := strconv.ParseFloat(field, 64); err == nil {
				value = drift.Number(number)
			}
			cells[i] = drift.Cell{Column: drift.Column{Name: e.features[i]}, Value: value}
		}
		sample.Add(rows[index][1], cells)
	}
	return sample.Summarize()
}
