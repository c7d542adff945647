/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spool_test

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/spool"
)

const plenty = 1 << 30

// made returns an event whose data follow from its number.
func made(number uint64, size int) *event.Event {
	e := event.New([]event.Attribute{{Name: "id", Value: fmt.Sprint(number)}, {Name: "team", Value: "東京"}},
		"text/plain", bytes.Repeat([]byte{byte(number)}, size))
	event.SetSequence(e, number)
	return e
}

func open(t *testing.T, directory string, limit int64) *spool.Spool {
	t.Helper()
	s, err := spool.Open(directory, limit)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// records are the events with these numbers, for one file.
func records(size int, numbers ...uint64) (all []spool.Record) {
	for _, n := range numbers {
		all = append(all, spool.Record{Sequence: n, Event: made(n, size)})
	}
	return all
}

func write(t *testing.T, s *spool.Spool, numbers ...uint64) {
	t.Helper()
	if err := s.Write(records(1000, numbers...)); err != nil {
		t.Fatal(err)
	}
}

// readAll reads what there is, ends it, and checks that each event is as it was written.
func readAll(t *testing.T, s *spool.Spool) (numbers []uint64) {
	t.Helper()
	for file, bytes := s.Next(); file != nil; file, bytes = s.Next() {
		for _, r := range s.Read(file) {
			bytes -= r.Bytes()
			want := made(r.Sequence, len(r.Event.Data()))
			if got, want := fmt.Sprint(r.Event), fmt.Sprint(want); got != want {
				t.Fatalf("event %d came back as %.200s", r.Sequence, got)
			}
			numbers = append(numbers, r.Sequence)
			s.Ack(file)
		}
		if bytes < 0 {
			t.Fatalf("the events hold %d bytes more than was said", -bytes)
		}
	}
	return numbers
}

func files(t *testing.T, directory string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(directory, "*.events"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestNewEventsDoNotWaitForOldOnes(t *testing.T) {
	directory := t.TempDir()
	s := open(t, directory, plenty)
	write(t, s, 1, 2)
	write(t, s, 3, 4)
	if got := fmt.Sprint(readAll(t, s)); got != "[3 4 1 2]" {
		t.Errorf("the events came back as %s", got)
	}
	if left := files(t, directory); len(left) > 0 || s.Stats().Unread != 0 || s.Stats().Bytes != 0 {
		t.Errorf("all events have ended, and %v is left: %+v", left, s.Stats())
	}
}

// TestALaterProcessHasWhatDidNotEnd, and counts no loss where events have ended.
func TestALaterProcessHasWhatDidNotEnd(t *testing.T) {
	directory := t.TempDir()
	s := open(t, directory, plenty)
	write(t, s, 1, 2, 3)
	write(t, s, 4, 5)
	write(t, s, 6, 7)
	newest, _ := s.Next()
	s.Read(newest)
	s.Ack(newest)
	next, _ := s.Next()
	s.Read(next)
	s.Ack(next)
	s.Ack(next)
	// Nobody closes it.
	s = open(t, directory, plenty)
	write(t, s, 8)
	if got := fmt.Sprint(readAll(t, s)); got != "[8 6 7 1 2 3]" {
		t.Errorf("the events came back as %s", got)
	}
	if stats := s.Stats(); stats.Recovered != 5 || stats.Lost != 0 {
		t.Errorf("five events were there, and none is lost: %+v", stats)
	}
}

func TestTheOldestMakeRoom(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const limit = 3 << 20
	s := open(t, t.TempDir(), limit)
	for n := range uint64(1000) {
		write(t, s, 4*n, 4*n+1, 4*n+2, 4*n+3)
		if bytes := s.Stats().Bytes; bytes > limit {
			t.Fatalf("the files have %d bytes", bytes)
		}
	}
	if err := s.Write(records(limit, 1)); err != nil {
		t.Fatal(err)
	}
	stats, kept := s.Stats(), readAll(t, s)
	if stats.Lost == 1 || stats.Lost+stats.Unread != 4001 || len(kept) != int(stats.Unread) || slices.Min(kept) != 4000-stats.Unread {
		t.Errorf("%d events came back, from %d on: %+v", len(kept), slices.Min(kept), stats)
	}
}

// TestDamage: whatever happens to a file, its own events are lost at most. They are counted, and no
// event comes back that wasn't written.
func TestDamage(t *testing.T) {
	for name, damage := range map[string]func(content []byte) []byte{
		"a flipped bit":        func(c []byte) []byte { c[rand.IntN(len(c))] ^= 1 << rand.IntN(8); return c },
		"zeros":                func(c []byte) []byte { clear(c[rand.IntN(len(c)):]); return c },
		"a short file":         func(c []byte) []byte { return c[:rand.IntN(len(c))] },
		"nothing in it":        func([]byte) []byte { return nil },
		"something else":       func(c []byte) []byte { return bytes.Repeat([]byte("x"), len(c)) },
		"something at its end": func(c []byte) []byte { return append(c, "something"...) },
	} {
		for range 20 {
			directory := t.TempDir()
			s := open(t, directory, plenty)
			for file := range uint64(3) {
				write(t, s, 3*file+1, 3*file+2, 3*file+3)
			}
			all := files(t, directory)
			victim := all[rand.IntN(len(all))]
			content, err := os.ReadFile(victim)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(victim, damage(content), 0o600); err != nil {
				t.Fatal(err)
			}
			s = open(t, directory, plenty)
			came := len(readAll(t, s))
			stats := s.Stats()
			if came < 6 || uint64(came)+stats.Lost != 9 || stats.Recovered != 9 {
				t.Errorf("%s: %d of 9 events came back: %+v", name, came, stats)
			}
		}
	}
}

func TestADiskThatFailsIsUsedAgain(t *testing.T) {
	directory := filepath.Join(t.TempDir(), "spool")
	s := open(t, directory, plenty)
	write(t, s, 1)
	readAll(t, s)
	if err := os.RemoveAll(directory); err != nil {
		t.Fatal(err)
	}
	if err := s.Write(records(10, 2)); err == nil {
		t.Error("there is no directory, and an event was written")
	}
	if err := os.Mkdir(directory, 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, s, 3)
	if got := fmt.Sprint(readAll(t, s)); got != "[3]" {
		t.Errorf("the events came back as %s", got)
	}
}

// TestKill kills processes while they write, one after the other. What each had written, the next one
// finds.
func TestKill(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const variable = "SPOOL_OF_THIS_TEST"
	if directory := os.Getenv(variable); directory != "" {
		s := open(t, directory, plenty)
		for n := uint64(os.Getpid()) << 20; ; n++ {
			if err := s.Write(records(rand.IntN(50_000), n)); err != nil {
				t.Fatal(err)
			}
			fmt.Println("wrote", n)
		}
	}
	directory, wrote := t.TempDir(), make(map[uint64]bool)
	for range 5 {
		writer := exec.Command(os.Args[0], "-test.run=^TestKill$")
		writer.Env = append(os.Environ(), variable+"="+directory)
		output, err := writer.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := writer.Start(); err != nil {
			t.Fatal(err)
		}
		var killed *time.Timer
		for lines := bufio.NewScanner(output); lines.Scan(); {
			if killed == nil { // It has begun.
				killed = time.AfterFunc(time.Duration(rand.IntN(int(50*time.Millisecond))), func() { _ = writer.Process.Kill() })
			}
			if text, ok := strings.CutPrefix(lines.Text(), "wrote "); ok {
				number, err := strconv.ParseUint(text, 10, 64)
				if err == nil { // The kill may have cut it.
					wrote[number] = true
				}
			}
		}
		_ = writer.Wait()
	}
	s := open(t, directory, plenty)
	came := readAll(t, s)
	for _, number := range came {
		delete(wrote, number)
	}
	t.Logf("%d events came back, %+v", len(came), s.Stats())
	if len(wrote) > 0 || len(came) == 0 || s.Stats().Lost > 0 {
		t.Errorf("%d events were written and are gone: %+v", len(wrote), s.Stats())
	}
}
