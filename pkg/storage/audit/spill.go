/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"encoding/binary"
	"fmt"
	"os"

	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
)

const (
	idBytes     = len(seal.RowID{})
	entryBytes  = idBytes + len(seal.Hash{})
	recordBytes = entryBytes + 4
)

// spill divides entries into partitions, and moves them to a temporary file whenever its buffers are full. Each entry
// has an origin, which is a number of the caller's.
type spill[K comparable] struct {
	dir              string
	maxBufferedBytes int

	partitions    map[K]*partition
	bufferedBytes int
	// file is nil until it is needed.
	file      *os.File
	fileBytes int64
}

// partition has its records in the chunks of the file, followed by the buffer.
type partition struct {
	chunks []chunk
	buffer []byte
}

type chunk struct {
	offset int64
	length int
}

func newSpill[K comparable](options *Options) *spill[K] {
	return &spill[K]{dir: options.TempDir, maxBufferedBytes: options.BufferBytes, partitions: make(map[K]*partition)}
}

func (s *spill[K]) add(key K, entry seal.Entry, origin int) error {
	p := s.partitions[key]
	if p == nil {
		p = &partition{}
		s.partitions[key] = p
	}
	p.buffer = append(p.buffer, entry.ID[:]...)
	p.buffer = append(p.buffer, entry.Hash[:]...)
	p.buffer = binary.LittleEndian.AppendUint32(p.buffer, uint32(origin))
	s.bufferedBytes += recordBytes
	if s.bufferedBytes < s.maxBufferedBytes {
		return nil
	}
	if err := s.writeBuffers(); err != nil {
		return fmt.Errorf("write hashes to a temporary file: %w", err)
	}
	return nil
}

func (s *spill[K]) writeBuffers() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.dir, ".sidenote-verify-"); err != nil {
			return err
		}
		// A crash then leaves nothing behind. Windows refuses, so close tries again.
		_ = os.Remove(s.file.Name())
	}
	for _, p := range s.partitions {
		if len(p.buffer) == 0 {
			continue
		}
		if _, err := s.file.Write(p.buffer); err != nil {
			return err
		}
		p.chunks = append(p.chunks, chunk{offset: s.fileBytes, length: len(p.buffer)})
		s.fileBytes += int64(len(p.buffer))
		p.buffer = nil
	}
	s.bufferedBytes = 0
	return nil
}

// each calls visit with the entries of a partition in the order of their addition, and stops at its first error.
func (s *spill[K]) each(key K, visit func(entry seal.Entry, origin int) error) error {
	p := s.partitions[key]
	if p == nil {
		return nil
	}
	for _, c := range p.chunks {
		records := make([]byte, c.length)
		if _, err := s.file.ReadAt(records, c.offset); err != nil {
			return fmt.Errorf("read hashes from a temporary file: %w", err)
		}
		if err := eachRecord(records, visit); err != nil {
			return err
		}
	}
	return eachRecord(p.buffer, visit)
}

func eachRecord(records []byte, visit func(seal.Entry, int) error) error {
	for ; len(records) > 0; records = records[recordBytes:] {
		entry := seal.Entry{ID: seal.RowID(records), Hash: seal.Hash(records[idBytes:])}
		if err := visit(entry, int(binary.LittleEndian.Uint32(records[entryBytes:]))); err != nil {
			return err
		}
	}
	return nil
}

func (s *spill[K]) close() {
	if s.file != nil {
		_ = s.file.Close() // Its content is no longer needed.
		_ = os.Remove(s.file.Name())
	}
}
