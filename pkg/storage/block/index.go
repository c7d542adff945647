/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/search"
)

const (
	// indexProperty is the footer key that locates the search index. The index consists of compressed lists of words and
	// IDs, followed by a table of granules (runs of rows) that point to those lists. The key's value holds the version,
	// the index's offset in the file, and the byte range of that table.
	indexProperty       = "sidenote.index"
	indexPropertyFormat = "%s %d %d %d %d"
	// indexVersion combines the version of the search index's layout with the version of its word lists.
	indexVersion = "1-" + search.VocabularyVersion

	// maxSpanBytes bounds what a reader allocates for one byte range of the search index, before and after decompression.
	maxSpanBytes = 4 << 20
	idHashBytes  = 4
)

// span is a range of bytes from the start of the index, with their CRC-32.
type span struct {
	Offset, Length, Checksum uint32
}

// granule indexes the rows [FirstRow, EndRow). It points either to the two lists of a [search.Vocabulary], or to a list
// of ID hashes. Granules of one kind are in ascending order. A row outside every granule is never ruled out.
type granule struct {
	FirstRow, EndRow     uint32
	Words, HexWords, IDs span
}

// appendIDHash adds the hash of an ID to a list. A search ignores the boundaries of entries, and even so yields only
// one false positive in a billion entries.
func appendIDHash(list []byte, id string) []byte {
	return binary.LittleEndian.AppendUint32(list, table.HashID(id))
}

// Indexed returns the rows with the file's index. It is for queries alone: whoever can write a file can forge its
// index, so an erasure must read the block itself, which does not use it.
func (b *Block) Indexed() table.IndexedRowSet {
	return indexedRows{b}
}

type indexedRows struct {
	*Block
}

// Candidates returns the rows that the search index cannot rule out. It ignores an invalid index instead of failing,
// because PyArrow keeps indexProperty when it rewrites a file.
func (b indexedRows) Candidates(
	ctx context.Context, rows table.Selection, lookup table.Lookup,
) (table.Selection, error) {
	var kept table.Selection
	err := b.withSource(ctx, func(src *source) error {
		reader := &indexReader{src: src}
		for _, g := range reader.readGranules() {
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

// indexReader reads a block's search index for one lookup of words or IDs.
type indexReader struct {
	src    *source
	offset int64
	// hasFailed is set once a part of the index cannot be read. From then on, the index rules out no rows.
	hasFailed bool
	// These buffers are reused for each part of the index that is read.
	raw, list, hexWords []byte
}

// readGranules returns the entries of the search index, or none unless the index is intact and of this version.
func (r *indexReader) readGranules() []granule {
	property, _ := r.src.block.file.Lookup(indexProperty)
	var version string
	var at span
	_, err := fmt.Sscanf(property, indexPropertyFormat, &version, &r.offset, &at.Offset, &at.Length, &at.Checksum)
	if err != nil || version != indexVersion || !r.readSpan(at) {
		return nil
	}
	granules := make([]granule, len(r.raw)/binary.Size(granule{}))
	if _, err := binary.Decode(r.raw, binary.LittleEndian, granules); err != nil {
		return nil
	}
	return granules
}

func (r *indexReader) rulesOut(g granule, lookup table.Lookup) bool {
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

// zstd.NewReader fails only for invalid options.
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
	r.hasFailed = r.hasFailed || at.Length > maxSpanBytes || r.src.ctx.Err() != nil
	if !r.hasFailed {
		r.raw = slices.Grow(r.raw[:0], int(at.Length))[:at.Length]
		_, err := r.src.ReadAt(r.raw, r.offset+int64(at.Offset))
		r.hasFailed = err != nil || crc32.ChecksumIEEE(r.raw) != at.Checksum
	}
	return !r.hasFailed
}
