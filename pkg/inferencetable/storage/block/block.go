/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const (
	// trailerBytes is the size of a Parquet file's trailer: the length of its footer, and a magic number.
	trailerBytes = 8
	// tailBytes is how much of a file's end Open reads. That usually covers the footer and the offset indexes.
	tailBytes = 16 << 10
	// readBufferBytes is how much of a column chunk is read at once. Each read can be a request to a cloud bucket.
	readBufferBytes = 64 << 10

	// maxRows and maxRowsPerByte bound the row count that a file may claim, because a rewrite allocates about 100 bytes
	// for each row. Compaction writes at most an eighth of maxRows.
	maxRows        = 4 << 20
	maxRowsPerByte = 8
)

// ErrClosed is the error for reading a block whose file has been closed.
var ErrClosed = errors.New("block is closed")

// ErrRuledOut is the error of [Open] for a file whose index shows that no row matches.
var ErrRuledOut = errors.New("the index rules out all rows")

// Block is an open Parquet file. It implements [rowset.RowSet], and is safe for concurrent use.
//
// The file stays open until the owner has called [Block.Close] and every reader has called [Block.Release], so a cache
// can evict a block that queries still use.
type Block struct {
	// name is the object's name in its bucket, and path names the file in error messages.
	name   string
	path   string
	reader objstore.Reader
	size   int64
	// tail holds the last bytes of the file.
	tail []byte

	// footerBytes is the size of the encoded footer, which rowGroups refer to.
	footerBytes int
	schema      *storedSchema
	properties  map[string]string
	numRows     int
	rowGroups   []rowGroup
	// partBounds are the sorted offsets between the parts of the file: see findPartBounds.
	partBounds []int64

	mu       sync.Mutex
	readers  int
	isClosed bool
}

var _ rowset.RowSet = (*Block)(nil)

// Open opens an object of a bucket and reads its footer. The block outlives ctx.
//
// If the file's index rules out all rows for one of the lookups, Open returns [ErrRuledOut] before it scans the
// footer. An erasure must pass no lookups: see [Block.Indexed].
func Open(ctx context.Context, bucket objstore.Bucket, object objstore.Object, lookups ...rowset.Lookup) (*Block, error) {
	reader, err := bucket.Open(ctx, object)
	if err != nil {
		return nil, bucketError(bucket.Path(object), err)
	}
	b := &Block{name: object.Name, path: bucket.Path(object), reader: reader, size: reader.Size()}
	src := &source{ctx: ctx, block: b}
	err = src.decode(func() error { return b.readTail(src) })
	if err == nil && slices.ContainsFunc(lookups, func(l rowset.Lookup) bool { return indexRulesOut(src, l) }) {
		err = ErrRuledOut
	}
	if err == nil {
		err = src.decode(func() error { return b.readFooter(src) })
	}
	if err != nil {
		_ = reader.Close() // Nothing was written, and the first error is the one that helps.
		return nil, err
	}
	return b, nil
}

func (b *Block) readTail(src *source) error {
	if b.size < trailerBytes {
		return errCorrupt
	}
	tail := make([]byte, min(b.size, tailBytes))
	if _, err := src.ReadAt(tail, b.size-int64(len(tail))); err != nil {
		return err
	}
	b.tail = tail
	return nil
}

func (b *Block) readFooter(src *source) error {
	end := len(b.tail) - trailerBytes
	length := int64(binary.LittleEndian.Uint32(b.tail[end:]))
	if string(b.tail[len(b.tail)-len(magic):]) != magic || length > b.size-trailerBytes {
		return errCorrupt
	}
	b.footerBytes = int(length)
	encoded := b.tail[max(end-b.footerBytes, 0):end]
	if b.footerBytes > end {
		encoded = make([]byte, length)
		if _, err := src.ReadAt(encoded, b.size-trailerBytes-length); err != nil {
			return err
		}
	}

	footer, err := scanFooter(encoded)
	if err != nil {
		return err
	}
	b.properties = footer.properties
	if err := checkVersion(b.properties); err != nil {
		return err
	}
	if b.schema, err = loadSchema(footer.schema); err != nil {
		return err
	}
	for _, group := range footer.rowGroups {
		if err := b.addRowGroup(group); err != nil {
			return err
		}
	}
	b.partBounds = b.findPartBounds()
	return nil
}

// findPartBounds divides the file into the parts that a cloud bucket downloads separately: each large column chunk,
// each run of small column chunks, the search index, and Parquet's page index.
func (b *Block) findPartBounds() []int64 {
	// A smaller column chunk costs less to download with its neighbours than with a request of its own.
	const largeChunkBytes = 64 << 10

	bounds := []int64{0, b.size}
	if at, exists := readLocator(b.tail); exists {
		bounds = append(bounds, at.Offset, at.Offset+int64(at.Granules.Offset))
	}
	for _, group := range b.rowGroups {
		for i := range group.chunks {
			if chunk := &group.chunks[i]; chunk.storedBytes >= largeChunkBytes {
				bounds = append(bounds, chunk.offset, chunk.offset+chunk.storedBytes)
			}
		}
	}
	slices.Sort(bounds)
	return bounds
}

// partAt returns the part that contains an offset within the file. Until the footer is decoded, that is the rest of the
// file.
func (b *Block) partAt(offset int64) objstore.Range {
	if b.partBounds == nil {
		return objstore.Range{Start: offset, End: b.size}
	}
	next, _ := slices.BinarySearch(b.partBounds, offset+1)
	return objstore.Range{Start: b.partBounds[next-1], End: b.partBounds[next]}
}

func checkVersion(properties map[string]string) error {
	text, isSet := properties[versionProperty]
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

func (b *Block) addRowGroup(group rowGroup) error {
	if len(group.chunks) != len(b.schema.leafSchemas) {
		return errCorrupt
	}
	if group.numRows < 0 || int64(group.numRows) > maxRowsPerByte*b.size-int64(b.numRows) {
		return formatError("corrupt file: implausible row count")
	}
	if group.numRows > maxRows-b.numRows {
		return formatError(fmt.Sprintf("the file has more than %d rows: split it", maxRows))
	}
	if group.numRows == 0 {
		return nil
	}

	group.firstRow = b.numRows
	// Refuse NULL times here. A query skips column chunks by their statistics, and so might never notice them.
	if group.chunks[b.schema.layout[table.TimeColumn][0]].numNulls > 0 {
		return nullError(table.TimeColumn)
	}
	b.rowGroups = append(b.rowGroups, group)
	b.numRows += group.numRows
	return nil
}

// clampTime limits a time to the valid range, as [table.Exchange.Sanitize] does, so that scans and reads agree.
func clampTime(micros int64) table.Timestamp {
	return min(max(table.Timestamp(micros), 0), table.MaxTimestamp)
}

// FooterBytes estimates the memory that the open block takes once all its columns have been read.
func (b *Block) FooterBytes() int64 {
	const outlineBytes, decodedBytes = 96, 3 << 10

	bytes := len(b.tail) + b.footerBytes
	for _, group := range b.rowGroups {
		for i := range group.chunks {
			if bytes += outlineBytes; !group.chunks[i].isAllNull() {
				bytes += decodedBytes
			}
		}
	}
	return int64(bytes)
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
		return fmt.Errorf("close %s: %w", b.path, err)
	}
	return nil
}

// withSource calls read with a reader of the block's file, and keeps the file open until read returns.
func (b *Block) withSource(ctx context.Context, read func(*source) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !b.Acquire() {
		return fmt.Errorf("read %s: %w", b.path, ErrClosed)
	}
	defer b.Release()
	src := &source{ctx: ctx, block: b, pageMemory: membudget.NewScope(ctx)}
	defer src.release()
	return read(src)
}
