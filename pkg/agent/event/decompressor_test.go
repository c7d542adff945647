/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func compressBody(t *testing.T, encoding string, body []byte) []byte {
	t.Helper()
	var buffer bytes.Buffer
	var writer io.WriteCloser
	switch encoding {
	case "gzip":
		writer = gzip.NewWriter(&buffer)
	case "deflate":
		writer = zlib.NewWriter(&buffer)
	case "raw deflate":
		writer, _ = flate.NewWriter(&buffer, flate.DefaultCompression) // Only the level can be invalid.
	case "br":
		writer = brotli.NewWriter(&buffer)
	default:
		writer, _ = zstd.NewWriter(&buffer) // Only options can be invalid.
	}
	_, err := writer.Write(body)
	if err := errors.Join(err, writer.Close()); err != nil {
		t.Fatal(err)
	}
	return buffer.Bytes()
}

func decompressInChunks(w io.Writer, encoding string, compressed []byte, chunkBytes int) error {
	decompressor := event.NewDecompressor(encoding)
	defer decompressor.Close()
	chunks := append(slices.Collect(slices.Chunk(compressed, chunkBytes)), nil)
	for _, chunk := range chunks {
		for output := range decompressor.Decompress(chunk, chunk == nil) {
			_, _ = w.Write(output)
		}
	}
	return decompressor.Err()
}

func TestDecompressorDoesNotDependOnChunks(t *testing.T) {
	body := []byte(agenttest.ChatStream(1000).Body())
	for _, format := range []string{"gzip", "deflate", "raw deflate", "br", "zstd"} {
		compressed := compressBody(t, format, body)
		encoding := strings.TrimPrefix(format, "raw ")
		for _, chunkBytes := range []int{1, 100, len(compressed)} {
			var got bytes.Buffer
			err := decompressInChunks(&got, encoding, compressed, chunkBytes)
			if err != nil || !bytes.Equal(got.Bytes(), body) {
				t.Errorf("%s in chunks of %d: got %d bytes and error %v, want the body",
					format, chunkBytes, got.Len(), err)
			}

			err = decompressInChunks(io.Discard, encoding, compressed[:len(compressed)/2], chunkBytes)
			if !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("truncated %s in chunks of %d: got error %v, want unexpected EOF", format, chunkBytes, err)
			}
		}
	}
}

func TestDecompressorLimitsRatio(t *testing.T) {
	body := make([]byte, 33<<20)
	for encoding, wantErr := range map[string]bool{"gzip": false, "zstd": true} {
		err := decompressInChunks(io.Discard, encoding, compressBody(t, encoding, body), 1<<10)
		if (err != nil) != wantErr {
			t.Errorf("%s: got error %v, want one: %t", encoding, err, wantErr)
		}
	}
}
