/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package printer prints exchanges for find, tail, show and erase.
package printer

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// NewJSON returns a function that prints each hit as a line of JSON.
func NewJSON(out io.Writer) func(table.Hit) error {
	type line struct {
		*table.Exchange
		Snippets []table.Snippet `json:"snippets,omitempty"`
	}
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return func(hit table.Hit) error {
		return encoder.Encode(line{Exchange: hit.Exchange, Snippets: hit.Snippets})
	}
}

// NewText returns a function that prints each hit as [FormatHit] formats it.
func NewText(out io.Writer, sort table.Sort) func(table.Hit) error {
	return func(hit table.Hit) error {
		return PrintWithHeading(out, hit.Exchange, FormatHit(hit, sort))
	}
}

// PrintWithHeading prints text, which describes the exchange x. On a terminal, the first line is red for a failure,
// yellow for a WebSocket or gRPC stream whose messages were not logged one by one, and otherwise bold.
func PrintWithHeading(out io.Writer, x *table.Exchange, text string) error {
	style := terminal.Bold
	switch {
	case x.HasFailed() && !x.IsCancelled():
		style = terminal.Red
	case x.Unsplit != "":
		style = terminal.Yellow
	}
	heading, details, _ := strings.Cut(text, "\n")
	return terminal.WriteSection(out, style, heading, details)
}

// FormatHit returns a heading, and a line each for the input, the snippets, the output and the scores.
func FormatHit(hit table.Hit, sort table.Sort) string {
	x := hit.Exchange
	heading := FormatHeading(x)
	if isInHeading := slices.Contains([]string{"", "time", "duration_ms", "status"}, sort.By); !isInHeading {
		heading += "  " + strutil.Preview(sort.Describe(x))
	}
	if hit.Resent > 0 {
		heading += "  (resent in " + strutil.Count(hit.Resent, "later turn") + ")"
	}

	var inputs, others, outputs []string
	for _, snippet := range hit.Snippets {
		line := formatField(snippet.Place, markSnippet(snippet))
		switch snippet.Place {
		case "input":
			inputs = append(inputs, line)
		case "output":
			outputs = append(outputs, line)
		default:
			others = append(others, line)
		}
	}
	if input := table.Excerpt(x.Input); input != "" && inputs == nil {
		inputs = []string{formatField("input", strutil.PreviewEnds(input))}
	}
	if output := table.Excerpt(roundPredictions(x)); output != "" && outputs == nil {
		outputs = []string{formatField("output", strutil.Preview(output))}
	}
	if len(x.Scores) > 0 {
		outputs = append(outputs, formatField("scores", formatScores(x.Scores)))
	}
	if x.Unsplit != "" {
		outputs = append(outputs, formatField("warning", table.ExplainUnsplit(x.Unsplit)))
	}
	return heading + "\n" + strings.Join(slices.Concat(inputs, others, outputs), "")
}

// longFraction matches a JSON number with five decimals or more, together with what precedes it.
var longFraction = regexp.MustCompile(`[\[,:]\s*-?\d+\.\d{5,}([eE][-+]?\d+)?`)

// roundPredictions returns the output of an exchange, with the numbers of a predictive model rounded as in the web UI.
func roundPredictions(x *table.Exchange) string {
	if x.FinishReason != "" || rows.Prediction(x.Output) == "" {
		return x.Output
	}
	return longFraction.ReplaceAllStringFunc(x.Output, func(match string) string {
		number, _ := strconv.ParseFloat(strings.TrimSpace(match[1:]), 64) // An overflow gives an infinity.
		return match[:1] + rows.RoundPrediction(number)
	})
}

// formatScores returns one NAME=VALUE pair per score name, such as: helpful=0.5  topic=billing.
func formatScores(scores []table.Score) string {
	var pairs []string
	for name, value := range scoring.Values(scores) {
		pairs = append(pairs, name+"="+value)
	}
	slices.Sort(pairs)
	return strings.Join(pairs, "  ")
}

func formatField(name, text string) string {
	return fmt.Sprintf("  %-11s  %s\n", name, text)
}

// markSnippet returns a snippet's text with each match in «guillemets». Colors would be lost in a pipe or a log.
func markSnippet(snippet table.Snippet) string {
	var marked strings.Builder
	position := 0
	for _, mark := range snippet.Marks {
		// Check the bounds, because the marks come from a remote server.
		if position <= mark.Start && mark.Start <= mark.End && mark.End <= len(snippet.Text) {
			marked.WriteString(snippet.Text[position:mark.Start] + "«" + snippet.Text[mark.Start:mark.End] + "»")
			position = mark.End
		}
	}
	return marked.String() + snippet.Text[position:]
}

// FormatHeading returns one line with the short ID, time, outcome, service, component, model and path of an exchange.
func FormatHeading(x *table.Exchange) string {
	fields := []string{table.ShortID(x), x.Time.Time().Local().Format(time.DateTime), formatOutcome(x)}
	names := slices.Compact([]string{x.Service, x.Model, x.Path})
	names[0] = hop.NewOrigin(x).Name()
	for _, name := range names {
		if name != "" {
			fields = append(fields, strutil.Preview(name))
		}
	}
	return strings.Join(fields, "  ")
}

func formatOutcome(x *table.Exchange) string {
	var outcome string
	switch {
	case x.Failed == nil:
		outcome = "pending"
	case x.IsCancelled():
		outcome = "cancelled"
	case *x.Failed && x.GRPCError() != "":
		outcome = x.GRPCError()
	case *x.Failed && x.Status/100 == 2:
		outcome = strconv.FormatInt(x.Status, 10) + " broken"
	case x.Status != 0:
		outcome = strconv.FormatInt(x.Status, 10)
	case *x.Failed: // KServe's logger reports no status.
		outcome = "failed"
	default:
		outcome = "ok"
	}
	if x.DurationMS != nil {
		outcome += " in " + format.Milliseconds(*x.DurationMS)
	}
	return outcome
}
