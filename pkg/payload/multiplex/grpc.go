/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex

import (
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
)

// IsStreamInfer reports whether a request is a call of ModelStreamInfer with protobuf messages.
func IsStreamInfer(path string, header http.Header) bool {
	if !strings.HasSuffix(path, payload.GRPCStreamInferMethod) {
		return false
	}
	contentType := header.Get("Content-Type")
	return contentType == "application/grpc" || contentType == "application/grpc+proto"
}

// NewStreamInfer returns a Splitter for a call of ModelStreamInfer. encoding returns the grpc-encoding header of a
// direction, and is not called before a message of that direction is written. The only error is ErrMemoryLimit.
func NewStreamInfer(encoding func(Direction) string, observer Observer, reservation Reservation) (*Splitter, error) {
	s, err := newSplitter(observer, reservation)
	if err != nil {
		return nil, err
	}

	s.isRecognized = true
	inferences := &streamInferPairer{Splitter: s, orders: map[uint64]responseOrder{}}
	s.readers = [...]*messageReader{
		FromClient: {memory: s.memory, deliver: inferences.onRequest, maxBytes: observer.MaxPayloadBytes},
		FromServer: {memory: s.memory, deliver: inferences.onResponse, maxBytes: observer.MaxPayloadBytes},
	}
	for direction, messages := range s.readers {
		r := &grpcReader{messages: messages, encoding: func() string { return encoding(Direction(direction)) }}
		messages.start(r.readFrame)
	}
	return s, nil
}

// grpcReader reads the length-prefixed messages of one direction.
type grpcReader struct {
	messages *messageReader
	encoding func() string
	prefix   [grpcframe.PrefixBytes]byte
	frame    io.LimitedReader
}

func (r *grpcReader) readFrame() error {
	if _, err := io.ReadFull(r.messages, r.prefix[:]); err != nil {
		return fmt.Errorf("read message prefix: %w", err)
	}
	r.frame = io.LimitedReader{R: r.messages, N: grpcframe.Size(r.prefix[:]) - grpcframe.PrefixBytes}

	switch flag := r.prefix[0]; flag {
	case 0:
		return r.messages.readMessage(&r.frame, r.skipFrame)
	case 1:
		return r.readCompressedMessage()
	default:
		return fmt.Errorf("invalid compression flag %d", flag)
	}
}

func (r *grpcReader) readCompressedMessage() error {
	if !r.messages.memory.add(inflaterBytes) {
		return ErrMemoryLimit
	}
	defer r.messages.memory.release(inflaterBytes)

	var content io.Reader
	var err error
	switch encoding := r.encoding(); encoding {
	case "gzip":
		content, err = gzip.NewReader(&r.frame)
	case "deflate":
		content, err = zlib.NewReader(&r.frame)
	default:
		return fmt.Errorf("unsupported message encoding %q", encoding)
	}
	if err != nil {
		return fmt.Errorf("read header of compressed message: %w", err)
	}
	return r.messages.readMessage(content, r.skipFrame)
}

// skipFrame discards the rest of a message without decompressing it. Later gRPC messages do not depend on it.
func (r *grpcReader) skipFrame() error {
	if r.frame.N == 0 {
		return nil
	}
	_, err := io.CopyN(io.Discard, &r.frame, r.frame.N)
	return err
}

// addGRPCPrefix returns m as an uncompressed message in the body of a gRPC call.
func addGRPCPrefix(m Message) Message {
	var prefix [grpcframe.PrefixBytes]byte
	binary.BigEndian.PutUint32(prefix[1:], uint32(len(m.Data)))
	m.Data = slices.Insert(m.Data, 0, prefix[:]...)
	return m
}
