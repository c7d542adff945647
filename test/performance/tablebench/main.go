/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Tablebench benchmarks the inference table alone, or side by side with the commit that -baseline names.
//
// It runs the sidenote binaries of both, and gets CPU time and peak memory from the kernel. Each figure comes from a
// new process, whose caches are cold. The kernel's page cache is not. It reports a figure only after checking the
// answer. The processes inherit the environment, including GOGC and GOMEMLIMIT.
//
// The speed of a machine drifts, so the builds take turns at each workload, and a figure is the median of the rounds.
//
// "tablebench bucket" measures the table in MinIO behind a delay instead. It has its own flags.
//
// Run it from the root of the repository. It requires Linux. The data should be on a real disk.
package main

import (
	"context"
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

	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	// targetRows is the size of a busy day for which the targets are set.
	targetRows = 1_000_000
	// minRows fills the first page of each table.
	minRows = 10_000

	baselineUsage = "Git `reference` of a commit to compare with"
)

// options holds the command-line flags.
type options struct {
	dir         string
	rows        int
	rounds      int
	baseline    string
	workloads   string
	reuseTables bool
}

// figures are the measurements of one build, by their names in the report.
type figures map[string]float64

// workloads measure one build.
var workloads = map[string]func(*bench, context.Context) (figures, error){
	"merge":       (*bench).measureMerge,
	"search":      (*bench).measureSearch,
	"peers":       (*bench).measurePeers,
	"erase":       (*bench).measureErase,
	"month":       (*bench).measureMonth,
	"three-teams": (*bench).measureThreeTeams,
	"day":         (*bench).measureDay,
	"ingest":      (*bench).measureIngest,
	"streams":     (*bench).measureStreams,
	"sessions":    (*bench).measureSessions,
	"year":        (*bench).measureYear,
	"usage":       (*bench).measureUsage,
	"charts":      (*bench).measureCharts,
	"hops":        (*bench).measureHops,
	"growth":      (*bench).measureGrowth,
	"labels":      (*bench).measureLabels,
	"scores":      (*bench).measureScores,
	"curve":       (*bench).measureCurve,
}

// bench measures one build at one size.
type bench struct {
	*build
	// dir holds the tables.
	dir string
	// rows is the size of a busy day. The other tables of chats shrink with it.
	rows   int
	corpus *traffic.Corpus
	// samples has the values of each figure, one for each round.
	samples map[string][]float64
}

func main() {
	log.SetFlags(log.Ltime)
	var opts options
	flag.StringVar(&opts.dir, "dir", "bin/tablebench", "`directory` for the programs and the tables")
	flag.IntVar(&opts.rows, "rows", targetRows, "`number` of exchanges of a busy day. A month has 3/10 of it")
	flag.IntVar(&opts.rounds, "rounds", 3, "`number` of turns that each build has at each workload")
	flag.StringVar(&opts.baseline, "baseline", "", baselineUsage)
	flag.StringVar(&opts.workloads, "workloads",
		"merge,search,peers,erase,month,three-teams,day,charts,ingest,streams,sessions,year,labels",
		"comma-separated `names`. There is also curve, which grows a table to ten busy days, "+
			"scores, charts, growth, hops and usage. The last four need DuckDB in python3, and peers also chDB")
	flag.BoolVar(&opts.reuseTables, "reuse-tables", false,
		"keep the tables from the last run, if only queries have changed")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if flag.Arg(0) == "bucket" {
		err = runBucketSuite(ctx, flag.Args()[1:])
	} else {
		err = run(ctx, opts)
	}
	if err != nil {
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

	builds, err := newBuilds(ctx, opts.dir, opts.baseline)
	if err != nil {
		return err
	}
	var benches []*bench
	for _, programs := range builds {
		b, err := newBench(ctx, programs, opts, corpus)
		if err != nil {
			return err
		}
		benches = append(benches, b)
	}

	// A workload that fails does not cost the figures of the others.
	var failures []error
	for _, name := range names {
		failures = append(failures, takeTurns(ctx, benches, name, opts.rounds))
	}
	results := map[string]figures{}
	for _, b := range benches {
		results[b.name] = b.medians()
	}
	err = printReport(os.Stdout, results[baseline], results[current], opts.rows == targetRows)
	return errors.Join(append(failures, err)...)
}

func newBench(ctx context.Context, programs *build, opts options, corpus *traffic.Corpus) (*bench, error) {
	b := &bench{
		build:   programs,
		dir:     filepath.Join(opts.dir, strconv.Itoa(opts.rows), programs.id()),
		rows:    opts.rows,
		corpus:  corpus,
		samples: map[string][]float64{},
	}
	if err := b.compile(ctx, ".", "./cmd/sidenote", "./cmd/agent", "./"+generator); err != nil {
		return nil, err
	}
	if !opts.reuseTables {
		if err := os.RemoveAll(b.dir); err != nil {
			return nil, err
		}
	}
	return b, os.MkdirAll(b.dir, 0o700)
}

// takeTurns runs a workload with each build in each round. The build that ends a round begins the next one.
func takeTurns(ctx context.Context, benches []*bench, workload string, rounds int) error {
	benches = slices.Clone(benches)
	for range rounds {
		for _, b := range benches {
			measured, err := workloads[workload](b, ctx)
			log.Printf("%s with the %s build: %v, error: %v", workload, b.name, measured, err)
			for name, value := range measured {
				b.samples[name] = append(b.samples[name], value)
			}
			if err != nil {
				return fmt.Errorf("%s with the %s build: %w", workload, b.name, err)
			}
		}
		slices.Reverse(benches)
	}
	return nil
}

func (b *bench) medians() figures {
	result := figures{}
	for name, values := range b.samples {
		result[name] = median(values)
	}
	return result
}

func median(values []float64) float64 {
	values = slices.Sorted(slices.Values(values))
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}
