/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// progressRows is how many rows are read between two reports of progress.
const progressRows = 256

// file is a listed version of a Parquet file. It is scanned at most once.
type file struct {
	bucket objstore.Bucket
	object objstore.Object
	name   block.Name

	// These are the results of the scan. hash is zero if the file is unreadable.
	isScanned bool
	hash      seal.Hash
	problem   string
}

// fileDay is the rows of one day in a file whose name has no day.
type fileDay struct {
	file *file
	day  seal.Day
}

// refresh lists the files, and then reads the new seals.
func (a *Auditor) refresh(ctx context.Context) error {
	for _, c := range a.chains {
		c.settle()
	}
	known := make(map[objstore.Object]*file)
	for _, files := range a.files {
		for _, f := range files {
			known[f.object] = f
		}
	}

	a.files = make(map[seal.Day][]*file)
	for _, bucket := range a.options.Buckets {
		if cached, isCached := bucket.(objstore.Invalidator); isCached {
			cached.Invalidate()
		}
		objects, err := bucket.List(ctx, block.DayPrefix)
		if err != nil {
			return fmt.Errorf("list the files: %w", err)
		}
		for _, object := range objects {
			name, err := block.ParseName(object.Name)
			if err != nil {
				continue // It is a seal, which no query reads.
			}
			f := known[object]
			if f == nil || f.bucket != bucket {
				f = &file{bucket: bucket, object: object, name: name}
			}
			day := seal.FileDay(name.Day())
			a.files[day] = append(a.files[day], f)
		}
	}

	for _, c := range a.chains {
		seals, _, err := c.ReadFrom(ctx, c.lastSequence()+1)
		if err != nil {
			return fmt.Errorf("read the new seals: %w", err)
		}
		a.addSeals(c, seals)
	}
	return nil
}

// listedFiles returns the files that can have rows of a day.
func (a *Auditor) listedFiles(day seal.Day) []*file {
	if day == seal.AnyDay {
		return a.files[day]
	}
	return slices.Concat(a.files[day], a.files[seal.AnyDay])
}

// findSuperseded returns the files that queries ignore.
func findSuperseded(ctx context.Context, files []*file) (map[block.Name]bool, error) {
	names := make([]block.Name, len(files))
	for i, f := range files {
		names[i] = f.name
	}
	return block.Superseded(names, func(i int) ([]uuid.UUID, error) {
		opened, err := block.Open(ctx, files[i].bucket, files[i].object)
		if err != nil {
			return nil, err
		}
		defer opened.Close()
		return opened.Segments()
	})
}

// readRows calls visit with the entries of a file's rows of a day. A row without a salt has the zero entry. If the name
// has a day, that stands for all rows, so a row on the wrong day is not overlooked.
func (a *Auditor) readRows(ctx context.Context, f *file, day seal.Day, visit func(seal.Entry) error) error {
	if _, hasDay := f.name.Day(); hasDay {
		return a.scan(ctx, f, func(_ *table.Exchange, entry seal.Entry) error { return visit(entry) })
	}

	if !f.isScanned {
		err := a.scan(ctx, f, func(x *table.Exchange, entry seal.Entry) error {
			key := fileDay{file: f, day: seal.NewDay(x.Time.Time())}
			if a.sources[key.day] == nil {
				key.day = seal.AnyDay // There may be no pass for that day.
			}
			return a.undatedRows.add(key, entry, 0)
		})
		if err != nil {
			return err
		}
	}
	return a.undatedRows.each(fileDay{file: f, day: day}, func(entry seal.Entry, _ int) error { return visit(entry) })
}

// scan hashes a file and its rows. The error matches table.ErrNotFound if the listing may be out of date.
func (a *Auditor) scan(ctx context.Context, f *file, visit func(*table.Exchange, seal.Entry) error) error {
	defer a.reportProgress()
	f.isScanned = true
	var hasher seal.Hasher
	report, err := block.ReadFile(ctx, f.bucket, f.object, func(x *table.Exchange) error {
		a.progress.Rows++
		if a.progress.Rows%progressRows == 0 {
			a.reportProgress()
		}
		entry, _ := hasher.Entry(x)
		return visit(x, entry)
	})
	f.hash = report.SHA256

	unreadable, isUnreadable := table.AsUnreadable(err)
	switch {
	case isUnreadable:
		f.problem = "cannot be read: " + unreadable.Reason
		return nil
	case errors.Is(err, table.ErrNotFound):
		// This counts only if the next listing still has the file.
		f.problem = "cannot be read: it is listed, but does not exist"
	case report.IsMisnamed:
		f.problem = "queries can miss rows: the file's name does not match its rows"
	}
	return err
}
