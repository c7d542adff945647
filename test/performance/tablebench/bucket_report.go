/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/sidenote-dev/sidenote/test/performance/tablebench/slowproxy"
)

const (
	wallTime  = "wall s"
	serverCPU = "CPU s"
	// peakMemory is the peak since the server's start, so it includes the earlier steps of a task.
	peakMemory      = "peak MiB"
	catalogRequests = "to catalog"
	// storesCPU includes the catalog's server, and proxyCPU the rest of this program.
	storesCPU = "MinIO CPU s"
	proxyCPU  = "proxy CPU s"
)

var bucketColumns = []string{
	wallTime, serverCPU, peakMemory, slowproxy.Requests, slowproxy.List, slowproxy.Get, slowproxy.Head, slowproxy.Other,
	slowproxy.Downloaded, slowproxy.Uploaded, slowproxy.Connections, catalogRequests, storesCPU, proxyCPU,
}

// bucketReport collects the figures and the answers of all steps.
type bucketReport struct {
	samples []sample
	// answers has the first answer to each step.
	answers map[string]string
}

// sample is one measurement of a row for a build.
type sample struct {
	row, program string
	figures      figures
	err          error
}

func (r *bucketReport) add(row, program string, measured figures, err error) {
	if err != nil {
		err = fmt.Errorf("%s, %s: %w", row, program, err)
	}
	r.samples = append(r.samples, sample{row, program, measured, err})
}

func (r *bucketReport) checkAnswer(stepName, answer string) error {
	if r.answers == nil {
		r.answers = map[string]string{}
	}
	first, isKnown := r.answers[stepName]
	if !isKnown || answer == first {
		r.answers[stepName] = answer
		return nil
	}
	same := 0
	for same < min(len(answer), len(first)) && answer[same] == first[same] {
		same++
	}
	return fmt.Errorf("the answer differs from byte %d on: got %.200q, and earlier %.200q",
		same, answer[same:], first[same:])
}

// medians returns no figures if the program has no sample of the row.
func (r *bucketReport) medians(row, program string) (result figures, err error) {
	rounds := bench{samples: map[string][]float64{}}
	for _, s := range r.samples {
		if s.row == row && s.program == program {
			err = errors.Join(err, s.err)
			for _, column := range bucketColumns {
				rounds.samples[column] = append(rounds.samples[column], s.figures[column])
			}
		}
	}
	return rounds.medians(), err
}

// print returns the errors of all samples. It also prints the figures of a failed step, such as a page's timeout.
func (r *bucketReport) print(w io.Writer) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	printLine := func(row, label string, cell func(column string) string) {
		fmt.Fprintf(out, "%s\t%s", row, label)
		for _, column := range bucketColumns {
			fmt.Fprint(out, "\t", cell(column))
		}
		fmt.Fprintln(out)
	}
	var failures []error
	printProgram := func(row, program string) figures {
		label := program
		result, err := r.medians(row, program)
		if err != nil {
			failures = append(failures, err)
			label += " FAILED"
		}
		if len(result) > 0 {
			printLine(row, label, func(column string) string { return formatWithZero(result[column]) })
		}
		return result
	}

	printLine("", "", func(column string) string { return column })
	for i, s := range r.samples {
		if slices.ContainsFunc(r.samples[:i], func(earlier sample) bool { return earlier.row == s.row }) {
			continue
		}
		before, after := printProgram(s.row, baseline), printProgram(s.row, current)
		if len(before) > 0 && len(after) > 0 {
			printLine("", "ratio", func(column string) string {
				if before[column] == 0 {
					return ""
				}
				return formatWithZero(after[column] / before[column])
			})
		}
	}
	return errors.Join(append(failures, out.Flush())...)
}

func formatWithZero(value float64) string {
	if value < 0.0001 {
		return "0"
	}
	return format(value)
}
