/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package h2relay

import (
	"encoding/binary"

	"golang.org/x/net/http2/hpack"
)

const (
	// initialTableBytes is from RFC 9113, section 6.5.2.
	initialTableBytes = 4096
	// maxTableBytes bounds HPACK's dynamic table. The peers may agree on a larger one. A block is then undecodable only
	// if it refers to a field that is older than the last maxTableBytes of fields.
	maxTableBytes = 4 << 20

	// A table size update begins with the bits 001 and five bits of the size. If those are all set, the rest of the size
	// follows as a varint (RFC 7541, sections 5.1 and 6.3).
	sizeUpdatePattern = 0b001_00000
	sizePrefixMask    = 0b000_11111
)

// staticBlock is a header block that changes no table. It refers to ":method: GET".
var staticBlock = []byte{0x82}

// headerDecoder decodes the header blocks of one direction. Between blocks, it keeps only the dynamic table.
type headerDecoder struct {
	hpack *hpack.Decoder
}

func newHeaderDecoder() headerDecoder {
	decoder := hpack.NewDecoder(initialTableBytes, nil)
	decoder.SetMaxStringLength(maxHeaderListBytes)
	return headerDecoder{hpack: decoder}
}

// decode adds the fields of a complete block to list. The only error is ErrUndecodable.
func (d headerDecoder) decode(block []byte, list *headerList) error {
	d.hpack.SetEmitFunc(list.add)
	_, err := d.hpack.Write(d.applySizeUpdates(block))
	if err == nil {
		err = d.hpack.Close()
	}
	if err != nil || list.size > maxHeaderListBytes {
		return ErrUndecodable
	}

	// hpack.Decoder (x/net v0.65) keeps a reference to its last input and to the emit function. Replace both, so that
	// an idle connection does not keep up to 1 MiB of headers in memory.
	d.hpack.SetEmitFunc(nil)
	_, _ = d.hpack.DecodeFull(staticBlock)
	return nil
}

// applySizeUpdates returns what follows the table size updates at the start of a block. The decoder of x/net v0.65
// would refuse a second update, although RFC 7541, section 4.2, requires two if the size fell and rose between blocks.
func (d headerDecoder) applySizeUpdates(block []byte) []byte {
	for len(block) > 0 && block[0]&^sizePrefixMask == sizeUpdatePattern {
		size, rest := uint64(block[0]&sizePrefixMask), block[1:]
		if size == sizePrefixMask {
			excess, length := binary.Uvarint(rest)
			if length <= 0 {
				return block // The decoder reports the error.
			}
			size, rest = size+min(excess, maxTableBytes), rest[length:]
		}
		d.hpack.SetMaxDynamicTableSize(uint32(min(size, maxTableBytes)))
		block = rest
	}
	return block
}
