/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// numShards divides a day by the first byte of the row IDs, which are random.
	numShards = 256
	// maxAttempts bounds how often a pass lists the files again because some have gone before they were read.
	maxAttempts = 20
)

// recordKind says where an entry is from.
type recordKind uint8

const (
	recordFlush recordKind = iota
	recordRemoval
	recordFile
)

type shardKey struct {
	kind  recordKind
	shard uint8
}

// pass compares the files of one day with the seals. It keeps all that it has read, so after a merge or an erasure it
// reads only the new files.
type pass struct {
	auditor *Auditor
	day     seal.Day

	// The origin of a record is an index into the auditor's sources of the day, or the value of its file in origins.
	records    *spill[shardKey]
	numSources int
	origins    map[*file]int
	// isSealed has the hashes of files that the sources list.
	isSealed map[seal.Hash]bool

	// files is the listing that was loaded last.
	files        []*file
	isSuperseded map[block.Name]bool
}

func newPass(a *Auditor, day seal.Day) *pass {
	return &pass{
		auditor:  a,
		day:      day,
		records:  newSpill[shardKey](&a.options),
		origins:  make(map[*file]int),
		isSealed: make(map[seal.Hash]bool),
	}
}

// compare judges the latest listing, or a later one if it cannot read all files of that.
func (p *pass) compare(ctx context.Context) (*tally, error) {
	for range maxAttempts {
		err := p.load(ctx)
		if err == nil {
			return p.match(ctx)
		}
		if !errors.Is(err, table.ErrNotFound) {
			return nil, err
		}
		if err := p.auditor.refresh(ctx); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("the files kept changing during %d attempts: %w", maxAttempts, table.ErrConflict)
}

// load reads the seals and files that are new. It goes on after one that has gone, and then returns an error that
// matches table.ErrNotFound.
func (p *pass) load(ctx context.Context) (err error) {
	p.files = p.auditor.listedFiles(p.day)
	if p.isSuperseded, err = findSuperseded(ctx, p.files); err != nil {
		return err
	}

	var goneErr error
	for sources := p.auditor.sources[p.day]; p.numSources < len(sources); p.numSources++ {
		if err := p.loadSource(ctx, sources[p.numSources], p.numSources); errors.Is(err, table.ErrNotFound) {
			goneErr = err
		} else if err != nil {
			return err
		}
	}
	for _, f := range p.files {
		if err := p.loadFile(ctx, f); errors.Is(err, table.ErrNotFound) {
			goneErr = err
		} else if err != nil {
			return err
		}
	}
	return goneErr
}

func (p *pass) loadSource(ctx context.Context, from *source, origin int) error {
	defer p.auditor.reportProgress()
	content, err := from.chain.Content(ctx, from.seal, from.group)
	switch {
	case errors.Is(err, seal.ErrAltered):
		from.problem = strings.TrimPrefix(err.Error(), from.sealName()+": ")
		return nil
	case errors.Is(err, table.ErrNotFound):
		// This counts only if the next checkpoint does not let it expire.
		from.problem = "the seal has disappeared during the verification"
		return err
	case err != nil:
		return fmt.Errorf("read the seal %w", err)
	}

	for _, hash := range content.Files {
		p.isSealed[hash] = true
	}
	kind := recordFlush
	if from.seal.Kind.IsRemoval() {
		kind = recordRemoval
	}
	for _, entry := range content.Rows {
		if err := p.add(kind, entry, origin); err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) loadFile(ctx context.Context, f *file) error {
	if _, isLoaded := p.origins[f]; isLoaded {
		return nil
	}
	origin := len(p.origins)
	p.origins[f] = origin
	return p.auditor.readRows(ctx, f, p.day, func(entry seal.Entry) error { return p.add(recordFile, entry, origin) })
}

func (p *pass) add(kind recordKind, entry seal.Entry, origin int) error {
	return p.records.add(shardKey{kind: kind, shard: entry.ID[0]}, entry, origin)
}

// match compares the rows of the loaded files with the entries of the seals, one shard at a time.
func (p *pass) match(ctx context.Context) (*tally, error) {
	a := p.auditor
	t := newTally(p.day, a.options.IsShared)
	sources := a.sources[p.day]
	for _, from := range sources {
		from.isExpired = a.hasExpired(from, p.day)
	}
	addEntry := func(entry seal.Entry, origin int) error {
		t.addEntry(sources[origin], entry)
		return nil
	}
	// The files that have been replaced since they were read stay nil.
	current := make([]*file, len(p.origins))
	for _, f := range p.files {
		current[p.origins[f]] = f
	}
	hasIntactRows := make([]bool, len(p.origins))
	addRow := func(entry seal.Entry, origin int) error {
		if f := current[origin]; f != nil && t.addRow(f.object.Name, entry, p.isSuperseded[f.name]) {
			hasIntactRows[origin] = true
		}
		return nil
	}

	for shard := range numShards {
		err := errors.Join(
			ctx.Err(),
			p.records.each(shardKey{kind: recordFlush, shard: uint8(shard)}, addEntry),
			p.records.each(shardKey{kind: recordRemoval, shard: uint8(shard)}, addEntry),
			p.records.each(shardKey{kind: recordFile, shard: uint8(shard)}, addRow),
		)
		if err != nil {
			return nil, err
		}
		t.finishShard()
		a.reportProgress()
	}

	for _, from := range sources {
		if from.problem != "" && from.seal.Sequence > from.chain.checkpoint.Expired.Sequence {
			t.report(from.sealName(), from.problem)
		}
	}
	for _, f := range p.files {
		p.judgeFile(t, f, hasIntactRows[p.origins[f]])
	}
	return t, nil
}

// judgeFile reports what concerns a file as a whole.
func (p *pass) judgeFile(t *tally, f *file, hasIntactRows bool) {
	if f.problem != "" {
		t.report(f.object.Name, f.problem)
	}
	// Queries ignore a file while the segment in its name is in the head.
	if f.name.IsPartitioned() && hasIntactRows && !p.auditor.isSegmentSealed[f.name.Segment()] {
		t.report(f.object.Name, "was renamed: no seal has the segment in its name")
	}
	isOfThisDay := seal.FileDay(f.name.Day()) == p.day
	isReadable := f.hash != seal.Hash{}
	if isOfThisDay && isReadable && !p.isSealed[f.hash] && !t.isShared {
		t.rewritten = append(t.rewritten, f.object.Name)
	}
}
