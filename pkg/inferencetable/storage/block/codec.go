/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	parquetzstd "github.com/parquet-go/parquet-go/compress/zstd"
)

const (
	// windowBytes is how far back zstd looks for repetitions. A chat's repeated history compresses only within it.
	windowBytes = 8 << 20
	// maxFastBytes is the largest page that uses zstd's fastest level, which misses distant repetitions. The writer lets
	// a page grow larger only if it has such repetitions, as with resent chat history.
	maxFastBytes = 512 << 10
)

// zstdCodec is a Parquet codec that compresses all pages with two shared zstd encoders, to save memory. parquet-go's
// own codec pools larger encoders, and allocates them again after garbage collections.
type zstdCodec struct {
	parquetzstd.Codec
	// hasNoRepeats is set while the writer flushes a page that is large only because of one new value.
	hasNoRepeats bool
}

// Encode implements parquet-go's compress.Codec.
func (c *zstdCodec) Encode(dst, src []byte) ([]byte, error) {
	// Allocate the output once. Growing it step by step would allocate five times the size of a large page.
	dst = slices.Grow(dst[:0], len(src))
	if c.hasNoRepeats {
		return fastEncoder().EncodeAll(src, dst), nil
	}
	return compress(dst, src), nil
}

var (
	fastEncoder = sync.OnceValue(func() *zstd.Encoder { return newEncoder(zstd.SpeedFastest, maxFastBytes) })
	wideEncoder = sync.OnceValue(func() *zstd.Encoder { return newEncoder(zstd.SpeedDefault, windowBytes) })
)

// compress appends a zstd frame to dst.
func compress(dst, src []byte) []byte {
	if len(src) <= maxFastBytes {
		return fastEncoder().EncodeAll(src, dst)
	}
	return wideEncoder().EncodeAll(src, dst)
}

func newEncoder(level zstd.EncoderLevel, windowBytes int) *zstd.Encoder {
	// zstd.NewWriter fails only for invalid options.
	encoder, _ := zstd.NewWriter(nil,
		zstd.WithEncoderLevel(level),
		zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(windowBytes),
		zstd.WithLowerEncoderMem(true),
		// Entropy-code literals even without matches: that halves random hexadecimal IDs.
		zstd.WithAllLitEntropyCompression(true),
		// Write a zstd frame even for an empty page, as readers expect. Omit zstd's checksum, because Parquet adds its own.
		zstd.WithZeroFrames(true),
		zstd.WithEncoderCRC(false),
	)
	return encoder
}
