/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/table/search"
)

const (
	// maxSpanBytes bounds what a reader allocates for one byte range of the search index, before and after decompression.
	maxSpanBytes = 4 << 20
	idHashBytes  = 4
)

// indexVersion is a hash of the versions of the file format, the search index's layout and the word-splitting rules.
var indexVersion = crc32.ChecksumIEEE(
	fmt.Appendf(nil, "sidenote %d index 2 vocabulary %s", FormatVersion, search.VocabularyVersion))

// locator tells where the search index is. The index consists of compressed lists of words and IDs, followed by a table
// of granules (runs of rows) that point to those lists. The locator is the last field of the footer, and has a fixed
// size, so a reader finds it without decoding the footer.
type locator struct {
	Offset   int64
	Granules span
	Version  uint32
}

var locatorBytes = binary.Size(locator{})

// appendTo adds the locator to an encoded footer, as the field that Parquet reserves for extensions and that other
// readers skip: https://github.com/apache/parquet-format/blob/master/BinaryProtocolExtensions.md.
func (l locator) appendTo(footer []byte) []byte {
	const fieldHeader, stopField = "\x08\xFF\xFF\x01", 0

	footer = append(footer[:len(footer)-1], fieldHeader...)
	footer = binary.AppendUvarint(footer, uint64(locatorBytes))
	footer, _ = binary.Append(footer, binary.LittleEndian, l) // It fails only for types without a fixed size.
	return append(footer, stopField)
}

// span is a range of bytes from the start of the index, with their CRC-32.
type span struct {
	Offset, Length, Checksum uint32
}

// granule indexes the rows [FirstRow, EndRow). It points either to the two lists of a [search.Vocabulary], or to a list
// of ID hashes. Granules of one kind are in ascending order. A row outside every granule is never ruled out.
// The last granule is empty, and begins at the number of rows in the file.
type granule struct {
	FirstRow, EndRow     uint32
	Words, HexWords, IDs span
}

// appendIDHash appends an ID's 4-byte hash to a list. A lookup searches the list as plain bytes, which yields about one
// false positive in a billion entries.
func appendIDHash(list []byte, id string) []byte {
	return binary.LittleEndian.AppendUint32(list, rowset.HashID(id))
}

// Indexed returns a view of the block that uses its search index to skip rows. Use it only for queries. An erasure must
// scan the block itself, because whoever can write a file can forge its index.
func (b *Block) Indexed() rowset.IndexedRowSet {
	return indexedRows{b}
}

type indexedRows struct {
	*Block
}

// Candidates returns the rows that the search index cannot rule out. It ignores an invalid index instead of failing,
// because the rows can still be scanned.
func (b indexedRows) Candidates(
	ctx context.Context, rows rowset.Selection, lookup rowset.Lookup,
) (rowset.Selection, error) {
	var kept rowset.Selection
	err := b.withSource(ctx, func(src *source) error {
		reader := &indexReader{ctx: ctx, file: src}
		for _, g := range reader.readGranules(b.tail) {
			first, _ := slices.BinarySearch(rows, int(g.FirstRow))
			end, _ := slices.BinarySearch(rows, int(g.EndRow))
			if first < end && reader.rulesOut(g, lookup) {
				kept = append(kept, rows[:first]...)
				rows = rows[end:]
			}
		}
		if src.readErr != nil {
			return src.explain(src.readErr)
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	return append(kept, rows...), nil
}

// indexRulesOut reports whether the index shows that no row of the file matches a lookup. It needs no footer.
func indexRulesOut(src *source, lookup rowset.Lookup) bool {
	reader := &indexReader{ctx: src.ctx, file: src}
	return reader.rulesOutAll(reader.readGranules(src.block.tail), lookup)
}

// Index is an in-memory copy of a file's search index, which lets a query skip the file without I/O. It contains words
// from the rows, so drop it after an erasure. The zero value rules out nothing. It is safe for concurrent use.
type Index struct {
	granules []granule
	lists    []byte
}

// ReadIndex copies the index of an object. It returns the zero Index if that is invalid, or larger than 2 MiB.
func ReadIndex(ctx context.Context, bucket objstore.Bucket, object objstore.Object) (Index, error) {
	const maxBytes = 2 << 20

	file, err := bucket.Open(ctx, object)
	if err != nil {
		return Index{}, bucketError(bucket.Path(object), err)
	}
	defer file.Close()

	var index Index
	b := &Block{path: bucket.Path(object), reader: file, size: file.Size()}
	src := &source{ctx: ctx, block: b}
	err = src.decode(func() error {
		if err := b.readTail(src); err != nil {
			return err
		}
		reader := &indexReader{ctx: ctx, file: src}
		granules := reader.readGranules(b.tail)
		listBytes := reader.locator.Granules.Offset
		if len(granules) == 0 || listBytes > maxBytes {
			return cmp.Or(src.readErr, ctx.Err())
		}
		index = Index{granules: granules, lists: make([]byte, listBytes)}
		_, err := src.ReadAt(index.lists, reader.locator.Offset)
		return err
	})
	return index, err
}

// SizeBytes estimates the memory that the index takes.
func (i Index) SizeBytes() int64 {
	return int64(len(i.lists) + binary.Size(i.granules))
}

// RulesOut reports whether no row of the file matches all lookups.
func (i Index) RulesOut(ctx context.Context, lookups []rowset.Lookup) bool {
	reader := &indexReader{ctx: ctx, file: bytes.NewReader(i.lists)}
	return slices.ContainsFunc(lookups, func(lookup rowset.Lookup) bool { return reader.rulesOutAll(i.granules, lookup) })
}

func (r *indexReader) rulesOutAll(granules []granule, lookup rowset.Lookup) bool {
	var ruledOutRows uint32
	for _, g := range granules {
		if g.FirstRow == ruledOutRows && r.rulesOut(g, lookup) {
			ruledOutRows = g.EndRow
		}
	}
	return len(granules) > 0 && ruledOutRows == granules[len(granules)-1].EndRow
}

// indexReader reads a block's search index for one lookup of words or IDs.
type indexReader struct {
	ctx     context.Context
	file    io.ReaderAt
	locator locator
	// hasFailed is set once a part of the index cannot be read. From then on, the index rules out no rows.
	hasFailed bool
	// These buffers are reused for each part of the index that is read.
	raw, list, hexWords []byte
}

// readGranules returns the entries of the search index, or none unless the index is intact and of this version.
func (r *indexReader) readGranules(tail []byte) []granule {
	start := len(tail) - trailerBytes - 1 - locatorBytes // One byte ends the footer.
	if _, err := binary.Decode(tail[max(start, 0):], binary.LittleEndian, &r.locator); err != nil {
		return nil
	}
	if r.locator.Version != indexVersion || !r.readSpan(r.locator.Granules) {
		return nil
	}
	granules := make([]granule, len(r.raw)/binary.Size(granule{}))
	if _, err := binary.Decode(r.raw, binary.LittleEndian, granules); err != nil {
		return nil
	}
	return granules
}

func (r *indexReader) rulesOut(g granule, lookup rowset.Lookup) bool {
	mayMatch := true
	switch {
	case len(lookup.IDHashes) > 0 && g.IDs.Length > 0:
		r.list = r.readList(g.IDs, r.list)
		mayMatch = listHasAny(r.list, lookup.IDHashes)
	case len(lookup.Terms) > 0 && g.Words.Length > 0:
		r.list = r.readList(g.Words, r.list)
		mayMatch = lookup.Terms.MayOccurIn(r.list, sync.OnceValue(func() []byte {
			r.hexWords = r.readList(g.HexWords, r.hexWords)
			return r.hexWords
		}))
	}
	return !mayMatch && !r.hasFailed
}

// listHasAny reports whether a list of ID hashes contains one of hashes.
func listHasAny(list []byte, hashes map[uint32]bool) bool {
	if len(hashes) == 1 {
		for hash := range hashes {
			return bytes.Contains(list, binary.LittleEndian.AppendUint32(nil, hash))
		}
	}
	for ; len(list) >= idHashBytes; list = list[idHashBytes:] {
		if hashes[binary.LittleEndian.Uint32(list)] {
			return true
		}
	}
	return false
}

// listDecoder decompresses the search index's lists. zstd.NewReader fails only for invalid options.
var listDecoder, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxSpanBytes))

// readList decompresses a byte range of the search index into a buffer.
func (r *indexReader) readList(at span, buffer []byte) []byte {
	if !r.readSpan(at) {
		return nil
	}
	list, err := listDecoder.DecodeAll(r.raw, buffer[:0])
	r.hasFailed = err != nil
	return list
}

// readSpan reads a byte range of the search index into r.raw, and reports whether it is intact.
func (r *indexReader) readSpan(at span) bool {
	r.hasFailed = r.hasFailed || at.Length > maxSpanBytes || r.ctx.Err() != nil
	if !r.hasFailed {
		r.raw = slices.Grow(r.raw[:0], int(at.Length))[:at.Length]
		_, err := r.file.ReadAt(r.raw, r.locator.Offset+int64(at.Offset))
		r.hasFailed = err != nil || crc32.ChecksumIEEE(r.raw) != at.Checksum
	}
	return !r.hasFailed
}
