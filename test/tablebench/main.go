/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Tablebench benchmarks the table server side by side with an earlier build, the baseline.
//
// It runs "sidenote table" as a child process with its default settings, sends it events over loopback HTTP, and gets
// CPU time and peak memory from the kernel. It reports a figure only after checking the work, such as the number of
// rows in the files or the hits of a search. The servers inherit the environment, including GOGC and GOMEMLIMIT.
//
// Run it from the repository root. It requires Linux. The data is in TMPDIR, which should be on a real disk.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
)

// options holds the command-line flags.
type options struct {
	baselineRef    string
	baselineBinary string
	currentBinary  string
	only           string
	chatCount      int
	historyCount   int
}

// figure is one measurement of one build.
type figure struct {
	name  string
	value float64
	unit  string
	// err is why there is no value.
	err error
}

// workload measures a build in an empty directory. It returns the same list of names for every build.
type workload struct {
	name    string
	measure func(ctx context.Context, b build, dir string) ([]figure, error)
}

func main() {
	log.SetFlags(0)
	var opts options
	flag.StringVar(&opts.baselineRef, "baseline-ref", "HEAD", "git `revision` from which to build the baseline")
	flag.StringVar(&opts.baselineBinary, "baseline", "", "`path` of a sidenote binary to use instead of -baseline-ref")
	flag.StringVar(&opts.currentBinary, "current", "", "`path` of a sidenote binary to use instead of the work tree")
	flag.StringVar(&opts.only, "only", "", "run only this `workload`: sessions, chats or history")
	flag.IntVar(&opts.chatCount, "chats", 100_000, "`number` of exchanges of 1 KB to ingest")
	flag.IntVar(&opts.historyCount, "history", 10_000_000, "`number` of exchanges in the table of 30 days")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, opts); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, opts options) error {
	if opts.chatCount < 1 || opts.historyCount < minHistoryCount {
		return fmt.Errorf("-chats must be at least 1, and -history at least %d", minHistoryCount)
	}
	text, err := readCorpus(ctx)
	if err != nil {
		return err
	}
	workloads := []workload{
		{"sessions", sessionsWorkload{text}.measure},
		{"chats", chatsWorkload{newChats(text), opts.chatCount}.measure},
		{"history", history{chats: newChats(text), count: opts.historyCount}.measure},
	}
	workloads = slices.DeleteFunc(workloads, func(w workload) bool { return opts.only != "" && opts.only != w.name })
	if len(workloads) == 0 {
		return fmt.Errorf("invalid -only %q: must be sessions, chats or history", opts.only)
	}

	workDir, err := os.MkdirTemp("", "sidenote-tablebench-")
	if err != nil {
		return fmt.Errorf("create work directory: %w", err)
	}
	defer os.RemoveAll(workDir)
	builds, err := prepareBuilds(ctx, opts, workDir)
	if err != nil {
		return err
	}

	var failures []error
	for _, w := range workloads {
		var results [2][]figure
		for i, b := range builds {
			log.Printf("measuring %s with the %s build", w.name, b.name)
			dir := filepath.Join(workDir, "table")
			if results[i], err = w.measure(ctx, b, dir); err != nil {
				return fmt.Errorf("%s with the %s build: %w", w.name, b.name, err)
			}
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
		failures = append(failures, printFigures(w.name, results[0], results[1]))
	}
	return errors.Join(failures...)
}

// prepareBuilds returns the baseline and the current build.
func prepareBuilds(ctx context.Context, opts options, workDir string) ([]build, error) {
	if opts.baselineBinary == "" {
		log.Printf("building the baseline from %s", opts.baselineRef)
		opts.baselineBinary = filepath.Join(workDir, "baseline")
		archive := filepath.Join(workDir, "source.tar")
		err := runCommands(ctx,
			[]string{"git", "archive", "--prefix=source/", "--output=" + archive, opts.baselineRef},
			[]string{"tar", "-xf", archive, "-C", workDir},
			goBuildCommand(filepath.Join(workDir, "source"), opts.baselineBinary))
		if err != nil {
			return nil, err
		}
	}
	if opts.currentBinary == "" {
		opts.currentBinary = filepath.Join(workDir, "current")
		if err := runCommands(ctx, goBuildCommand(".", opts.currentBinary)); err != nil {
			return nil, err
		}
	}

	return []build{{"baseline", opts.baselineBinary}, {"current", opts.currentBinary}}, nil
}

func goBuildCommand(moduleDir, output string) []string {
	return []string{"go", "-C", moduleDir, "build", "-trimpath", "-buildvcs=false", "-o", output, "./cmd/sidenote"}
}

// runCommands stops at the first command that fails.
func runCommands(ctx context.Context, commands ...[]string) error {
	for _, args := range commands {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s: %w", strings.Join(args, " "), err)
		}
	}
	return nil
}

// printFigures prints a table, and returns the reasons for the missing figures.
func printFigures(title string, baseline, current []figure) error {
	var failures []error
	format := func(buildName string, f figure) string {
		if f.err != nil {
			failures = append(failures, fmt.Errorf("%s build: %s: %w", buildName, f.name, f.err))
			return "failed"
		}
		return fmt.Sprintf("%.1f %s", f.value, f.unit)
	}

	out := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintf(out, "\n%s\tbaseline\tcurrent\tcurrent/baseline\n", title)
	for i, before := range baseline {
		after := current[i]
		ratio := ""
		if before.err == nil && after.err == nil {
			ratio = fmt.Sprintf("%.3f", after.value/before.value)
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\n", before.name, format("baseline", before), format("current", after), ratio)
	}
	fmt.Fprintln(out)
	return errors.Join(append(failures, out.Flush())...)
}
