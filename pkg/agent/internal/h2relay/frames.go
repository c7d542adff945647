/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package h2relay

import (
	"encoding/binary"
	"net/http"

	"golang.org/x/net/http2"
)

// These values are from RFC 9113, section 6.
const (
	priorityBytes = 5
	streamIDBytes = 4
	maxStreamID   = 1<<31 - 1
)

// frameReader reports the frames of one direction to their connection. It does not use http2.Framer, which buffers
// whole frames: the peers may agree on frames of 16 MiB.
type frameReader struct {
	forwarder
	connection *connection
	sender     peer
	decoder    headerDecoder
}

// run forwards frames until it gets an error of the forwarder, or ErrUndecodable.
func (r *frameReader) run() error {
	if r.sender == clientPeer {
		if err := r.readPreface(); err != nil {
			return err
		}
	}

	r.decoder = newHeaderDecoder()
	for {
		frame, err := http2.ReadFrameHeader(r)
		if err != nil {
			return err
		}
		if err := r.readFrame(frame); err != nil {
			return err
		}
	}
}

func (r *frameReader) readPreface() error {
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := r.Read(preface); err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return ErrUndecodable
	}
	return nil
}

func (r *frameReader) readFrame(frame http2.FrameHeader) error {
	unreadBytes := int(frame.Length)
	switch {
	case frame.Type == http2.FrameData:
		err := r.readContent(frame, func(chunk []byte) { r.connection.onData(r.sender, frame.StreamID, chunk) })
		if err == nil && frame.Flags.Has(http2.FlagDataEndStream) {
			r.connection.onEndStream(r.sender, frame.StreamID, nil)
		}
		return err
	case frame.Type == http2.FrameHeaders:
		list, err := r.readHeaderList(frame)
		if err == nil {
			r.connection.onHeader(r.sender, frame.StreamID, list)
		}
		return err
	case frame.Type == http2.FramePushPromise:
		// A promise is no exchange, but its fields change the decoder's table.
		_, err := r.readHeaderList(frame)
		return err
	case frame.Type == http2.FrameWindowUpdate && r.sender == clientPeer:
		r.connection.meter.Reset()
	case frame.Type == http2.FrameRSTStream:
		r.connection.abort(r.sender, frame.StreamID)
	case frame.Type == http2.FrameGoAway && r.sender == modelPeer && unreadBytes >= streamIDBytes:
		var lastID uint32
		if err := binary.Read(r, binary.BigEndian, &lastID); err != nil {
			return err
		}
		r.connection.onGoAway(lastID & maxStreamID)
		unreadBytes -= streamIDBytes
	}
	return r.skip(unreadBytes)
}

// readContent passes a frame's data or header block fragment to observe, without the fields and padding around it.
func (r *frameReader) readContent(frame http2.FrameHeader, observe func([]byte)) error {
	var prefixBytes, paddingBytes int
	unreadBytes := int(frame.Length)
	isPadded := frame.Type != http2.FrameContinuation && frame.Flags.Has(http2.FlagDataPadded)
	if isPadded && unreadBytes > 0 {
		if err := r.consume(1, func(chunk []byte) { paddingBytes = int(chunk[0]) }); err != nil {
			return err
		}
		unreadBytes--
	}
	switch {
	case frame.Type == http2.FramePushPromise:
		prefixBytes = streamIDBytes
	case frame.Type == http2.FrameHeaders && frame.Flags.Has(http2.FlagHeadersPriority):
		prefixBytes = priorityBytes
	}
	contentBytes := unreadBytes - prefixBytes - paddingBytes
	if contentBytes < 0 {
		return ErrUndecodable
	}

	if err := r.skip(prefixBytes); err != nil {
		return err
	}
	if err := r.consume(contentBytes, observe); err != nil {
		return err
	}
	return r.skip(paddingBytes)
}

// readHeaderList decodes the header block that starts with frame. The forwarder holds the end of the block back until
// the next read, so the receiver never gets the whole of a block that is undecodable.
func (r *frameReader) readHeaderList(frame http2.FrameHeader) (*headerList, error) {
	list := &headerList{fields: http.Header{}, endsStream: frame.Flags.Has(http2.FlagHeadersEndStream)}
	var block []byte
	for {
		if len(block)+int(frame.Length) > maxHeaderListBytes {
			return nil, ErrUndecodable
		}
		err := r.readContent(frame, func(fragment []byte) { block = append(block, fragment...) })
		if err != nil {
			return nil, err
		}
		if frame.Flags.Has(http2.FlagHeadersEndHeaders) {
			return list, r.decoder.decode(block, list)
		}
		if frame, err = http2.ReadFrameHeader(r); err != nil {
			return nil, err
		}
		if frame.Type != http2.FrameContinuation {
			return nil, ErrUndecodable
		}
	}
}
