/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// resultFileName is the file that --save writes.
	resultFileName = "results.parquet"

	// uploadTimeout is how long the server may take to accept one result, or the report.
	uploadTimeout = time.Minute
)

var errUploadTimeout = errors.New("the table server did not respond in time")

// resultFile writes the results of a replay to a temporary file, which replaces the previous results on commit.
type resultFile struct {
	*fsync.AtomicFile
	writer *block.Writer
}

// createResultFile creates a file that only the current user can read.
func createResultFile(dir string) (*resultFile, error) {
	if err := fsync.MkdirAll(fsync.Disk{}, dir); err != nil {
		return nil, fmt.Errorf("cannot use --save: %w", err)
	}
	file, err := fsync.CreateAtomic(fsync.Disk{}, filepath.Join(dir, resultFileName))
	if err != nil {
		return nil, fmt.Errorf("cannot use --save: %w", err)
	}
	return &resultFile{AtomicFile: file, writer: block.NewWriter(file, table.ReplayFile)}, nil
}

// add appends a result. After an error, the file can only be discarded.
func (f *resultFile) add(result *table.Exchange) error {
	if err := f.writer.Append(result); err != nil {
		return fmt.Errorf("save the results: %w", err)
	}
	return nil
}

// finish adds the report, and commits the file.
func (f *resultFile) finish(summary []byte) error {
	f.writer.SetProperty(block.ReportProperty, string(summary))
	if err := f.writer.Close(); err != nil {
		return fmt.Errorf("save the results: %w", err)
	}
	if err := f.Commit(); err != nil {
		return fmt.Errorf("save the results: %w", err)
	}
	return nil
}

// resultUpload streams the results of a replay to a table server. If that fails or stalls, it drops the remaining
// results, so that the replay can go on.
type resultUpload struct {
	results chan *table.Exchange
	// summary is the replay's report as JSON. It is set before results is closed.
	summary []byte
	cancel  context.CancelCauseFunc

	// name and err are valid once done is closed.
	done chan struct{}
	name string
	err  error
}

// startResultUpload starts an upload that outlives ctx, so that an interrupted replay is shown too.
func startResultUpload(ctx context.Context, saver api.ReplaySaver) *resultUpload {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	u := &resultUpload{results: make(chan *table.Exchange), cancel: cancel, done: make(chan struct{})}

	results := func(yield func(*table.Exchange, error) bool) {
		for {
			select {
			case result, isOpen := <-u.results:
				if !isOpen || !yield(result, nil) {
					return
				}
			case <-ctx.Done():
				yield(nil, ctx.Err())
				return
			}
		}
	}
	go func() {
		defer close(u.done)
		u.name, u.err = saver.SaveReplay(ctx, results, func() []byte { return u.summary })
		if u.err != nil && ctx.Err() != nil {
			u.err = context.Cause(ctx)
		}
	}()
	return u
}

func (u *resultUpload) add(result *table.Exchange) {
	select {
	case u.results <- result:
	case <-u.done:
	case <-time.After(uploadTimeout):
		u.abort(errUploadTimeout)
	}
}

// commit ends the upload, and returns the name of the replay or the error that ended the upload earlier.
func (u *resultUpload) commit(summary []byte) (string, error) {
	u.summary = summary
	close(u.results)
	select {
	case <-u.done:
	case <-time.After(uploadTimeout):
		u.abort(errUploadTimeout)
	}
	return u.name, u.err
}

// discard makes the server drop the results. It does nothing after a commit.
func (u *resultUpload) discard() {
	u.abort(context.Canceled)
}

func (u *resultUpload) abort(cause error) {
	u.cancel(cause)
	<-u.done
}
