/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bufio"
	"context"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go/bloom"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// bitsPerConversation sizes the bloom filter. The list of conversations looks up 50 IDs at once, and a false positive
// for any of them reads the block.
const bitsPerConversation = 24

// maxFilterBytes limits the size of a file's bloom filters. It suffices even if every row is a different conversation.
const maxFilterBytes = 2 * maxRows * bitsPerConversation / 8

// ConversationFilter tells which conversations cannot be in a block. It holds the block's bloom filters, about 3 bytes
// for each conversation, and stays valid after the block is closed. It is safe for concurrent use.
type ConversationFilter struct {
	// filters holds one bloom filter for each row group that contains a conversation.
	filters []bloom.SplitBlockFilter
	// isUnknown is set if a row group with conversations lacks a usable bloom filter, so no ID can be ruled out.
	isUnknown bool
}

// MayContain returns false if no row has this conversation_id. It is true for fewer than 1 in 1000 absent IDs for each
// row group, and for all IDs if another program wrote the file without a bloom filter.
func (f *ConversationFilter) MayContain(id string) bool {
	hash := bloom.XXH64{}.Sum64(stringValue(id).ByteArray())
	mayContain := func(filter bloom.SplitBlockFilter) bool { return filter.Check(hash) }
	return f.isUnknown || slices.ContainsFunc(f.filters, mayContain)
}

// SizeBytes estimates the memory that the filter takes.
func (f *ConversationFilter) SizeBytes() int64 {
	const overheadBytes = 64

	size := overheadBytes
	for _, filter := range f.filters {
		size += len(filter) * bloom.BlockSize
	}
	return int64(size)
}

// ConversationFilter reads the block's bloom filters for conversation_id. The block does not cache them.
func (b *Block) ConversationFilter(ctx context.Context) (*ConversationFilter, error) {
	result := new(ConversationFilter)
	err := b.withSource(ctx, func(src *source) error {
		return src.decode(func() error { return result.read(src) })
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

func (f *ConversationFilter) read(src *source) error {
	leaves := src.block.schema.layout[table.ConversationIDColumn]
	if leaves == nil {
		return nil
	}
	// Limit the bytes to read, in case a header is corrupt. The bloom filters cannot be larger than the file.
	maxBytes := min(src.block.size, maxFilterBytes)
	for _, group := range src.block.rowGroups {
		if group.chunks[leaves[0]].isAllNull() {
			continue
		}
		chunk, err := src.block.openChunk(group, table.ConversationIDColumn, leaves[0])
		if err != nil {
			return err
		}
		filter, err := readBloomFilter(src, chunk.metadata.BloomFilterOffset, maxBytes)
		if err != nil {
			return err
		}
		if filter == nil {
			*f = ConversationFilter{isUnknown: true}
			return nil
		}
		f.filters = append(f.filters, filter)
		maxBytes -= int64(len(filter.Bytes()))
	}
	return nil
}

// readBloomFilter loads the bloom filter at offset into memory, or returns nil if it is absent or of an unknown kind.
// parquet-go's own function would read from the file for each lookup.
func readBloomFilter(src *source, offset, maxBytes int64) (bloom.SplitBlockFilter, error) {
	if offset == 0 {
		return nil, nil
	}
	var header format.BloomFilterHeader
	reader := bufio.NewReader(io.NewSectionReader(src, offset, src.block.size-offset))
	if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(reader)).Decode(&header); err != nil {
		return nil, err
	}

	_, isSplitBlock := header.Algorithm.Value.(*format.SplitBlockAlgorithm)
	_, isXXHash := header.Hash.Value.(*format.XxHash)
	_, isUncompressed := header.Compression.Value.(*format.BloomFilterUncompressed)
	if !isSplitBlock || !isXXHash || !isUncompressed {
		return nil, nil
	}
	if header.NumBytes <= 0 || header.NumBytes%bloom.BlockSize != 0 || int64(header.NumBytes) > maxBytes {
		return nil, errCorrupt
	}

	filter := make(bloom.SplitBlockFilter, header.NumBytes/bloom.BlockSize)
	if _, err := io.ReadFull(reader, filter.Bytes()); err != nil {
		return nil, err
	}
	return filter, nil
}
