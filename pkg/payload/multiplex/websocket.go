/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex

import (
	"cmp"
	"compress/flate"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/gobwas/httphead"
	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"
	"github.com/gobwas/ws/wsutil"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	// deflateTail is the empty block that the sender has removed from a message (RFC 7692, section 7.2.2), followed by
	// an empty final block.
	deflateTail = "\x00\x00\xff\xff\x01\x00\x00\xff\xff"

	maxWindowBits = 15
	// minWindowBits is the smallest deflate window, as a power of two. zlib uses 9 even if 8 was negotiated.
	minWindowBits = 9

	// maxEscapeRatio is the factor by which a server's message may exceed the payload size limit. The message can still
	// fit after merging, which decodes JSON escapes such as \u00e9.
	maxEscapeRatio = 3
)

// inflaters are shared by all connections, because most connections are idle at any moment.
var inflaters = sync.Pool{New: func() any { return flate.NewReader(nil) }}

// NewWebSocket returns a Splitter for a WebSocket, given the request path and the response header of its handshake. If
// the path does not identify the Responses API, the protocol is detected from the first message. The only possible
// error is ErrMemoryLimit.
func NewWebSocket(path string, header http.Header, observer Observer, reservation Reservation) (*Splitter, error) {
	s, err := newSplitter(observer, reservation)
	if err != nil {
		return nil, err
	}

	s.isRecognized = payload.ForPath(path).Protocol() == payload.ProtocolOpenAIResponses
	responses := &responsesPairer{Splitter: s}
	maxEventBytes := func() int64 { return maxEscapeRatio * observer.MaxPayloadBytes() }
	client := &messageReader{memory: s.memory, deliver: responses.onRequest, maxBytes: observer.MaxPayloadBytes}
	client.decoder = payload.ForPath("/v1/responses")
	server := &messageReader{memory: s.memory, deliver: responses.onResponse, maxBytes: maxEventBytes}

	parameters, isCompressed := parseDeflateExtension(header)
	startWebSocketReader(client, ws.StateServerSide, isCompressed, parameters.ClientMaxWindowBits)
	startWebSocketReader(server, ws.StateClientSide, isCompressed, parameters.ServerMaxWindowBits)
	s.readers = [...]*messageReader{FromClient: client, FromServer: server}
	return s, nil
}

// parseDeflateExtension returns the parameters of permessage-deflate (RFC 7692), if the server has accepted it. Invalid
// parameters are left at their defaults, with which every message can be read.
func parseDeflateExtension(header http.Header) (parameters wsflate.Parameters, isAccepted bool) {
	options, _ := httphead.ParseOptions([]byte(strings.Join(header.Values("Sec-WebSocket-Extensions"), ",")), nil)
	for _, option := range options {
		if string(option.Name) == wsflate.ExtensionName {
			_ = parameters.Parse(option)
			return parameters, true
		}
	}
	return parameters, false
}

// webSocketReader reads the frames of one direction (RFC 6455).
type webSocketReader struct {
	messages *messageReader
	frames   wsutil.Reader
	state    wsflate.MessageState
	window   slidingWindow
}

// startWebSocketReader makes the messageReader parse WebSocket frames. side is the peer that receives the frames.
func startWebSocketReader(messages *messageReader, side ws.State, isCompressed bool, bits wsflate.WindowBits) {
	r := &webSocketReader{messages: messages, frames: wsutil.Reader{Source: messages, State: side}}
	if isCompressed {
		r.frames.State = side.Set(ws.StateExtended)
		r.frames.Extensions = []wsutil.RecvExtension{&r.state}
		r.window.size = 1 << max(cmp.Or(bits, maxWindowBits), minWindowBits)
	}
	messages.isJSON = true
	messages.start(r.readFrames)
}

func (r *webSocketReader) readFrames() error {
	header, err := r.frames.NextFrame()
	switch {
	case err != nil:
		return fmt.Errorf("read frame header: %w", err)
	case header.Rsv != 0:
		return ws.ErrProtocolNonZeroRsv
	case header.OpCode == ws.OpClose:
		r.messages.hasCloseFrame = true
		return r.frames.Discard()
	case header.OpCode.IsControl():
		return r.frames.Discard()
	case !r.state.IsCompressed():
		return r.messages.readMessage(&r.frames, func() error { return nil })
	default:
		return r.readCompressedMessage()
	}
}

// readCompressedMessage inflates a message in full, whether or not it is kept, because the next one can refer to it.
func (r *webSocketReader) readCompressedMessage() error {
	memory := r.messages.memory
	if !r.window.allocate(memory) {
		return ErrMemoryLimit
	}
	if !memory.add(inflaterBytes) {
		return ErrMemoryLimit
	}
	defer memory.release(inflaterBytes)

	compressed := io.MultiReader(&r.frames, strings.NewReader(deflateTail))
	inflater := inflaters.Get().(io.Reader)
	if err := inflater.(flate.Resetter).Reset(compressed, r.window.data); err != nil {
		return fmt.Errorf("reset inflater: %w", err)
	}
	defer inflaters.Put(inflater)

	// Discard the unread bytes afterwards: the inflater stops early if the sender wrote its own final deflate block.
	return r.messages.readMessage(io.TeeReader(inflater, &r.window), func() error {
		// The wrapper hides WriteTo, which allocates 32 KiB at each call.
		_, err := io.Copy(io.Discard, struct{ io.Reader }{compressed})
		return err
	})
}

// slidingWindow keeps at least the last size bytes that are written to it.
type slidingWindow struct {
	size int
	data []byte
}

// allocate makes the window ready for use, and reports whether the memory limit allows that.
func (w *slidingWindow) allocate(memory *memoryAccount) bool {
	if w.data != nil {
		return true
	}
	capacity := w.size + w.size/4 // The spare capacity saves moving the data at each write.
	if !memory.retain(capacity) {
		return false
	}
	if !memory.add(capacity) {
		return false
	}
	w.data = make([]byte, 0, capacity)
	return true
}

// Write implements io.Writer.
func (w *slidingWindow) Write(p []byte) (int, error) {
	tail := p[max(len(p)-w.size, 0):]
	if len(w.data)+len(tail) > cap(w.data) {
		kept := w.size - len(tail)
		w.data = append(w.data[:0], w.data[len(w.data)-kept:]...)
	}
	w.data = append(w.data, tail...)
	return len(p), nil
}
