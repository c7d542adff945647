/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"strings"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
)

const (
	octetStream = "application/octet-stream"
	eventStream = "text/event-stream"

	// maxWindow bounds what a decoder holds beside the decoded body. RFC 9659 allows zstd so much.
	maxWindow = 8 << 20
)

var (
	errTooLarge = errors.New("the decoded body is too large")
	errNoRoom   = errors.New("the memory for events is short")
)

func (b *Body) hasRoom(bytes int64) bool { return b.TryReserve == nil || b.TryReserve(bytes) }

// decoded is a body as it is decoded, as long as there is room for it.
type decoded struct {
	io.Reader
	body *Body
	// takes is what the decoder holds, and the data twice: as it is read, and put together at the end.
	takes int64
}

func (d *decoded) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if d.takes += 2 * int64(n); !d.body.hasRoom(d.takes) {
		return 0, errNoRoom
	}
	return n, err
}

// plain returns the body without its content coding. A gRPC body of one message is that message. Of a body
// that breaks off it returns what there is, with io.ErrUnexpectedEOF.
func (b *Body) plain(most int64) (data []byte, contentType string, err error) {
	data, err = b.decode(codingOf(b.ContentEncoding), b.Data, most)
	if message, compressed, one := oneMessage(data); one && isGRPC(b.ContentType) {
		if compressed {
			message, err = b.decode(codingOf(b.MessageEncoding), message, most)
		}
		if strings.HasSuffix(mediaTypeOf(b.ContentType), "+json") {
			return message, "application/json", err
		}
		return message, "application/protobuf", err
	}
	return data, b.ContentType, err
}

// codingOf returns the coding of a body: empty for the values by which people mean none.
func codingOf(contentEncoding string) string {
	switch coding := strings.ToLower(strings.TrimSpace(contentEncoding)); coding {
	case "identity", "none", "utf-8", "utf8", "binary":
		return ""
	case "x-gzip":
		return "gzip"
	default:
		return coding
	}
}

// decode removes a coding. The decoded data has at most so many bytes, and is errTooLarge otherwise.
func (b *Body) decode(coding string, data []byte, most int64) ([]byte, error) {
	if coding == "" || len(data) == 0 {
		return data, nil
	}
	window := int64(maxWindow)
	if coding == "gzip" {
		window = 0 // 32 KiB
	}
	if !b.hasRoom(window) {
		return nil, errNoRoom
	}
	var reader io.Reader = bytes.NewReader(data)
	var err error
	switch {
	case coding == "gzip":
		reader, err = gzip.NewReader(reader)
	case coding == "br" && 1<<brotliWindowBits(data[0]) <= maxWindow:
		reader = brotli.NewReader(reader)
	case coding == "zstd":
		var decoder *zstd.Decoder
		decoder, err = zstd.NewReader(reader, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
		if err == nil {
			defer decoder.Close()
			reader = decoder
		}
	default:
		err = errors.New("the coding can't be removed")
	}
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(io.LimitReader(&decoded{reader, b, window}, most+1))
	if int64(len(plain)) > most {
		return nil, errTooLarge
	}
	return plain, err
}

// brotliWindowBits reads the size of the window off the first byte (RFC 7932, 9.1).
func brotliWindowBits(first byte) byte {
	switch wide, narrow := first>>1&7, first>>4&7; {
	case first&1 == 0:
		return 16
	case wide != 0:
		return 17 + wide
	case narrow == 0:
		return 17
	default:
		return 8 + narrow
	}
}

const messagePrefixBytes = 5 // of a gRPC message: a flag and the length

// oneMessage returns the message of a gRPC body that is exactly one. The wire doesn't tell a unary call
// from a stream of one message.
func oneMessage(body []byte) (message []byte, compressed, one bool) {
	if len(body) < messagePrefixBytes || int64(binary.BigEndian.Uint32(body[1:])) != int64(len(body)-messagePrefixBytes) {
		return nil, false, false
	}
	return body[messagePrefixBytes:], body[0] == 1, true
}

// wholeMessages reports whether a gRPC body ends between two messages.
func wholeMessages(body []byte) bool {
	for len(body) >= messagePrefixBytes {
		length := messagePrefixBytes + int64(binary.BigEndian.Uint32(body[1:]))
		if length > int64(len(body)) {
			return false
		}
		body = body[length:]
	}
	return len(body) == 0
}

// dataContentType returns a content type that every receiver parses and none takes for that of an event.
// The parameters come after "; ": the JavaScript SDK reads JSON only then.
func dataContentType(contentType string) string {
	switch contentType {
	case "application/json", "application/json; charset=utf-8", "text/plain; charset=utf-8", octetStream:
		return contentType
	}
	mediaType, parameters, err := mime.ParseMediaType(contentType)
	if err != nil {
		// Only a parameter may be wrong, as one that is given twice.
		mediaType, parameters = mediaTypeOf(contentType), nil
	}
	if strings.HasPrefix(mediaType, "application/cloudevents") {
		if strings.HasSuffix(mediaType, "+json") {
			return "application/json"
		}
		return octetStream
	}
	if formatted := mime.FormatMediaType(mediaType, parameters); strings.Contains(mediaType, "/") && formatted != "" && len(formatted) <= 256 {
		return formatted
	}
	return octetStream
}

// isWhole reports whether a body that broke off is whole nevertheless, as JSON is, or a gRPC body between two
// messages: a model may respond when it has what it needs. Of a response in gRPC the status tells.
func (b *Body) isWhole(data []byte) bool {
	switch {
	case len(b.Tail) > 0 || len(data) == 0:
		return false
	case isGRPC(b.ContentType):
		return wholeMessages(b.Data)
	default:
		return (data[0] == '{' || data[0] == '[') && json.Valid(data)
	}
}
