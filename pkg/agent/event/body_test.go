/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"strings"
	"testing"
)

// Raw deflate and brotli have neither a signature nor a checksum, so some texts are valid up to a point. Indented JSON
// starts with a whole deflate stream.
func TestTextUnderAFalseEncodingIsKept(t *testing.T) {
	for _, encoding := range []string{"deflate", "br", "zstd", "gzip", "utf-8"} {
		for _, text := range []string{`{"user": "42"}`, "{\n  \"user\": \"42\"\n}", "[1, 2]", "Grüße", "ok"} {
			// A text needs no decompressor, so it is kept even if the memory has no room for one.
			body := Body{ContentEncoding: encoding, Data: []byte(text), Complete: true}
			body.TryReserve = func(int64) bool { return false }
			if data, _, err := body.decode(1 << 20); string(data) != text || err != nil {
				t.Errorf("%s: got %q and the error %v, want %q", encoding, data, err, text)
			}
		}
	}
}

// An empty body in brotli is a semicolon, and the start of a zlib stream can be "x^".
func TestCompressedBytesThatLookLikeTextAreNotKept(t *testing.T) {
	for _, body := range []Body{
		{ContentEncoding: "br", Data: []byte(";"), Complete: true},
		{ContentEncoding: "deflate", Data: []byte("x^")},
	} {
		if data, _, _ := body.decode(1 << 20); len(data) > 0 {
			t.Errorf("%s: got %q, want no data", body.ContentEncoding, data)
		}
	}
}

func TestDropFalseEncoding(t *testing.T) {
	for _, test := range []struct {
		encoding, head string
		wantDropped    bool
	}{
		{"gzip", "{\n", true},
		{"utf-8", "data: ü"[:7], true},
		{"gzip", strings.Repeat("€", 200), true},
		{"gzip", "", false},
		{"gzip", "\x1f", false},
		{"lzma", "]\x00", false},
		{"deflate", "x^", false},
		{"zstd", "(", false},
	} {
		body := Body{ContentEncoding: test.encoding}
		body.DropFalseEncoding([]byte(test.head))
		if body.IsCompressed() == test.wantDropped {
			t.Errorf("%s with %q: got the encoding %q", test.encoding, test.head, body.ContentEncoding)
		}
	}
}
