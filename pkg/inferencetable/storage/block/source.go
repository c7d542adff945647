/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// formatError reports a malformed file. Its text never contains stored data.
type formatError string

const errCorrupt formatError = "truncated or corrupt Parquet file: restore or delete it"

func (e formatError) Error() string {
	return string(e)
}

// source reads a block's file for the duration of one call, and tells corruption from bucket errors.
type source struct {
	ctx   context.Context
	block *Block
	// readErr is the bucket's error, which parquet-go does not always pass on.
	readErr error
	// pageMemory accounts for the pages that the call holds. It is nil outside a request.
	pageMemory *membudget.Scope
	// isLargeReader is true while this call holds largeReader, the process-wide permit to read large pages.
	isLargeReader bool
}

// largeReader is a semaphore that lets one call at a time read large pages. Callers read several files at once, and
// cannot budget for such pages, because only the file reveals their size.
var largeReader = make(chan struct{}, 1)

// reserveLargePage reserves memory, and then waits until no other call of the process reads large pages.
func (s *source) reserveLargePage(bytes int64) error {
	if s.isLargeReader {
		// Do not wait for more memory while holding largeReader: its waiters hold memory, so that could deadlock.
		return nil
	}
	if err := s.pageMemory.ReserveAtLeast(s.ctx, bytes); err != nil {
		return err
	}
	select {
	case largeReader <- struct{}{}:
		s.isLargeReader = true
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

// release frees the memory that the call has reserved for pages, and its permit to read large pages.
func (s *source) release() {
	s.pageMemory.Release()
	if s.isLargeReader {
		<-largeReader
	}
}

// ReadAt implements [io.ReaderAt].
func (s *source) ReadAt(buffer []byte, offset int64) (int, error) {
	n := 0
	for n < len(buffer) {
		position := offset + int64(n)
		if position < 0 || position >= s.block.size {
			return n, io.EOF
		}
		part := s.block.partAt(position)
		length := int(min(int64(len(buffer)-n), part.End-position))
		if err := s.readPart(buffer[n:n+length], position, part); err != nil {
			return n, err
		}
		n += length
	}
	return n, nil
}

// readPart fills buffer from within a part of the file: see [objstore.PartReader].
func (s *source) readPart(buffer []byte, offset int64, part objstore.Range) error {
	if offset < 0 || offset > s.block.size-int64(len(buffer)) {
		return io.EOF
	}
	if tailOffset := s.block.size - int64(len(s.block.tail)); offset >= tailOffset {
		copy(buffer, s.block.tail[offset-tailOffset:])
	} else if n, err := objstore.ReadPart(s.ctx, s.block.reader, buffer, offset, part); n < len(buffer) {
		s.readErr = err
		return err
	}
	return nil
}

// decode calls run, and replaces its panics and errors with errors that never quote the file. run must only call
// parquet-go or a thriftScanner, or other code's bugs would be reported as corruption.
func (s *source) decode(run func() error) (err error) {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	defer func() {
		if recover() != nil {
			err = errCorrupt
		}
		if err != nil {
			err = s.explain(err)
		}
	}()
	return run()
}

// explain classifies a read failure as a bucket error, a cancellation, a lack of memory or an unreadable file.
func (s *source) explain(err error) error {
	if s.readErr != nil {
		return bucketError(s.block.path, s.readErr)
	}
	hasEnded := s.ctx.Err() != nil && errors.Is(err, s.ctx.Err())
	if hasEnded || errors.Is(err, table.ErrBusy) {
		return err
	}
	reason, isKnown := errors.AsType[formatError](err)
	if !isKnown {
		reason = errCorrupt
	}
	return &table.UnreadableError{File: s.block.path, Reason: string(reason)}
}

// bucketError marks the file as unreadable after an error such as a bad sector or denied access, so queries skip it.
func bucketError(name string, err error) error {
	if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
		return unreadable
	}
	blameless := []error{table.ErrUnavailable, table.ErrNotFound, context.Canceled, context.DeadlineExceeded}
	for _, target := range blameless {
		if errors.Is(err, target) {
			return fmt.Errorf("read %s: %w", name, err)
		}
	}
	return &table.UnreadableError{File: name, Reason: err.Error()}
}
