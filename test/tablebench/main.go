/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Tablebench benchmarks the inference table side by side with an earlier commit, the baseline.
//
// It runs the sidenote binaries of both, and gets CPU time and peak memory from the kernel. Each figure comes from a
// new process, whose caches are cold. The kernel's page cache is not. It reports a figure only after checking the
// answer. The processes inherit the environment, including GOGC and GOMEMLIMIT.
//
// Run it from the root of a clone that has the baseline commit. It requires Linux. The data should be on a real disk.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/sidenote-dev/sidenote/test/tablebench/traffic"
)

const (
	// targetRows is the size of a busy day for which the targets are set.
	targetRows = 1_000_000
	// minRows fills the first page of each table.
	minRows = 10_000
)

// options holds the command-line flags.
type options struct {
	dir         string
	rows        int
	builds      string
	workloads   string
	reuseTables bool
}

// figures are the measurements of one build, by their names in the report.
type figures map[string]float64

// workloads measure one build.
var workloads = map[string]func(*bench, context.Context) (figures, error){
	"month":       (*bench).measureMonth,
	"three-teams": (*bench).measureThreeTeams,
	"day":         (*bench).measureDay,
	"ingest":      (*bench).measureIngest,
	"sessions":    (*bench).measureSessions,
	"year":        (*bench).measureYear,
	"usage":       (*bench).measureUsage,
	"scores":      (*bench).measureScores,
	"curve":       (*bench).measureCurve,
}

// bench measures one build at one size.
type bench struct {
	build
	// dir holds the tables, and the figures of the baseline.
	dir string
	// rows is the size of a busy day. The other tables of chats shrink with it.
	rows   int
	corpus *traffic.Corpus
}

func main() {
	log.SetFlags(log.Ltime)
	var opts options
	flag.StringVar(&opts.dir, "dir", "bin/tablebench", "`directory` for the tables, and for the baseline's figures, "+
		"which later runs reuse")
	flag.IntVar(&opts.rows, "rows", targetRows, "`number` of exchanges of a busy day. A month has 3/10 of it")
	flag.StringVar(&opts.builds, "builds", baseline+","+current, "comma-separated `names`")
	flag.StringVar(&opts.workloads, "workloads", "month,three-teams,day,ingest,sessions,year",
		"comma-separated `names`. There is also curve, which grows the current build's table to ten busy days, "+
			"scores, and usage, which needs DuckDB in python3")
	flag.BoolVar(&opts.reuseTables, "reuse-tables", false, "keep the current build's tables from the last run, "+
		"if only queries have changed")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, opts); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, opts options) error {
	if opts.rows < minRows {
		return fmt.Errorf("invalid -rows %d: must be at least %d", opts.rows, minRows)
	}
	names := strings.Split(opts.workloads, ",")
	for _, name := range names {
		if workloads[name] == nil {
			return fmt.Errorf("invalid workload %q: must be one of %s", name, slices.Sorted(maps.Keys(workloads)))
		}
	}
	corpus, err := traffic.ReadCorpus(ctx)
	if err != nil {
		return err
	}

	// A workload that fails does not cost the figures of the others.
	var failures []error
	results := map[string]figures{baseline: {}, current: {}}
	for buildName := range strings.SplitSeq(opts.builds, ",") {
		if results[buildName] == nil {
			return fmt.Errorf("invalid build %q: must be %s or %s", buildName, baseline, current)
		}
		build := build{name: buildName}
		if err := build.compile(ctx, opts.dir); err != nil {
			return fmt.Errorf("compile the %s build: %w", build.name, err)
		}
		dir := filepath.Join(opts.dir, strconv.Itoa(opts.rows), build.name)
		if build.name == current && !opts.reuseTables {
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		b := &bench{build: build, dir: dir, rows: opts.rows, corpus: corpus}
		for _, name := range names {
			measured, err := b.measure(ctx, name)
			if err != nil {
				failures = append(failures, fmt.Errorf("%s with the %s build: %w", name, b.name, err))
			}
			log.Printf("%s with the %s build: %v, error: %v", name, b.name, measured, err)
			maps.Copy(results[b.name], measured)
		}
	}
	err = printReport(os.Stdout, results[baseline], results[current], opts.rows == targetRows)
	return errors.Join(append(failures, err)...)
}

// measure runs a workload, unless the baseline's figures are left from an earlier run.
func (b *bench) measure(ctx context.Context, workload string) (figures, error) {
	path := filepath.Join(b.dir, workload+".json")
	if saved, err := os.ReadFile(path); err == nil {
		var measured figures
		err := json.Unmarshal(saved, &measured)
		return measured, err
	}

	measured, err := workloads[workload](b, ctx)
	if err != nil || b.name != baseline {
		return measured, err
	}
	encoded, err := json.Marshal(measured)
	if err != nil {
		return nil, err
	}
	return measured, os.WriteFile(path, encoded, 0o600)
}
