/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/sidenote-dev/sidenote/test/performance/tablebench/slowproxy"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	storesScript = tableModule + "/internal/stores/run.sh"
	// keepVariable tells storesScript where to keep its data, and this program that the stores are running.
	keepVariable = "STORES_KEEP"

	// The network namespace of storesScript keeps these ports free.
	minioAddress, slowMinioAddress     = "127.0.0.1:9000", "127.0.0.1:9100"
	catalogAddress, slowCatalogAddress = "127.0.0.1:8181", "127.0.0.1:8281"

	// yearPrefix makes a task read the year instead of the month.
	yearPrefix = "year/"
	monthTasks = "search,lookup,usage,moving,erase,catalog,directory,flush,memory,live,score,idle,drift,peers"
	yearTasks  = "year/search,year/lookup,year/aggregate,year/report,year/erase,year/page,year/common," +
		"year/retention,year/catalog,year/peers"
)

// bucketSuite measures the table server on MinIO, behind a delay.
type bucketSuite struct {
	// dir holds the tables, and the data of the stores.
	dir    string
	teams  int
	corpus *traffic.Corpus
	// watchTime is how long a live tab stays open.
	watchTime      time.Duration
	minio, catalog *slowproxy.Proxy
	report         bucketReport
}

// runBucketSuite compiles the builds, and then starts this program again beside the stores, without a network.
func runBucketSuite(ctx context.Context, args []string) error {
	var suite bucketSuite
	flags := flag.NewFlagSet("bucket", flag.ExitOnError)
	dir := flags.String("dir", "bin/bucketbench", "`directory` for the programs, and for data that later runs reuse")
	baselineRef := flags.String("baseline", "", baselineUsage)
	taskNames := flags.String("tasks", monthTasks+","+yearTasks, "comma-separated `names`")
	rounds := flags.Int("rounds", 1, "`number` of turns that each build has at each task")
	flags.IntVar(&suite.teams, "teams", traffic.MaxTeams, "`number` of teams, with 100 chats a day each on average")
	flags.DurationVar(&suite.watchTime, "watch", time.Minute, "time for a live tab. An idle server gets 5 times as much")
	_ = flags.Parse(args) // It exits after an error.

	tasks := strings.Split(*taskNames, ",")
	for _, name := range tasks {
		if bucketTasks[strings.TrimPrefix(name, yearPrefix)] == nil {
			return fmt.Errorf("invalid task %q: must be one of %s, optionally after %s",
				name, slices.Sorted(maps.Keys(bucketTasks)), yearPrefix)
		}
	}
	root, err := filepath.Abs(*dir)
	if err != nil {
		return err
	}
	suite.dir = filepath.Join(root, strconv.Itoa(suite.teams))
	builds, err := newBuilds(ctx, root, *baselineRef)
	if err != nil {
		return err
	}
	if os.Getenv(keepVariable) == "" {
		return suite.restartBesideStores(ctx, builds, args)
	}

	var turns []*bucketTurn
	for _, b := range builds {
		b.serverPath = b.program("sidenote-table")
		turns = append(turns, &bucketTurn{bucketSuite: &suite, build: b})
	}
	return suite.run(ctx, turns, tasks, *rounds)
}

func (s *bucketSuite) restartBesideStores(ctx context.Context, builds []*build, args []string) error {
	for _, b := range builds {
		if err := b.compile(ctx, ".", "./"+generator); err != nil {
			return err
		}
		if err := b.compile(ctx, tableModule, ".", "./"+uploader); err != nil {
			return err
		}
	}
	if err := s.discardOldData(); err != nil {
		return err
	}
	installDir, err := filepath.Abs("bin/stores")
	if err != nil {
		return err
	}
	// MinIO's scanner would take CPU time from the table server, and direct I/O would add the disk's latency.
	env := append(os.Environ(), keepVariable+"="+s.path("stores"), "_MINIO_SCANNER=off", "MINIO_API_ODIRECT=off")
	return syscall.Exec(storesScript, append([]string{storesScript, installDir, os.Args[0], "bucket"}, args...), env)
}

func (s *bucketSuite) run(ctx context.Context, turns []*bucketTurn, tasks []string, rounds int) (err error) {
	if s.corpus, err = traffic.ReadCorpus(ctx); err != nil {
		return err
	}
	if s.minio, err = slowproxy.Start(slowMinioAddress, minioAddress); err != nil {
		return err
	}
	if s.catalog, err = slowproxy.Start(slowCatalogAddress, catalogAddress); err != nil {
		return err
	}
	// A task that fails does not cost the figures of the others.
	var failures []error
	for _, task := range tasks {
		for range rounds {
			for _, turn := range turns {
				if err := turn.run(ctx, task); err != nil {
					failures = append(failures, fmt.Errorf("%s with the %s build: %w", task, turn.name, err))
				}
			}
			slices.Reverse(turns)
		}
	}
	fmt.Printf("A request takes at least %s.\n\n", slowproxy.Delay)
	return errors.Join(append(failures, s.report.print(os.Stdout))...)
}

// readCounters returns the totals of the proxies, and of the CPU time that a real bucket would not take from a server.
func (s *bucketSuite) readCounters() figures {
	counters := figures(s.minio.Counts())
	counters[catalogRequests] = s.catalog.Counts()[slowproxy.Requests]
	counters[proxyCPU] = (&server{pid: os.Getpid()}).cpuTime().Seconds()
	// The PID namespace hides the machine's other processes. Unlike cpuTime, stat includes the threads that have ended.
	const nameField, userField, systemField, ticksPerSecond = 1, 13, 14, 100
	for _, path := range glob("/proc/[0-9]*/stat") {
		stat, _ := os.ReadFile(path)
		fields := strings.Fields(string(stat))
		isStore := len(fields) > systemField && slices.Contains([]string{"(minio)", "(java)"}, fields[nameField])
		if isStore {
			user, _ := strconv.ParseFloat(fields[userField], 64)
			system, _ := strconv.ParseFloat(fields[systemField], 64)
			counters[storesCPU] += (user + system) / ticksPerSecond
		}
	}
	return counters
}

// startMeter returns a function that reports the wall time and the growth of the counters since this call.
func (s *bucketSuite) startMeter() func() figures {
	before, start := s.readCounters(), time.Now()
	return func() figures {
		result := figures{wallTime: time.Since(start).Seconds()}
		for name, value := range s.readCounters() {
			result[name] = value - before[name]
		}
		return result
	}
}

// bucketTurn is one build's turn at a task.
type bucketTurn struct {
	*bucketSuite
	*build
	task string
	// period is month or year, and chats are its exchanges.
	period string
	chats  traffic.Chats
}

func (t *bucketTurn) run(ctx context.Context, task string) error {
	name, isYear := strings.CutPrefix(task, yearPrefix)
	t.task = task
	t.period, t.chats = "month", t.month()
	if isYear {
		t.period, t.chats = "year", t.year()
	}
	if err := t.generate(ctx, t.tableDir(), t.chats, "-open", unmergedTime.String()); err != nil {
		return err
	}
	log.Printf("the %s of the %s build has %d chats in %d files (%.0f MB)",
		t.period, t.name, t.chats.Count, len(parquetFiles(t.tableDir())), tableMegabytes(t.tableDir()))
	return bucketTasks[name](t, ctx)
}

// step is one row of the report. Steps with the same name must get the same answer, for one period, in each build and storage.
type step struct {
	name string
	run  func(context.Context, *server) (answer string, err error)
}

// serve measures some steps on one new server, which has its own copy of a table.
func (t *bucketTurn) serve(ctx context.Context, newStorage storage, steps ...step) error {
	flags, err := t.resetStorage(ctx, newStorage)
	if err != nil {
		return err
	}
	return t.measure(ctx, flags, steps...)
}

// measure starts a server on the current volume. The start is a step too, so that no work can hide in it.
func (t *bucketTurn) measure(ctx context.Context, flags []string, steps ...step) error {
	readMeter := t.startMeter()
	_, err := t.withServer(ctx, t.path("volume"), func(s *server) error {
		var cpuBefore time.Duration
		for _, step := range append([]step{waitStep("start", 0)}, steps...) {
			answer, err := step.run(ctx, s)
			used := usage{cpu: s.cpuTime() - cpuBefore, peakMemoryBytes: s.peakMemoryBytes()}
			t.record(step.name, readMeter(), used, answer, err)
			readMeter, cpuBefore = t.startMeter(), s.cpuTime()
		}
		return nil
	}, flags...)
	return err
}

func (t *bucketTurn) record(stepName string, measured figures, used usage, answer string, err error) {
	measured[serverCPU], measured[peakMemory] = used.cpu.Seconds(), used.peakMebibytes()
	if err == nil {
		err = t.report.checkAnswer(t.period+": "+stepName, answer)
	}
	log.Printf("%s: %s with the %s build: %.2f s, %.0f requests, an answer of %d bytes, error: %v",
		t.task, stepName, t.name, measured[wallTime], measured[slowproxy.Requests], len(answer), err)
	t.report.add(t.task+": "+stepName, t.name, measured, err)
}
