/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// These variables make the test binary a table that appends to itself.
const (
	childDirVariable   = "SIDENOTE_TEST_TABLE_DIR"
	childFirstVariable = "SIDENOTE_TEST_TABLE_FIRST"
	refusedLine        = "refused"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDirVariable); dir != "" {
		runChild(dir)
	}
	os.Exit(m.Run())
}

// runChild appends exchanges for ever, and flushes all the time. It prints the number of each that is acknowledged.
func runChild(dir string) {
	const senders = 4
	db, err := Open(Options{Dir: dir, FlushInterval: 5 * time.Millisecond, SegmentBytes: 2000})
	if err != nil {
		log.Fatal(err)
	}
	first, _ := strconv.Atoi(os.Getenv(childFirstVariable))
	var sent atomic.Int64
	for range senders {
		go func() {
			for {
				spec := numberedExchange(first + int(sent.Add(1)) - 1)
				spec.time = time.Now()
				for spec.appendTo(context.Background(), db) != nil {
					fmt.Println(refusedLine)
					time.Sleep(time.Millisecond)
				}
				fmt.Println(spec.number)
			}
		}()
	}
	db.Run(context.Background())
}

// supervisor runs one child after another on a directory.
type supervisor struct {
	t     *testing.T
	dir   string
	acked map[int]bool

	child  *exec.Cmd
	output *bufio.Scanner
}

// start resends from the first exchange that was not acknowledged, so that there are duplicates.
func (s *supervisor) start() {
	first := 1
	for s.acked[first] {
		first++
	}
	s.child = exec.CommandContext(s.t.Context(), os.Args[0])
	s.child.Env = append(os.Environ(), childDirVariable+"="+s.dir, childFirstVariable+"="+strconv.Itoa(first))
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
	number, err := strconv.Atoi(line)
	if err == nil {
		s.acked[number] = true
	}
	return err == nil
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
	_ = s.child.Wait() // It reports the signal.
}

func (s *supervisor) ackedIDs() (ids []string) {
	for number := range s.acked {
		ids = append(ids, numberedExchange(number).id)
	}
	return ids
}

func (s *supervisor) checkAllAreFlushedOnce() {
	check(s.t, openTable(s.t, Options{Dir: s.dir}).Close())
	checkOnce(s.t, flushedRows(s.t, s.dir), s.ackedIDs())
}

func TestKilledProcess(t *testing.T) {
	s := &supervisor{t: t, dir: t.TempDir(), acked: make(map[int]bool)}
	for range 10 {
		s.start()
		s.awaitAcks(1 + rand.IntN(40))
		s.kill()
		checkOnce(t, flushedRows(t, s.dir), nil)
		checkOnce(t, selectAll(t, openReadOnly(t, s.dir, nil)), s.ackedIDs())
	}
	s.checkAllAreFlushedOnce()
}

func TestFullDisk(t *testing.T) {
	s := &supervisor{t: t, dir: t.TempDir(), acked: make(map[int]bool)}
	s.start()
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
	s.checkAllAreFlushedOnce()
}
