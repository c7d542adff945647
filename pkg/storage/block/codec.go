/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"sync"

	"github.com/klauspost/compress/zstd"
	parquetzstd "github.com/parquet-go/parquet-go/compress/zstd"
)

// windowBytes is how far apart repeated bytes can be, and so the longest request whose history compresses away.
const windowBytes = 8 << 20

// zstdCodec compresses all pages with one encoder, which holds a whole window. parquet-go's codec keeps a pool of them,
// each with two windows, and allocates them again after garbage collections.
type zstdCodec struct {
	parquetzstd.Codec
}

var sharedEncoder = sync.OnceValues(func() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil,
		zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(windowBytes),
		zstd.WithLowerEncoderMem(true),
		// Readers expect a frame even in a page of NULLs, and each page has a checksum of its own.
		zstd.WithZeroFrames(true),
		zstd.WithEncoderCRC(false),
	)
})

// Encode implements parquet-go's compress.Codec.
func (*zstdCodec) Encode(dst, src []byte) ([]byte, error) {
	encoder, err := sharedEncoder()
	if err != nil {
		return nil, err
	}
	return encoder.EncodeAll(src, dst[:0]), nil
}
