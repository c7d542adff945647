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
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
)

// largeLimit is a size limit that no test reaches.
const largeLimit = 1 << 30

// newEvent returns an event whose contents are derived from its sequence number.
func newEvent(sequence uint64, dataSize int) *event.Event {
	attributes := []event.Attribute{
		{Name: "id", Value: fmt.Sprint(sequence)},
		{Name: "team", Value: "東京"},
	}
	e := event.New(attributes, "text/plain", bytes.Repeat([]byte{byte(sequence)}, dataSize))
	event.SetSequence(e, sequence)
	return e
}

func newRecords(dataSize int, sequences ...uint64) []spool.Record {
	var records []spool.Record
	for _, sequence := range sequences {
		records = append(records, spool.Record{Sequence: sequence, Event: newEvent(sequence, dataSize)})
	}
	return records
}

func openSpool(t *testing.T, directory string, maxBytes int64) *spool.Spool {
	t.Helper()
	s, err := spool.Open(directory, maxBytes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func writeSegment(t *testing.T, s *spool.Spool, sequences ...uint64) {
	t.Helper()
	if _, err := s.Write(newRecords(1000, sequences...)); err != nil {
		t.Fatal(err)
	}
}

func newestUnread(s *spool.Spool) *spool.Segment {
	if unread := s.Unread(); len(unread) > 0 {
		return unread[len(unread)-1]
	}
	return nil
}

// readAllRecords reads, verifies and acknowledges all records, and returns their sequence numbers.
func readAllRecords(t *testing.T, s *spool.Spool) []uint64 {
	t.Helper()
	var sequences []uint64
	for {
		segment := newestUnread(s)
		if segment == nil {
			return sequences
		}

		var totalBytes int64
		for _, record := range s.Read(segment) {
			checkEventsEqual(t, record.Event, newEvent(record.Sequence, len(record.Event.Data())))
			totalBytes += record.Bytes()
			sequences = append(sequences, record.Sequence)
			s.Ack(segment)
		}
		if maxBytes := segment.MemoryBytes(); totalBytes > maxBytes {
			t.Fatalf("got records of %d bytes, want at most the %d of MemoryBytes", totalBytes, maxBytes)
		}
	}
}

func checkReadOrder(t *testing.T, s *spool.Spool, want ...uint64) {
	t.Helper()
	if got := readAllRecords(t, s); !slices.Equal(got, want) {
		t.Errorf("got sequence numbers %v, want %v", got, want)
	}
}

func listSegmentFiles(t *testing.T, directory string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(directory, "*.events"))
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func TestAcknowledgedSegmentsAreRemoved(t *testing.T) {
	directory := t.TempDir()
	s := openSpool(t, directory, largeLimit)
	writeSegment(t, s, 1, 2)
	writeSegment(t, s, 3, 4)

	checkReadOrder(t, s, 3, 4, 1, 2)

	if got := listSegmentFiles(t, directory); len(got) > 0 {
		t.Errorf("got files %v after acknowledging all events, want none", got)
	}
	if got := s.Stats(); got.Unread != 0 || got.Bytes != 0 {
		t.Errorf("got %+v, want Unread and Bytes to be 0", got)
	}
}

func TestOpenRecoversUnacknowledgedSegments(t *testing.T) {
	directory := t.TempDir()
	s := openSpool(t, directory, largeLimit)
	writeSegment(t, s, 1, 2, 3)
	writeSegment(t, s, 4, 5)
	writeSegment(t, s, 6, 7)

	// Acknowledge one event of the newest segment, and both events of the middle one.
	newest := newestUnread(s)
	s.Read(newest)
	s.Ack(newest)
	middle := newestUnread(s)
	s.Read(middle)
	s.Ack(middle)
	s.Ack(middle)

	// Reopen the directory as if the process had crashed.
	s.Close()
	s = openSpool(t, directory, largeLimit)
	writeSegment(t, s, 8)

	checkReadOrder(t, s, 8, 6, 7, 1, 2, 3)
	if got := s.Stats(); got.Recovered != 5 || got.Lost != 0 {
		t.Errorf("got %+v, want 5 recovered and 0 lost", got)
	}
}

func TestFullSpoolKeepsWhatItHas(t *testing.T) {
	const maxBytes = 100_000
	s := openSpool(t, t.TempDir(), maxBytes)
	written := 0
	for ; ; written++ {
		if _, err := s.Write(newRecords(10_000, uint64(written))); err != nil {
			break
		}
		if got := s.Stats().Bytes; got > maxBytes {
			t.Fatalf("got %d bytes on disk, want at most %d", got, maxBytes)
		}
	}

	if got := len(readAllRecords(t, s)); got == 0 || got != written || s.Stats().Lost != 0 {
		t.Errorf("got %d events and %+v, want all %d that were written", got, s.Stats(), written)
	}
}

// A corrupt segment loses at most its own events. They are counted, and Read never returns corrupt data.
func TestCorruptSegment(t *testing.T) {
	corruptions := map[string]func(content []byte) []byte{
		"flipped bit": func(content []byte) []byte {
			content[rand.IntN(len(content))] ^= 1 << rand.IntN(8)
			return content
		},
		"zeroed tail": func(content []byte) []byte {
			clear(content[rand.IntN(len(content)):])
			return content
		},
		"truncated":        func(content []byte) []byte { return content[:rand.IntN(len(content))] },
		"empty":            func([]byte) []byte { return nil },
		"overwritten":      func(content []byte) []byte { return bytes.Repeat([]byte("x"), len(content)) },
		"trailing garbage": func(content []byte) []byte { return append(content, "garbage"...) },
	}
	for name, corrupt := range corruptions {
		t.Run(name, func(t *testing.T) {
			for range 20 {
				directory := t.TempDir()
				s := openSpool(t, directory, largeLimit)
				writeSegment(t, s, 1, 2, 3)
				writeSegment(t, s, 4, 5, 6)
				writeSegment(t, s, 7, 8, 9)
				corruptRandomSegment(t, directory, corrupt)

				s.Close()
				s = openSpool(t, directory, largeLimit)
				readCount := uint64(len(readAllRecords(t, s)))
				if readCount < 6 {
					t.Errorf("got %d events, want at least the 6 of the intact segments", readCount)
				}
				if got := s.Stats(); got.Recovered != 9 || got.Lost != 9-readCount {
					t.Errorf("got %+v, want 9 recovered and %d lost", got, 9-readCount)
				}
			}
		})
	}
}

func corruptRandomSegment(t *testing.T, directory string, corrupt func(content []byte) []byte) {
	t.Helper()
	paths := listSegmentFiles(t, directory)
	path := paths[rand.IntN(len(paths))]
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, corrupt(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestWriteRecoversFromDiskError(t *testing.T) {
	directory := filepath.Join(t.TempDir(), "spool")
	s := openSpool(t, directory, largeLimit)
	writeSegment(t, s, 1)
	readAllRecords(t, s)

	if err := os.RemoveAll(directory); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Write(newRecords(10, 2)); err == nil {
		t.Error("got no error from Write without a directory, want one")
	}

	if err := os.Mkdir(directory, 0o700); err != nil {
		t.Fatal(err)
	}
	writeSegment(t, s, 3)
	checkReadOrder(t, s, 3)
}

// writerDirectoryEnv makes TestWritesSurviveKill act as the child process, and names its spool directory.
const writerDirectoryEnv = "SPOOL_TEST_WRITER_DIRECTORY"

// TestWritesSurviveKill kills several processes in turn while they write to the same directory. Every event for
// which Write had returned must be recovered.
func TestWritesSurviveKill(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	if directory := os.Getenv(writerDirectoryEnv); directory != "" {
		writeUntilKilled(t, directory)
	}

	directory := t.TempDir()
	var writtenSequences []uint64
	for range 5 {
		writtenSequences = append(writtenSequences, runAndKillWriter(t, directory)...)
	}

	s := openSpool(t, directory, largeLimit)
	recoveredSequences := readAllRecords(t, s)
	if len(recoveredSequences) == 0 {
		t.Fatal("got no events, want at least one")
	}
	for _, sequence := range writtenSequences {
		if !slices.Contains(recoveredSequences, sequence) {
			t.Errorf("event %d was written but not recovered", sequence)
		}
	}
	if got := s.Stats().Lost; got != 0 {
		t.Errorf("got %d lost events, want 0", got)
	}
}

// writeUntilKilled runs in the child process. It prints the sequence number of each event that it has written.
func writeUntilKilled(t *testing.T, directory string) {
	s := openSpool(t, directory, largeLimit)
	for sequence := uint64(os.Getpid()) << 20; ; sequence++ {
		if _, err := s.Write(newRecords(rand.IntN(50_000), sequence)); err != nil {
			t.Fatal(err)
		}
		fmt.Println("wrote", sequence)
	}
}

// runAndKillWriter starts a child process, kills it at a random time shortly after its first write, and returns the
// sequence numbers that it printed.
func runAndKillWriter(t *testing.T, directory string) []uint64 {
	t.Helper()
	writer := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	writer.Env = append(os.Environ(), writerDirectoryEnv+"="+directory)
	stdout, err := writer.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := writer.Start(); err != nil {
		t.Fatal(err)
	}

	var sequences []uint64
	var killTimer *time.Timer
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		if killTimer == nil {
			killTimer = time.AfterFunc(rand.N(50*time.Millisecond), func() { _ = writer.Process.Kill() })
		}
		digits, ok := strings.CutPrefix(lines.Text(), "wrote ")
		if !ok {
			continue
		}
		// The kill may have truncated the last line.
		if sequence, err := strconv.ParseUint(digits, 10, 64); err == nil {
			sequences = append(sequences, sequence)
		}
	}
	_ = writer.Wait()
	return sequences
}

// The lock file outlives its pod, and the next pod may run as another user.
func TestAnyUserCanOpenTheLockFile(t *testing.T) {
	directory := t.TempDir()
	openSpool(t, directory, largeLimit)
	info, err := os.Stat(filepath.Join(directory, "lock"))
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != 0o666 {
		t.Errorf("got the mode %s, want read and write access for all", got)
	}
}
