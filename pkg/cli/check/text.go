/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mitchellh/go-wordwrap"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

const (
	lineWidth = 100
	// messageColumn is where a message starts, after the status and the step.
	messageColumn = len("skip  subscriber  ")
	// maxLineNames is the number of models that a line names.
	maxLineNames = 3
)

var statusLabels = map[Status]struct {
	text  string
	style terminal.Style
}{
	OK:      {"ok  ", terminal.Green},
	Info:    {"info", terminal.Faint},
	Warning: {"WARN", terminal.Yellow},
	Failure: {"FAIL", terminal.Red},
	Skipped: {"skip", terminal.Yellow},
}

// WriteText writes one line for each result, wrapped at 100 columns, and a summary.
func (r *Report) WriteText(out io.Writer) error {
	var models []string
	for _, result := range r.Results {
		models = append(models, result.Models...)
	}
	slices.Sort(models)
	hasManyModels := len(slices.Compact(models)) > 1

	for _, result := range foldSkipped(r.Results) {
		if hasManyModels && len(result.Models) > 0 {
			result.Message = joinNames(result.Models, maxLineNames) + ": " + result.Message
		}
		label := statusLabels[result.Status]
		if err := terminal.WriteStyled(out, label.style, label.text); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "  %-10s  %s\n", result.Step, formatResult(result)); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(out, "\n%s\n", r.Summary())
	return err
}

// Summary returns one sentence about the whole report.
func (r *Report) Summary() string {
	var unseen []Step
	for _, result := range r.Results {
		if result.Status == Skipped && result.BlockedBy == "" {
			unseen = append(unseen, result.Step)
		}
	}
	unseen = slices.Compact(unseen)

	var counts []string
	if failures := r.Count(Failure); failures > 0 {
		counts = append(counts, strutil.Count(failures, "failure"))
	}
	if warnings := r.Count(Warning); warnings > 0 {
		counts = append(counts, strutil.Count(warnings, "warning"))
	}
	if len(unseen) > 0 {
		counts = append(counts, strutil.Count(len(unseen), "step")+" not checked")
	}

	summary := strings.Join(counts, ", ")
	switch r.Status {
	case Failure:
		first := findFunc(r.Results, func(result *Result) bool { return result.Status == Failure })
		return fmt.Sprintf("%s. Start with the step %s.", summary, first.Step)
	case Skipped:
		return "Incomplete: " + summary + ". No failure in the other steps."
	case Warning:
		return summary + ", no failure."
	case Info:
		return "No failure, but there is no model to check."
	default:
		return "No failure and no warning."
	}
}

// foldSkipped merges the results that were skipped for the same reason and the same models, so they print as one line.
func foldSkipped(results []Result) []Result {
	var folded []Result
	others := make(map[int][]string)
	for _, result := range results {
		i := slices.IndexFunc(folded, func(first Result) bool {
			isSame := first.Message == result.Message && slices.Equal(first.Models, result.Models)
			return isSame && first.Status == Skipped && result.Status == Skipped
		})
		if i < 0 {
			folded = append(folded, result)
		} else if result.Step != folded[i].Step {
			others[i] = append(others[i], string(result.Step))
		}
	}
	for i, steps := range others {
		folded[i].Message += " (also " + strings.Join(slices.Compact(steps), ", ") + ")"
	}
	return folded
}

// formatResult returns the message, and the remedy and the link if the result needs action.
func formatResult(result Result) string {
	text := wrap(result.Message, lineWidth-messageColumn)
	text = strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", messageColumn))

	// The remedy starts further left, so that commands and links fit.
	const fix, see, continued = "\n      fix:  ", "\n      see:  ", "\n            "
	if result.Remedy != "" {
		lines := strings.Split(result.Remedy, "\n")
		for i, line := range lines {
			// Do not wrap commands and YAML, so that they can be copied.
			if word, _, _ := strings.Cut(line, " "); word != "kubectl" && word != "sidenote" && word != "filter:" {
				lines[i] = strings.ReplaceAll(wrap(line, lineWidth+1-len(continued)), "\n", continued)
			}
		}
		text += fix + strings.Join(lines, continued)
	}
	if result.Link != "" {
		text += see + result.Link
	}
	return text
}

// wrap breaks text into lines at spaces. A word that is longer than width gets its own line.
func wrap(text string, width int) string {
	return wordwrap.WrapString(strings.Join(strings.Fields(text), " "), uint(width))
}

// joinNames returns "a, b, c", or "a and 99 more" for more than limit names.
func joinNames(names []string, limit int) string {
	if len(names) > limit {
		limit -= 2
	}
	return strutil.JoinFirst(names, limit)
}
