/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package grpcframe reads the frames of a gRPC body. A frame is a message after a prefix, which has a one-byte
// compression flag and a four-byte big-endian length (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md).
package grpcframe

import "encoding/binary"

// PrefixBytes is the size of the prefix of a frame.
const PrefixBytes = 5

// Size returns the size in bytes of the first frame of body, including its prefix. The prefix must be complete.
func Size(body []byte) int64 {
	return PrefixBytes + int64(binary.BigEndian.Uint32(body[1:]))
}

// Cut returns the first message of body without its prefix, or what is there of it, and the further frames.
func Cut(body []byte) (message, rest []byte) {
	if len(body) < PrefixBytes {
		return nil, nil
	}
	end := min(Size(body), int64(len(body)))
	return body[PrefixBytes:end], body[end:]
}
