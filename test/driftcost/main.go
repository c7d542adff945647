/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Driftcost measures the CPU time and the peak memory of "sidenote drift" on the files of a table.
//
// The table has one day with -rows rows of 30 features, and as many in the -days before it. On the last day, one feature
// is shifted. Figures are reported only if the command names exactly that feature. evidently_drift.py measures Evidently
// on data of the same kind.
//
// It requires Linux. The table is in TMPDIR, and takes up to 1 GB.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/cli/exitstatus"
)

// options holds the command-line flags.
type options struct {
	binary    string
	writeDir  string
	rows      int
	batchRows int
	days      int
	runs      int
}

func main() {
	log.SetFlags(0)
	var opts options
	flag.StringVar(&opts.binary, "binary", "bin/sidenote", "`path` of the sidenote binary")
	flag.StringVar(&opts.writeDir, "write", "", "only write the table to this `directory`")
	flag.IntVar(&opts.rows, "rows", 1_000_000, "`number` of rows on each side")
	flag.IntVar(&opts.batchRows, "batch", 100, "`number` of rows in a request")
	flag.IntVar(&opts.days, "days", drift.HistoryDays, "`number` of days over which the reference rows are spread")
	flag.IntVar(&opts.runs, "runs", 3, "`number` of measurements")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, opts); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, opts options) error {
	if opts.batchRows < 1 || opts.days < 1 || opts.days > drift.HistoryDays || opts.rows/opts.batchRows < opts.days {
		return fmt.Errorf("-days must be from 1 to %d, and each day needs a request of -batch rows", drift.HistoryDays)
	}
	if opts.writeDir != "" {
		return writeTable(ctx, opts)
	}

	dir, err := os.MkdirTemp("", "sidenote-driftcost-")
	if err != nil {
		return fmt.Errorf("create work directory: %w", err)
	}
	defer os.RemoveAll(dir)
	// The kernel reports a child's peak memory as at least that of its parent, so this process must stay small.
	writer := exec.CommandContext(ctx, "/proc/self/exe", append(os.Args[1:], "-write", dir)...)
	writer.Stderr = os.Stderr
	if err := writer.Run(); err != nil {
		return fmt.Errorf("write table: %w", err)
	}

	for range opts.runs {
		if err := measure(ctx, opts, dir); err != nil {
			return err
		}
	}
	return nil
}

func measure(ctx context.Context, opts options, dir string) error {
	command := exec.CommandContext(ctx, opts.binary, "drift", "--from", dir, "--output", "json",
		"--since", lastDay.Format(time.RFC3339), "--until", lastDay.AddDate(0, 0, 1).Format(time.RFC3339))
	var stderr bytes.Buffer
	command.Stderr = &stderr
	output, err := command.Output()
	if exit, hasExited := errors.AsType[*exec.ExitError](err); !hasExited || exit.ExitCode() != exitstatus.Finding {
		return errors.Join(fmt.Errorf("sidenote drift did not report drift: %s", &stderr), err)
	}

	var result drift.Result
	if err := json.Unmarshal(output, &result); err != nil {
		return fmt.Errorf("decode report: %w", err)
	}
	drifted := result.Drifted()
	isComplete := len(result.Findings) == features+1 && result.ReferencePeriods == opts.days && len(result.Problems) == 0
	if !isComplete || len(drifted) != 1 || drifted[0].Name != fmt.Sprint("feature_", shiftedFeature) {
		return fmt.Errorf("wrong report: %s", output)
	}

	state := command.ProcessState
	fmt.Printf("%.1f s of CPU, %d MiB at the peak; sampled %d rows of %d requests against %d rows\n",
		(state.UserTime() + state.SystemTime()).Seconds(), state.SysUsage().(*syscall.Rusage).Maxrss>>10,
		result.Rows, result.SampledExchanges, result.ReferenceRows)
	return nil
}
