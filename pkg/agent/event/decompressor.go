/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bufio"
	"errors"
	"io"
	"iter"
)

const (
	// To stop decompression bombs, output beyond minDecompressedBytes may be at most maxCompressionRatio times the size
	// of the input. That is the highest ratio that gzip can reach.
	maxCompressionRatio  = 1032
	minDecompressedBytes = 32 << 20

	// decompressorBytes is the memory of a Decompressor for gzip: its window, tables, buffers and stack.
	decompressorBytes = 96 << 10
)

// Decompressor decompresses a body that arrives in chunks, without holding either form of it. The libraries pull their
// input from a reader, so they run in a coroutine that is suspended whenever it needs the next chunk.
//
// It must be closed, and is not safe for concurrent use.
type Decompressor struct {
	encoding string
	// next resumes the coroutine. It returns decompressed data, or nil if the coroutine needs more input.
	next func() ([]byte, bool)
	stop func()

	input       []byte
	isLastInput bool
	inputBytes  int64
	err         error
}

// NewDecompressor returns a Decompressor for the value of a Content-Encoding header. It allocates its buffers when it
// gets the first chunk.
func NewDecompressor(contentEncoding string) *Decompressor {
	d := &Decompressor{encoding: normalizeEncoding(contentEncoding)}
	d.next, d.stop = iter.Pull(d.run)
	return d
}

// Decompress yields the data that chunk completes, in pieces of at most 16 KiB that are valid until the next one. Some
// data may be held back until isLast is true. If the caller stops early, the Decompressor can only be closed.
func (d *Decompressor) Decompress(chunk []byte, isLast bool) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		d.input = chunk
		d.isLastInput = isLast
		d.inputBytes += int64(len(chunk))
		defer func() { d.input = nil }()
		for {
			output, _ := d.next()
			if output == nil || !yield(output) {
				return
			}
		}
	}
}

// Err returns why decompression has stopped before the end of the body, or nil. It is io.ErrUnexpectedEOF if the body
// is truncated.
func (d *Decompressor) Err() error {
	return d.err
}

// MemoryBytes returns the memory to reserve for the Decompressor. It is 0 for nil.
func (d *Decompressor) MemoryBytes() int64 {
	if d == nil {
		return 0
	}
	return decompressorBytes + windowBytes(d.encoding)
}

// Close ends the coroutine. It can be called repeatedly, and on nil.
func (d *Decompressor) Close() {
	if d != nil {
		d.stop()
	}
}

func (d *Decompressor) run(yield func([]byte) bool) {
	reader, err := newDecompressor(bufio.NewReader(&inputReader{decompressor: d, yield: yield}), d.encoding)
	if err != nil {
		d.err = err
		return
	}
	defer reader.Close()

	output := make([]byte, streamChunkBytes)
	var outputBytes int64
	for {
		n, err := reader.Read(output)
		outputBytes += int64(n)
		switch {
		case n > 0 && !yield(output[:n]), errors.Is(err, io.EOF):
			return
		case err != nil:
			d.err = err
			return
		case outputBytes > max(maxCompressionRatio*d.inputBytes, minDecompressedBytes):
			d.err = errBodyTooLarge
			return
		}
	}
}

// inputReader is how the coroutine of a Decompressor reads the chunks.
type inputReader struct {
	decompressor *Decompressor
	yield        func([]byte) bool
}

// Read implements io.Reader.
func (r *inputReader) Read(p []byte) (int, error) {
	d := r.decompressor
	for len(d.input) == 0 {
		if d.isLastInput || !r.yield(nil) {
			return 0, io.EOF
		}
	}
	n := copy(p, d.input)
	d.input = d.input[n:]
	return n, nil
}
