/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package spool keeps events on the pod's disk. They outlive the process, not the pod, so a write that
// the kernel has is safe enough: nothing is synced.
package spool

import (
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

const (
	pageBytes = 4 << 10
	// unfinished is the file that is being written.
	unfinished = "unfinished"
)

var errDamaged = errors.New("the file is damaged")

// Spool keeps events in the files of one directory. A file is written once, read once, and removed when all of its
// events have ended. It gets its name when it is whole: its number, how many events it has, and its checksum.
//
//	0000000000000001-64-8c2f1a07.events   the oldest
//	0000000000000002-17-5b9e44d1.events
//	unfinished
//
// Events come back from the newest file, so that they don't wait for those of a long outage. When the files reach
// the limit, the oldest goes.
//
// A Spool blocks as long as the disk does. It is not safe for concurrent use.
type Spool struct {
	directory string
	limit     int64
	files     []*Segment
	next      uint64
	stats     Stats
}

// Stats are counts of events since Open, and the bytes of all files.
type Stats struct {
	// Recovered were there at Open.
	Recovered uint64
	// Unread are on the disk alone. Lost were, and are gone.
	Unread, Lost uint64
	Bytes        int64
}

// Segment is one file.
type Segment struct {
	number, events uint64
	sum            uint32
	size           int64
	read           bool
	// left are the events that haven't ended.
	left uint64
}

func (f *Segment) name() string {
	return fmt.Sprintf("%016x-%d-%08x.events", f.number, f.events, f.sum)
}

// bytes is what the file takes on the disk.
func (f *Segment) bytes() int64 { return (f.size + pageBytes - 1) / pageBytes * pageBytes }

// Open opens a directory and finds what an earlier process left there. It makes the directory if there is
// none. Other files in it are left alone.
func Open(directory string, limit int64) (*Spool, error) {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return nil, fmt.Errorf("making the spool's directory: %w", err)
	}
	entries, err := os.ReadDir(directory)
	if err != nil {
		return nil, fmt.Errorf("reading the spool's directory: %w", err)
	}
	s := &Spool{directory: directory, limit: limit}
	for _, entry := range entries { // By name, so the oldest is the first.
		f := new(Segment)
		_, _ = fmt.Sscanf(entry.Name(), "%x-%d-%x", &f.number, &f.events, &f.sum)
		if info, err := entry.Info(); err == nil && entry.Name() == f.name() {
			f.size = info.Size()
			s.add(f)
		}
	}
	s.stats.Recovered = s.stats.Unread
	return s, nil
}

func (s *Spool) path(name string) string { return filepath.Join(s.directory, name) }

func (s *Spool) add(f *Segment) {
	f.left = f.events
	s.files, s.next = append(s.files, f), f.number+1
	s.stats.Unread += f.events
	s.stats.Bytes += f.bytes()
}

// Write writes a file. When it returns nil, a later process will find the events. Those that are larger than the
// whole spool are lost.
func (s *Spool) Write(records []Record) error {
	f := &Segment{number: s.next, events: uint64(len(records))}
	if err := f.write(s.path(unfinished), records); err != nil {
		_ = os.Remove(s.path(unfinished)) // It may have filled the disk.
		return fmt.Errorf("writing to the spool: %w", err)
	}
	if f.bytes() > s.limit {
		s.stats.Lost += f.events
		_ = os.Remove(s.path(unfinished))
		return nil
	}
	for s.stats.Bytes+f.bytes() > s.limit {
		s.Drop(s.files[0])
	}
	if err := os.Rename(s.path(unfinished), s.path(f.name())); err != nil {
		return fmt.Errorf("writing to the spool: %w", err)
	}
	s.add(f)
	return nil
}

func (f *Segment) write(path string, records []Record) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	content, sum := io.NewOffsetWriter(file, 0), crc32.NewIEEE()
	encoder := gob.NewEncoder(io.MultiWriter(content, sum))
	for _, r := range records {
		if err := encoder.Encode(r.toStored()); err != nil {
			return err
		}
	}
	f.sum = sum.Sum32()
	f.size, err = content.Seek(0, io.SeekCurrent)
	return err
}

// Next returns the file that is read next, and the memory that its events take at most. It returns nil if there
// is none.
func (s *Spool) Next() (*Segment, int64) {
	for _, f := range slices.Backward(s.files) {
		if !f.read {
			return f, f.size + int64(f.events)*event.Overhead(maxExtensions)
		}
	}
	return nil, 0
}

// Read reads the events of a file, the oldest first. If the file is damaged, they are lost.
func (s *Spool) Read(f *Segment) []Record {
	records, err := f.records(s.path(f.name()))
	if err != nil {
		s.Drop(f)
		return nil
	}
	f.read = true
	s.stats.Unread -= f.events
	return records
}

// Drop removes a file. Its events are lost, unless they were read.
func (s *Spool) Drop(f *Segment) {
	if !f.read {
		s.stats.Unread -= f.events
		s.stats.Lost += f.events
	}
	s.remove(f)
}

func (f *Segment) records(path string) (records []Record, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	// Only what is sound is decoded.
	sum := crc32.NewIEEE()
	if _, err := io.Copy(sum, file); err != nil {
		return nil, err
	}
	if sum.Sum32() != f.sum {
		return nil, errDamaged
	}
	decoder := gob.NewDecoder(io.NewSectionReader(file, 0, f.size))
	for range f.events {
		var r storedRecord
		if err := decoder.Decode(&r); err != nil {
			return nil, err
		}
		records = append(records, r.toRecord())
	}
	return records, nil
}

// Ack says that an event of a file is not needed any more.
func (s *Spool) Ack(f *Segment) {
	if f.left--; f.left == 0 {
		s.remove(f)
	}
}

func (s *Spool) remove(f *Segment) {
	if at := slices.Index(s.files, f); at >= 0 {
		s.files = slices.Delete(s.files, at, at+1)
		s.stats.Bytes -= f.bytes()
		_ = os.Remove(s.path(f.name()))
	}
}

// Stats returns the present figures.
func (s *Spool) Stats() Stats { return s.stats }
