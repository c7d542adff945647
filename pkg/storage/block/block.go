/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/internal/parquetfile"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

const (
	// trailerBytes end every file: the length of its footer, and a magic number.
	trailerBytes = 8
	// tailBytes usually covers the footer and the offset indexes, so that opening a block takes one read.
	tailBytes = 16 << 10

	// A query allocates a few bytes for each row, and a rewrite about 100, so a file must not be able to claim many.
	// Compaction writes an eighth of maxRows.
	maxRows        = 4 << 20
	maxRowsPerByte = 8
)

// ErrClosed is the error for reading a block whose file has been closed.
var ErrClosed = errors.New("block is closed")

// Block is an open Parquet file. It implements [table.RowSet], and is safe for concurrent use.
//
// The file stays open until the owner has called [Block.Close] and every reader has called [Block.Release], so a cache
// can evict a block that queries still use.
type Block struct {
	name   string
	reader objstore.Reader
	size   int64
	// tail holds the last bytes of the file.
	tail []byte

	file      *parquetfile.File
	numRows   int
	layout    layout
	rowGroups []rowGroup

	mu       sync.Mutex
	readers  int
	isClosed bool
}

var _ table.RowSet = (*Block)(nil)

// Open opens an object of a bucket and reads its footer. The block outlives ctx.
func Open(ctx context.Context, bucket objstore.Bucket, object objstore.Object) (*Block, error) {
	reader, err := bucket.Open(ctx, object)
	if err != nil {
		return nil, bucketError(object.Name, err)
	}
	return OpenReader(ctx, object.Name, reader)
}

// OpenReader is like [Open] for a file that is already open. name is used in errors. The block takes over the reader,
// which is closed if there is an error.
func OpenReader(ctx context.Context, name string, reader objstore.Reader) (*Block, error) {
	b := &Block{name: name, reader: reader, size: reader.Size()}
	src := &source{ctx: ctx, block: b}
	if err := src.decode(func() error { return b.readFooter(src) }); err != nil {
		_ = reader.Close() // Nothing was written, and the first error is the one that helps.
		return nil, err
	}
	return b, nil
}

func (b *Block) readFooter(src *source) error {
	if b.size < trailerBytes {
		return errCorrupt
	}
	tail := make([]byte, min(b.size, tailBytes))
	if _, err := src.ReadAt(tail, b.size-int64(len(tail))); err != nil {
		return err
	}
	b.tail = tail

	file, err := parquetfile.Open(src, b.size)
	if err != nil {
		return err
	}

	b.file = file
	if err := checkVersion(file); err != nil {
		return err
	}
	if b.layout, err = newLayout(file.Root); err != nil {
		return err
	}
	for i := range file.RowGroups {
		if err := b.addRowGroup(&file.RowGroups[i]); err != nil {
			return err
		}
	}
	return nil
}

func checkVersion(file *parquetfile.File) error {
	text, isSet := file.Properties[versionProperty]
	if !isSet {
		return nil
	}
	version, err := strconv.Atoi(text)
	if err != nil || version < 1 {
		return formatError("corrupt file: invalid format version")
	}
	if version > FormatVersion {
		return formatError(fmt.Sprintf(
			"the file has format version %d, but this program reads only up to %d: upgrade Sidenote",
			version, FormatVersion))
	}
	return nil
}

func (b *Block) addRowGroup(metadata *parquetfile.RowGroup) error {
	if metadata.NumRows > maxRowsPerByte*b.size-int64(b.numRows) {
		return formatError("corrupt file: implausible row count")
	}
	if metadata.NumRows > int64(maxRows-b.numRows) {
		return formatError(fmt.Sprintf("the file has more than %d rows: split it", maxRows))
	}
	if metadata.NumRows == 0 {
		return nil
	}

	// A query does not read a chunk that is all NULL, or whose bounds exclude it.
	timeChunk, err := metadata.Chunk(b.layout[table.TimeColumn][0])
	if err != nil {
		return err
	}
	if timeChunk.MetaData.Statistics.NullCount > 0 {
		return nullError(table.TimeColumn)
	}
	group := rowGroup{firstRow: b.numRows, numRows: int(metadata.NumRows), metadata: metadata}
	b.rowGroups = append(b.rowGroups, group)
	b.numRows += group.numRows
	return nil
}

// clampTime does what [table.Exchange.Sanitize] does, so that a row has the same time however it is read.
func clampTime(micros int64) table.Timestamp {
	return min(max(table.Timestamp(micros), 0), table.MaxTimestamp)
}

// Acquire registers a reader, which must call [Block.Release] when it is done. It returns false if the file has already
// been closed, in which case the caller has to open it again.
func (b *Block) Acquire() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isClosed && b.readers == 0 {
		return false
	}
	b.readers++
	return true
}

// Release ends a successful [Block.Acquire].
func (b *Block) Release() {
	b.mu.Lock()
	b.readers--
	isLast := b.isClosed && b.readers == 0
	b.mu.Unlock()

	if isLast {
		_ = b.reader.Close() // Nothing was written, and this reader's results are complete.
	}
}

// Close closes the file, or leaves that to the last [Block.Release]. It does not wait, and can be called repeatedly.
func (b *Block) Close() error {
	b.mu.Lock()
	isLast := !b.isClosed && b.readers == 0
	b.isClosed = true
	b.mu.Unlock()

	if !isLast {
		return nil
	}
	if err := b.reader.Close(); err != nil {
		return fmt.Errorf("close %s: %w", b.name, err)
	}
	return nil
}

// withSource keeps the file open while read runs.
func (b *Block) withSource(ctx context.Context, read func(*source) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !b.Acquire() {
		return fmt.Errorf("read %s: %w", b.name, ErrClosed)
	}
	defer b.Release()
	pages := membudget.NewScope(ctx)
	defer pages.Release()
	return read(&source{ctx: ctx, block: b, budget: parquetfile.Budget{Reserve: pages.ReserveAtLeast}})
}
