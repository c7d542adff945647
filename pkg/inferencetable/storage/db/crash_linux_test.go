/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

const (
	// childVariable has a childTask as JSON, and makes the test binary a table that appends to itself.
	childVariable = "SIDENOTE_TEST_TABLE"
	refusedLine   = "refused"
	erasedPrefix  = "erased "

	childRetentionDays = 5
	expiredText        = "expired-question"
)

func TestMain(m *testing.M) {
	// Each of the thousands of tiny files takes buffers for all columns, and hardly any memory stays in use.
	debug.SetGCPercent(400)
	if encoded := os.Getenv(childVariable); encoded != "" {
		var task childTask
		exitIfFailed(json.Unmarshal([]byte(encoded), &task))
		runChild(task)
	}
	os.Exit(m.Run())
}

func exitIfFailed(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// childTask is what one process does. It never ends by itself.
type childTask struct {
	Dir string
	// It appends Count exchanges, from the number First on.
	First, Count int
	// Victims has the numbers of the exchanges that it erases.
	Victims []int
}

// datedExchange changes between two past days, so that one of them settles and is merged while the other gets rows.
// Every tenth exchange is too old to be retained.
func datedExchange(number int) exchangeSpec {
	spec := numberedExchange(number)
	spec.time = time.Now().AddDate(0, 0, -1-number/15%2)
	spec.request = "question-" + spec.id
	if isExpired(number) {
		spec.time = time.Now().AddDate(0, 0, -2*childRetentionDays)
		spec.request = expiredText
	}
	return spec
}

func isExpired(number int) bool {
	return number%10 == 0
}

// runChild flushes and merges all the time. It prints the number of each exchange that is acknowledged or erased.
func runChild(task childTask) {
	const senders = 4
	db, err := Open(Options{
		Dir: task.Dir, FlushInterval: 5 * time.Millisecond, SegmentBytes: 2000, RetentionDays: childRetentionDays,
	})
	exitIfFailed(err)
	ctx := context.Background()

	var sent atomic.Int64
	for range senders {
		go func() {
			for i := int(sent.Add(1)) - 1; i < task.Count; i = int(sent.Add(1)) - 1 {
				spec := datedExchange(task.First + i)
				for _, kind := range bothKinds {
					for db.Append(ctx, spec.event(kind, time.Now())) != nil {
						fmt.Println(refusedLine)
						time.Sleep(time.Millisecond)
					}
				}
				fmt.Println(spec.number)
			}
		}()
	}
	go func() {
		for _, number := range task.Victims {
			exitIfFailed(eraseAndExpire(ctx, db, number))
			fmt.Println(erasedPrefix + strconv.Itoa(number))
		}
	}()
	db.Run(ctx)
}

// eraseAndExpire also applies retention, for which Run would wait an hour.
func eraseAndExpire(ctx context.Context, db *DB, number int) error {
	result, err := db.Erase(ctx, erasure.Request{Filter: table.Filter{Text: datedExchange(number).request}})
	if err != nil {
		return err
	}
	if len(result.Remains) > 0 || len(result.Unreadable) > 0 {
		return fmt.Errorf("the erasure is incomplete: %+v", result)
	}
	return db.cleanUp(ctx, time.Now().UTC().Truncate(24*time.Hour))
}

// supervisor runs one child after another on a directory.
type supervisor struct {
	t   *testing.T
	dir string

	acked map[int]bool
	// kept has the acknowledged exchanges that neither an erasure nor retention may remove.
	kept map[int]bool
	// victims has the exchanges whose erasure has not ended, and erased those whose erasure has.
	victims, erased []int

	child  *exec.Cmd
	output *bufio.Scanner
}

func newSupervisor(t *testing.T) *supervisor {
	return &supervisor{t: t, dir: t.TempDir(), acked: make(map[int]bool), kept: make(map[int]bool)}
}

// start resends from the first exchange that was not acknowledged, so that there are duplicates.
func (s *supervisor) start(count int) {
	task := childTask{Dir: s.dir, First: 1, Count: count, Victims: s.victims}
	for s.acked[task.First] {
		task.First++
	}
	encoded, err := json.Marshal(task)
	check(s.t, err)
	s.child = exec.CommandContext(s.t.Context(), os.Args[0])
	s.child.Env = append(os.Environ(), childVariable+"="+string(encoded))
	s.child.Stderr = os.Stderr
	s.child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdout, err := s.child.StdoutPipe()
	check(s.t, err)
	check(s.t, s.child.Start())
	s.output = bufio.NewScanner(stdout)
}

// readLine reports whether the next line is an acknowledgement.
func (s *supervisor) readLine() bool {
	if !s.output.Scan() {
		s.t.Fatalf("the child has exited: %v", s.child.Wait())
	}
	return s.record(s.output.Text())
}

func (s *supervisor) record(line string) bool {
	if strings.HasPrefix(line, erasedPrefix) {
		s.erased = append(s.erased, s.victims[0])
		s.victims = s.victims[1:]
	}
	number, err := strconv.Atoi(line)
	if err != nil {
		return false
	}
	if !s.acked[number] && !isExpired(number) {
		s.kept[number] = true
	}
	s.acked[number] = true
	return true
}

func (s *supervisor) awaitAcks(count int) {
	for count > 0 {
		if s.readLine() {
			count--
		}
	}
}

func (s *supervisor) kill() {
	check(s.t, s.child.Process.Kill())
	for s.output.Scan() {
		s.record(s.output.Text())
	}
	if err := s.child.Wait(); s.child.ProcessState.Exited() {
		s.t.Fatalf("the child has exited: %v", err)
	}
}

// chooseVictim makes the next children erase a random exchange, until one has finished that.
func (s *supervisor) chooseVictim() {
	if kept := slices.Collect(maps.Keys(s.kept)); len(kept) > 0 {
		number := kept[rand.IntN(len(kept))]
		delete(s.kept, number)
		s.victims = append(s.victims, number)
	}
}

func (s *supervisor) checkRows(rows []*table.Exchange) {
	s.t.Helper()
	var ids []string
	for number := range s.kept {
		ids = append(ids, numberedExchange(number).id)
	}
	checkOnce(s.t, rows, ids)
}

func (s *supervisor) checkIsGone(text string) {
	s.t.Helper()
	if paths := findOnDisk(s.t, s.dir, text); len(paths) > 0 {
		s.t.Fatalf("%s is still in %q", text, paths)
	}
}

func (s *supervisor) hasMergedFile() bool {
	blocks, err := openReadOnly(s.t, s.dir, nil).files.listBlocks(s.t.Context(), allTimes)
	check(s.t, err)
	return slices.ContainsFunc(blocks, func(f file) bool { return f.name.Kind() == block.KindMerged })
}

// checkFinalFiles lets a last table finish what the children have begun, and then reads its files as others would.
func (s *supervisor) checkFinalFiles() {
	t := s.t
	db := openTable(t, Options{Dir: s.dir, RetentionDays: childRetentionDays})
	check(t, db.Flush(t.Context()))
	check(t, db.Compact(t.Context()))
	check(t, db.Tick(t.Context(), 0))
	check(t, db.Close())
	s.checkRows(flushedRows(t, s.dir))
	s.checkIsGone(expiredText)
	for _, number := range s.erased {
		s.checkIsGone(datedExchange(number).request)
	}
}

// A table is killed again and again while it flushes, merges, erases and applies retention, and is being read.
func TestKilledProcess(t *testing.T) {
	const minRounds, maxRounds, maxAcks = 10, 100, 40
	s := newSupervisor(t)
	hasMerged := false
	for round := 0; round < minRounds || !hasMerged; round++ {
		if round == maxRounds {
			t.Fatal("no child has merged files")
		}
		s.chooseVictim()
		s.start(maxAcks)
		s.awaitAcks(1 + rand.IntN(maxAcks))
		for round%3 == 2 && len(s.victims) > 0 {
			s.readLine()
		}
		if round%2 == 1 {
			s.checkRows(selectAll(t, openReadOnly(t, s.dir, nil)))
		}
		s.kill()

		s.checkRows(selectAll(t, openReadOnly(t, s.dir, nil)))
		if len(s.erased) > 0 {
			s.checkIsGone(datedExchange(s.erased[len(s.erased)-1]).request)
		}
		hasMerged = hasMerged || s.hasMergedFile()
	}
	s.checkFinalFiles()
}

func TestFullDisk(t *testing.T) {
	s := newSupervisor(t)
	s.start(math.MaxInt)
	limitFileSize := func(bytes uint64) {
		limit := &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}
		check(t, unix.Prlimit(s.child.Process.Pid, unix.RLIMIT_FSIZE, limit, nil))
	}

	s.awaitAcks(10)
	for range 5 {
		// This leaves room for a part of a record, but not for a whole one.
		limitFileSize(50)
		for s.readLine() {
			continue
		}
		limitFileSize(unix.RLIM_INFINITY)
		s.awaitAcks(10)
	}
	s.kill()
	s.checkFinalFiles()
}
