/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"io"
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
)

const (
	// maxEndFrameBytes limits how much of the last frame is read.
	maxEndFrameBytes = 16 << 10

	// The flags in the prefix of a frame.
	compressedFlag = 0x01
	connectEndFlag = 0x02
	grpcWebEndFlag = 0x80
)

// endFrameWatcher reads the status of a call in gRPC-Web or of a Connect stream. Both return 200, and put the status in
// the last frame of the body. The watcher skips all other frames, so it also reads a body that is not captured.
type endFrameWatcher struct {
	endFlag byte
	// encoding is the compression of the frames that have compressedFlag.
	encoding string
	// isBase64 is true for gRPC-Web's text format, and undecoded is then the start of the next group of four characters.
	isBase64  bool
	undecoded []byte

	// frame is the prefix of the current frame, and the message too if it is the last. offset counts all its bytes.
	frame  []byte
	offset int64
	// status is the gRPC status, or empty until it is known.
	status string
	// isUnreadable is true if the last frame has a compression that only the client knows.
	isUnreadable bool
}

// WatchEndFrame prepares a response with the given header for ObserveChunk. It does nothing for other protocols than
// gRPC-Web and Connect's streams, or in KServe's format, which has no failure events.
func (b *Builder) WatchEndFrame(r *Response, header http.Header) {
	contentType := header.Get("Content-Type")
	if b.settings.usesKServeProfile() || contentType == contentTypeJSON {
		return
	}
	switch mediaType := bodyparse.MediaType(contentType); {
	case strings.HasPrefix(mediaType, "application/grpc-web"):
		r.endFrame = &endFrameWatcher{
			endFlag:  grpcWebEndFlag,
			encoding: header.Get("Grpc-Encoding"),
			isBase64: strings.HasPrefix(mediaType, "application/grpc-web-text"),
		}
	case strings.HasPrefix(mediaType, "application/connect+"):
		r.endFrame = &endFrameWatcher{endFlag: connectEndFlag, encoding: header.Get("Connect-Content-Encoding")}
	}
}

// ObserveChunk takes the next bytes of the body, without its content encoding. It sets GRPCStatus if they end a call
// that has its status in the body.
func (r *Response) ObserveChunk(chunk []byte) {
	w := r.endFrame
	if w == nil || r.GRPCStatus != "" {
		return
	}
	if w.isBase64 {
		w.writeBase64(chunk)
	} else {
		w.write(chunk)
	}
	r.GRPCStatus = w.status
	if w.isUnreadable {
		r.endFrame = nil
	}
}

// observeDecompressed is ObserveChunk for the whole of a body that had a content encoding. If a part is missing, the
// status remains unknown, which is no failure.
func (r *Response) observeDecompressed(data []byte, isWhole bool) {
	r.ObserveChunk(data)
	if !isWhole && r.GRPCStatus == "" {
		r.endFrame = nil
	}
}

// writeBase64 decodes each group by itself, because a server pads whatever it flushes.
func (w *endFrameWatcher) writeBase64(chunk []byte) {
	const groupBytes = 4
	var decoded [groupBytes]byte
	for len(chunk) > 0 {
		n := min(len(chunk), groupBytes-len(w.undecoded))
		w.undecoded, chunk = append(w.undecoded, chunk[:n]...), chunk[n:]
		if len(w.undecoded) == groupBytes {
			size, _ := base64.StdEncoding.Decode(decoded[:], w.undecoded) // A body that is no base64 has no status.
			w.write(decoded[:size])
			w.undecoded = w.undecoded[:0]
		}
	}
}

func (w *endFrameWatcher) write(chunk []byte) {
	for len(chunk) > 0 && w.status == "" {
		end, isKept := int64(grpcframe.PrefixBytes), true
		if w.offset >= end {
			end, isKept = w.frameBytes(), w.isInEndFrame()
		}
		n := min(int64(len(chunk)), end-w.offset)
		if isKept {
			w.frame = append(w.frame, chunk[:n]...)
		}
		w.offset, chunk = w.offset+n, chunk[n:]

		if w.offset < grpcframe.PrefixBytes || w.offset < w.frameBytes() {
			continue
		}
		if w.isInEndFrame() {
			w.status = w.readStatus()
			w.frame = nil
		}
		w.frame, w.offset = w.frame[:0], 0
	}
}

func (w *endFrameWatcher) isInEndFrame() bool {
	return w.frame[0]&w.endFlag != 0
}

// frameBytes returns how many bytes of the current frame to consume.
func (w *endFrameWatcher) frameBytes() int64 {
	if w.isInEndFrame() {
		return min(grpcframe.Size(w.frame), maxEndFrameBytes)
	}
	return grpcframe.Size(w.frame)
}

func (w *endFrameWatcher) readStatus() string {
	message := w.frame[grpcframe.PrefixBytes:]
	if w.frame[0]&compressedFlag != 0 {
		decompressor, err := newDecompressor(bytes.NewReader(message), normalizeEncoding(w.encoding))
		if err != nil {
			w.isUnreadable = true
			return ""
		}
		defer decompressor.Close()
		message, _ = io.ReadAll(io.LimitReader(decompressor, maxEndFrameBytes)) // The start may be enough.
	}
	if w.endFlag == connectEndFlag {
		return payload.ConnectStatus(message)
	}
	return cmp.Or(payload.GRPCWebStatus(message), grpcStatusUnknown)
}
