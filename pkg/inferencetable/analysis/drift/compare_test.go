/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
)

// generator returns the value of row i.
type generator func(i int) drift.Value

// spread returns numbers from low to high, evenly for any run of rows.
func spread(low, high float64) generator {
	return func(i int) drift.Value {
		_, fraction := math.Modf(float64(i) * math.Phi)
		return drift.Number(low*(1-fraction) + high*fraction)
	}
}

func counter(start, step float64) generator {
	return func(i int) drift.Value { return drift.Number(start + step*float64(i)) }
}

func always(number float64) generator {
	return counter(number, 0)
}

func cycle(categories ...string) generator {
	return func(i int) drift.Value { return drift.Category(categories[i%len(categories)]) }
}

func unique(prefix string) generator {
	return func(i int) drift.Value { return drift.Category(prefix + strconv.Itoa(i)) }
}

// mix takes some tenths of the rows from the first generator.
func mix(tenths int, first, second generator) generator {
	return func(i int) drift.Value {
		if i%10 < tenths {
			return first(i)
		}
		return second(i)
	}
}

var (
	noValue  = cycle("")
	ordinary = spread(4, 6)
)

// summarizeColumn puts batchSize rows into each request.
func summarizeColumn(rows, batchSize int, values generator) *drift.Summary {
	var sample drift.Sample
	for i := range rows {
		request := "" // An independent row saves the sample a map entry.
		if batchSize > 1 {
			request = strconv.Itoa(i / batchSize)
		}
		sample.Add(request, []drift.Cell{{Column: drift.Column{Name: "x"}, Value: values(i)}})
	}
	return sample.Summarize()
}

func onlyFinding(t *testing.T, report *drift.Report) drift.Finding {
	t.Helper()
	if len(report.Findings) != 1 {
		t.Fatalf("got %d findings, want 1", len(report.Findings))
	}
	return report.Findings[0]
}

func TestCompareDescribesChanges(t *testing.T) {
	const rows = 1000
	huge := spread(-math.MaxFloat64, math.MaxFloat64)
	infinity := always(math.Inf(1))
	long := strings.Repeat("ä", 100)
	tests := map[string]struct {
		usual, current generator
		reason         drift.Reason
		sentence       string
		// matches is the number of current rows that satisfy the condition, to within 5.
		matches int
	}{
		"unchanged": {ordinary, ordinary, "", "as usual", 0},
		"constant":  {always(1), always(1), "", "as usual", 0},
		"missing": {ordinary, mix(6, always(math.NaN()), ordinary),
			drift.ReasonMissing, "missing in 60 % of rows, usually 0 %", 600},
		"appeared": {noValue, ordinary, drift.ReasonMissing, "new: present in 100 % of rows, usually 0 %", 1000},
		"stuck": {ordinary, mix(3, always(0), ordinary),
			drift.ReasonStuck, "stuck at 0 in 30 % of rows, usually 0 %", 300},
		"stuck within the range": {ordinary, mix(3, always(5.1), ordinary),
			drift.ReasonStuck, "stuck at 5.1 in 30 % of rows, usually 0 %", 300},
		"infinite": {ordinary, mix(2, infinity, ordinary),
			drift.ReasonStuck, "stuck at infinity in 20 % of rows, usually 0 %", 200},
		"only infinite": {infinity, always(math.Inf(-1)),
			drift.ReasonStuck, "stuck at -infinity in 100 % of rows, usually 0 %", 1000},
		"huge":    {huge, huge, "", "as usual", 0},
		"shifted": {ordinary, spread(6, 8), drift.ReasonShifted, "shifted: median 7, usually 5", 1000},
		"other unit": {ordinary, spread(240, 360),
			drift.ReasonOutOfRange, "far outside the usual 4 to 6 in 100 % of rows, usually 0 %", 1000},
		"constant varies": {always(7), ordinary,
			drift.ReasonOutOfRange, "different from 7 in 100 % of rows, usually 0 %", 1000},
		"numbers become strings": {ordinary, unique(""),
			drift.ReasonType, "a string in 100 % of rows, usually 0 %", 1000},
		"boolean": {mix(3, cycle("true"), cycle("false")), cycle("true", "false"),
			drift.ReasonShifted, `equal to "true" in 50 % of rows, usually 30 %`, 500},
		"category vanished": {mix(2, cycle("red"), unique("a")), unique("a"),
			drift.ReasonShifted, `other than "red" in 100 % of rows, usually 80 %`, 1000},
		"IDs":       {unique("a"), unique("b"), "", "looks like text or IDs, whose content is not compared", 0},
		"long text": {unique(long + "a"), unique(long + "b"), "", "looks like text", 0},
		"stuck text": {unique(long), cycle(long),
			drift.ReasonStuck, `stuck at "` + long[:80], 1000},
		"stuck IDs": {unique("a"), cycle("none"),
			drift.ReasonStuck, `stuck at "none" in 100 % of rows, usually 0 %`, 1000},
		"counter":   {counter(0, 1), counter(5000, 1), "", "looks like a counter or a timestamp", 0},
		"timestamp": {counter(1.8e9, 0.5), counter(1.8e9+3600, 0.5), "", "looks like a counter or a timestamp", 0},
		"stopped clock": {counter(1.8e9, 0.5), always(1.8e9 + 3600),
			drift.ReasonStuck, "stuck at 1800003600 in 100 % of rows, usually 0 %", 1000},
		"scaled integers": {counter(1000, 1), counter(100_000, 100), drift.ReasonOutOfRange, "far outside", 1000},
		"always missing":  {noValue, noValue, "", "missing in 100 % of rows, usually 100 %; too few values", 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			reference := []*drift.Summary{summarizeColumn(rows, 1, test.usual)}
			report := drift.Compare(summarizeColumn(rows, 1, test.current), reference)
			encoded, err := json.Marshal(report)
			if err != nil {
				t.Fatal(err)
			}
			var decoded drift.Report
			if err := json.Unmarshal(encoded, &decoded); err != nil {
				t.Fatal(err)
			}
			finding := onlyFinding(t, &decoded)
			verdict := drift.Drifted
			if test.reason == "" {
				verdict = drift.Usual
			}
			isDescribed := finding.Reason == test.reason && strings.HasPrefix(finding.Sentence, test.sentence)
			if decoded.Verdict != verdict || !isDescribed {
				t.Fatalf("got %s, %q, %q, want %s, %q, %q",
					decoded.Verdict, finding.Reason, finding.Sentence, verdict, test.reason, test.sentence)
			}
			if verdict == drift.Drifted {
				got := countMatches(*finding.Condition, rows, test.current)
				if got < test.matches-5 || got > test.matches+5 {
					t.Errorf("the condition matches %d rows, want %d", got, test.matches)
				}
			}
			checkBins(t, finding.Histogram, rows, test.current, func(bin drift.Bin) float64 { return bin.Current })
			checkBins(t, finding.Histogram, rows, test.usual, func(bin drift.Bin) float64 { return bin.Usual })
		})
	}
}

func countMatches(condition drift.Condition, rows int, values generator) int {
	count := 0
	for i := range rows {
		if condition.Matches(values(i)) {
			count++
		}
	}
	return count
}

func checkBins(t *testing.T, bins []drift.Bin, rows int, values generator, share func(drift.Bin) float64) {
	t.Helper()
	total, sum := 0, 0.0
	for _, bin := range bins {
		count := countMatches(bin.Condition, rows, values)
		if math.Abs(share(bin)-float64(count)/float64(rows)) > 0.005 {
			t.Errorf("bin %q has the share %v, but matches %d of %d rows", bin.Label, share(bin), count, rows)
		}
		total += count
		sum += share(bin)
	}
	if total != rows || math.Abs(sum-1) > 1e-9 || len(bins) > 26 {
		t.Errorf("%d bins match %d of %d rows, and their shares add up to %v", len(bins), total, rows, sum)
	}
}

func TestCompareLearnsFromHistory(t *testing.T) {
	const rows = 500
	calm := summarizeColumn(rows, 1, ordinary)
	weekend := summarizeColumn(rows, 1, spread(5, 7))
	broken := summarizeColumn(rows, 1, mix(6, noValue, ordinary))
	empty := summarizeColumn(0, 1, nil)
	days := func(count int, summary *drift.Summary) []*drift.Summary {
		return slices.Repeat([]*drift.Summary{summary}, count)
	}
	week := append(days(6, calm), weekend)
	tests := map[string]struct {
		history []*drift.Summary
		current *drift.Summary
		want    drift.Status
		known   bool
	}{
		"weekly pattern":            {slices.Repeat(week, 4), weekend, drift.Usual, true},
		"one week":                  {week, weekend, drift.Usual, true},
		"six days":                  {week[1:], weekend, drift.Drifted, false},
		"days without rows":         {append(days(22, empty), days(6, calm)...), calm, drift.Usual, false},
		"no weekly pattern":         {days(28, calm), weekend, drift.Drifted, true},
		"fourth day of an incident": {append(days(25, calm), days(3, broken)...), broken, drift.Drifted, true},
		"day after an incident":     {append(days(25, calm), days(3, broken)...), calm, drift.Usual, true},
		"no history":                {nil, calm, drift.TooFewRows, false},
		"no rows":                   {week, empty, drift.TooFewRows, true},
		"few rows":                  {week, summarizeColumn(20, 1, ordinary), drift.TooFewRows, true},
		"few rows, all missing":     {week, summarizeColumn(20, 1, noValue), drift.Drifted, true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			report := drift.Compare(test.current, test.history)
			if report.Verdict != test.want || report.VariationKnown != test.known {
				t.Errorf("got %s and VariationKnown %t, want %s and %t",
					report.Verdict, report.VariationKnown, test.want, test.known)
			}
			if wantNote := !test.known || test.want == drift.TooFewRows; wantNote != (len(report.Notes) > 0) {
				t.Errorf("got the notes %q", report.Notes)
			}
		})
	}
}

// draw returns one of some categories at random. With isSkewed, their shares follow Zipf's law.
func draw(random *rand.Rand, prefix string, categories int, isSkewed bool) generator {
	zipf := rand.NewZipf(random, 1.1, 10, uint64(categories-1))
	return func(int) drift.Value {
		if isSkewed {
			return drift.Category(fmt.Sprint(prefix, zipf.Uint64()))
		}
		return drift.Category(fmt.Sprint(prefix, random.IntN(categories)))
	}
}

// summarizeDays returns summaries of independent rows.
func summarizeDays(days, rows int, values generator) []*drift.Summary {
	summaries := make([]*drift.Summary, days)
	for i := range summaries {
		summaries[i] = summarizeColumn(rows, 1, values)
	}
	return summaries
}

func TestCompareChecksAllCategories(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const rows = 4000
	random := rand.New(rand.NewPCG(1, 1))
	for _, categories := range []int{25, 30, 60, 200, 5000} {
		usual := draw(random, "r", categories, false)
		skewed := draw(random, "r", categories, true)
		for _, days := range []int{1, 7} {
			history, skewedHistory := summarizeDays(days, rows, usual), summarizeDays(days, rows, skewed)
			for name, test := range map[string]struct {
				history []*drift.Summary
				current generator
				want    string
			}{
				"unchanged":        {history, usual, "as usual"},
				"unchanged skewed": {skewedHistory, skewed, "as usual"},
				"all replaced":     {history, draw(random, "R", categories, false), "a new category in 100 % of rows"},
				"some new":         {skewedHistory, mix(3, draw(random, "R", 20, false), skewed), "a new category in "},
			} {
				got := onlyFinding(t, drift.Compare(summarizeColumn(rows, 1, test.current), test.history))
				if !strings.HasPrefix(got.Sentence, test.want) {
					t.Errorf("%s, %d categories, %d days: got %s: %s", name, categories, days, got.Verdict, got.Sentence)
				}
			}
		}
	}

	half := draw(random, "r", 100, false)
	history := summarizeDays(1, rows, draw(random, "r", 200, false))
	got := onlyFinding(t, drift.Compare(summarizeColumn(rows, 1, half), history))
	if !strings.HasSuffix(got.Sentence, "moved to other categories") || countMatches(*got.Condition, rows, half) == 0 {
		t.Errorf("half of the categories are gone: got %s: %s", got.Verdict, got.Sentence)
	}
}

func TestCompareChecksRareClasses(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	random := rand.New(rand.NewPCG(1, 1))
	for _, values := range [][3]generator{
		{always(0), always(1), always(0)},
		{always(0), always(1), always(2)},
		{cycle("ok"), cycle("fraud"), cycle("ok")},
	} {
		flags := func(share float64) generator {
			return func(i int) drift.Value {
				if random.Float64() < share {
					return values[1](i)
				}
				return mix(9, values[0], values[2])(i)
			}
		}
		for _, test := range []struct {
			usual, current float64
			rows           int
			want           drift.Status
		}{
			{0.04, 0, 2000, drift.Drifted},
			{0.004, 0.045, 2000, drift.Drifted},
			{0.003, 0, 10_000, drift.Drifted},
			{0.04, 0.04, 2000, drift.Usual},
			{0.004, 0, 500, drift.Usual},
			{0.04, 0.06, 10_000, drift.Usual},
		} {
			for _, days := range []int{1, 7} {
				history := summarizeDays(days, test.rows, flags(test.usual))
				got := onlyFinding(t, drift.Compare(summarizeColumn(test.rows, 1, flags(test.current)), history))
				if got.Verdict != test.want {
					t.Errorf("%v, %+v, %d days: got %s: %s", values[1](0), test, days, got.Verdict, got.Sentence)
				}
			}
		}
	}
}

func TestCompareKeepsReportingLastingFault(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const rows = 1000
	random := rand.New(rand.NewPCG(1, 1))
	normal := func(int) drift.Value { return drift.Number(5 + random.NormFloat64()) }
	flags := func(int) drift.Value { return drift.Number(math.Floor(random.Float64() + 0.04)) }
	colors := draw(random, "c", 4, false)
	for name, test := range map[string]struct {
		healthy, broken generator
		// reason is empty for a change that becomes usual.
		reason drift.Reason
	}{
		"stuck":           {normal, always(0), drift.ReasonStuck},
		"partly stuck":    {normal, mix(3, always(0), normal), drift.ReasonStuck},
		"stuck category":  {colors, cycle("c1"), drift.ReasonStuck},
		"no more flags":   {flags, always(0), drift.ReasonStuck},
		"missing":         {normal, noValue, drift.ReasonMissing},
		"partly missing":  {mix(1, noValue, normal), mix(3, noValue, normal), drift.ReasonMissing},
		"quoted":          {normal, unique(""), drift.ReasonType},
		"no more strings": {colors, normal, drift.ReasonType},
		"shifted":         {ordinary, spread(5, 7), ""},
		"new":             {noValue, normal, ""},
		"next month":      {always(3), always(4), ""},
	} {
		healthy, broken := summarizeDays(24, rows, test.healthy), summarizeDays(28, rows, test.broken)
		today := summarizeColumn(rows, 1, test.broken)
		for _, brokenDays := range []int{4, 13, 22, 26, 27, 28} {
			got := onlyFinding(t, drift.Compare(today, slices.Concat(healthy[:28-brokenDays], broken[:brokenDays])))
			want := test.reason
			if brokenDays == drift.HistoryDays {
				want = ""
			}
			advice := fmt.Sprintf("also on %d earlier days. If this is intended, accept it with --reference", brokenDays)
			if got.Reason != want || strings.HasSuffix(got.Sentence, advice) != (want != "") {
				t.Errorf("%s for %d days: got %s: %s", name, brokenDays, got.Verdict, got.Sentence)
			}
		}
	}
}

func TestCompareTellsLastingFaultFromPattern(t *testing.T) {
	summaries := map[rune]*drift.Summary{
		'.': summarizeColumn(500, 1, ordinary),
		'/': summarizeColumn(500, 1, mix(4, noValue, ordinary)),
		'X': summarizeColumn(500, 1, noValue),
		'S': summarizeColumn(500, 1, unique("")),
		'%': summarizeColumn(500, 1, mix(7, noValue, ordinary)),
		'0': summarizeColumn(500, 1, always(0)),
		'1': summarizeColumn(500, 1, always(1)),
		'2': summarizeColumn(500, 1, always(2)),
	}
	// The last day is evaluated.
	for days, want := range map[string]drift.Status{
		"..X":                           drift.Drifted,
		"....XXXXX":                     drift.Drifted,
		"........../XXXXXXXXXXXXXXXXXX": drift.Drifted,
		"..XXXXXXXXXX.XXXXXXXXXXXXXXXX": drift.Drifted,
		"..........X.X.X.X.X.X.X.X.X.X": drift.Drifted,
		"XXXXXX..........XXXXXXXXXXXXX": drift.Drifted,
		"....................XXXXXXXX.": drift.Usual,
		"..........SSSSSSSS...........": drift.Usual,
		"..XX.....XX.....XX.....XX..X":  drift.Usual,
		".XXXXXX.XXXXXX.XXXXXX.XXXXXX":  drift.Usual,
		// A fault that has returned.
		"...X..........XXXXXXXXXXXXXXX": drift.Drifted,
		".../..........///////////////": drift.Drifted,
		".....0000000000....0000000000": drift.Drifted,
		".....SSSSSSSSSS....SSSSSSSSSS": drift.Drifted,
		"XXXXXXXXXX....XXXXXXXXXXXXXXX": drift.Drifted,
		"..XX.....XX":                   drift.Usual,
		"XXXX...XXXXXXXXXXXX...XXXXXXX": drift.Usual,
		// A fault in all rows of a column that varies widely, and a stale cache.
		"..%%.....%%.....%%.....XXXXXX": drift.Drifted,
		"..................01201201201": drift.Drifted,
		// A holiday in another time zone, and the canary of a version.
		"0000000000..00000000000000000": drift.Usual,
		"1111111111....222222222222222": drift.Usual,
	} {
		var history []*drift.Summary
		for _, day := range days {
			history = append(history, summaries[day])
		}
		last := len(history) - 1
		if got := onlyFinding(t, drift.Compare(history[last], history[:last])); got.Verdict != want {
			t.Errorf("%s: got %s: %s", days, got.Verdict, got.Sentence)
		}
	}
}

func TestCompareDiscountsAlikeRowsOfRequest(t *testing.T) {
	perRequest := func(values generator) generator {
		return func(i int) drift.Value { return values(i / 100) }
	}
	tests := map[string]struct {
		usual, current generator
		want           drift.Status
	}{
		"independent rows": {ordinary, spread(4.4, 6.4), drift.Drifted},
		"alike rows":       {perRequest(ordinary), perRequest(spread(4.4, 6.4)), drift.TooFewRows},
		"broken requests": {ordinary, func(i int) drift.Value { return mix(2, noValue, ordinary)(i/100 + 10*i) },
			drift.Drifted},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			reference := []*drift.Summary{summarizeColumn(3000, 100, test.usual)}
			got := onlyFinding(t, drift.Compare(summarizeColumn(3000, 100, test.current), reference))
			if got.Verdict != test.want {
				t.Errorf("got %s (%s), want %s", got.Verdict, got.Sentence, test.want)
			}
		})
	}
}

func TestCompareNamesExactlyBrokenFeatures(t *testing.T) {
	summarize := func(random *rand.Rand, isBroken bool) *drift.Summary {
		var sample drift.Sample
		for i := range 2000 {
			numbers := make([]float64, 8)
			for j := range numbers {
				numbers[j] = 5 + random.NormFloat64()
			}
			if isBroken {
				numbers[1] *= 1.6
				numbers[3] = 0
			}
			output := drift.Number(numbers[0] + numbers[1])
			cells := []drift.Cell{{Column: drift.Column{Name: "0", Output: true}, Value: output}}
			for j, number := range numbers {
				if !isBroken || j != 5 {
					column := drift.Column{Name: strconv.Itoa(j)}
					cells = append(cells, drift.Cell{Column: column, Value: drift.Number(number)})
				}
			}
			sample.Add(strconv.Itoa(i/50), cells)
		}
		return sample.Summarize()
	}
	want := []drift.Column{{Name: "1"}, {Name: "3"}, {Name: "5"}, {Name: "0", Output: true}}
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		var got []drift.Column
		report := drift.Compare(summarize(random, true), []*drift.Summary{summarize(random, false)})
		for _, finding := range report.Drifted() {
			got = append(got, finding.Column)
		}
		if !slices.Equal(got, want) {
			t.Errorf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

func TestSampleIsBounded(t *testing.T) {
	var long drift.Sample
	for i := range drift.MaxRows + 1 {
		if added := long.Add("", nil); added != (i < drift.MaxRows) {
			t.Fatalf("Add of row %d returned %t", i, added)
		}
	}

	// Each sample omits another column, which must not look as if it vanished.
	wide := func(first int) *drift.Summary {
		var cells []drift.Cell
		for i := range drift.MaxColumns + 1 {
			name := fmt.Sprint((first + i) % (drift.MaxColumns + 1))
			cells = append(cells, drift.Cell{Column: drift.Column{Name: name}, Value: drift.Number(1)})
		}
		var sample drift.Sample
		for range 200 {
			sample.Add("", cells)
		}
		return sample.Summarize()
	}
	report := drift.Compare(wide(0), []*drift.Summary{wide(1)})
	if report.Verdict != drift.Partial || len(report.Findings) != drift.MaxColumns-1 {
		t.Errorf("got %s with %d findings", report.Verdict, len(report.Findings))
	}
}

func TestCompareReportsAllNewCategories(t *testing.T) {
	usual := cycle("de", "fr", "it")
	// with replaces the first rows.
	with := func(counts ...int) generator {
		return func(i int) drift.Value {
			end := 0
			for category, count := range counts {
				if end += count; i < end {
					return drift.Category("new-" + strconv.Itoa(category))
				}
			}
			return usual(i)
		}
	}
	for name, test := range map[string]struct {
		rows     int
		current  generator
		sentence string
		// matches is 0 unless the column has drifted.
		matches int
	}{
		"several":      {1000, with(120, 60, 50), "a new category in 23 % of rows, usually 0 %", 230},
		"several rare": {1000, with(30, 5, 5), "a new category in 4 % of rows, usually 0 %", 40},
		"one":          {1000, with(120), `equal to "new-0" in 12 % of rows, usually 0 %`, 120},
		"an outlier":   {1000, with(700, 1), `stuck at "new-0" in 70 % of rows, usually 0 %`, 700},
		"too few rows": {204, with(3, 3, 3, 3, 3, 3, 3, 2), "a new category in 11 % of rows, usually 0 %; too few rows", 0},
		"too rare":     {204, with(1, 1), "as usual", 0},
	} {
		history := summarizeDays(7, test.rows, usual)
		got := onlyFinding(t, drift.Compare(summarizeColumn(test.rows, 1, test.current), history))
		matches := 0
		if got.Verdict == drift.Drifted {
			matches = countMatches(*got.Condition, test.rows, test.current)
		}
		if !strings.HasPrefix(got.Sentence, test.sentence) || matches != test.matches {
			t.Errorf("%s: got %q for %d rows, want %q for %d", name, got.Sentence, matches, test.sentence, test.matches)
		}
	}
}
