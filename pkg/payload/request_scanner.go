/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
)

// formEdgeBytes is how much of each end of a form is kept. The file is usually either its first or its last part.
const formEdgeBytes = 4 << 10

// RequestScanner finds the metadata of a request that is too large to keep. Many clients send the model after the
// messages or the file, so the beginning of such a request is not enough.
//
// A RequestScanner is not safe for concurrent use.
type RequestScanner struct {
	decoder     Decoder
	contentType string
	// abridger has a JSON body. head and tail have the ends of any other body, and do not overlap.
	abridger   *rawjson.Abridger
	head, tail []byte
}

// NewRequestScanner returns a RequestScanner for a body of the given content type.
func (d Decoder) NewRequestScanner(contentType string) *RequestScanner {
	return &RequestScanner{decoder: d, contentType: contentType}
}

// Write scans the next chunk, which it does not retain.
func (s *RequestScanner) Write(chunk []byte) {
	if s.abridger == nil && len(s.head) == 0 {
		chunk = bytes.TrimLeft(chunk, leadingSpace)
		if bytes.HasPrefix(chunk, []byte("{")) {
			s.abridger = &rawjson.Abridger{}
		}
	}
	if s.abridger != nil {
		s.abridger.Write(view(chunk))
		return
	}

	n := min(len(chunk), formEdgeBytes-len(s.head))
	s.head = append(s.head, chunk[:n]...)
	s.tail = append(s.tail, chunk[max(n, len(chunk)-formEdgeBytes):]...)
	s.tail = slices.Delete(s.tail, 0, max(0, len(s.tail)-formEdgeBytes))
}

// Metadata returns the metadata of the body so far, whose shape counts as in ForRequest.
func (s *RequestScanner) Metadata() Metadata {
	body := Body{ContentType: s.contentType, Data: slices.Concat(s.head, s.tail)}
	if s.abridger != nil {
		body.Data = s.abridger.Bytes()
	}
	decoder := s.decoder
	if !decoder.HasMetadata() {
		decoder = decoder.ForRequest(nil, body)
	}
	return decoder.RequestMetadata(body)
}

// MemoryBytes returns an upper estimate of the memory that the RequestScanner holds. It is at most 256 KiB.
func (s *RequestScanner) MemoryBytes() int64 {
	size := cap(s.head) + cap(s.tail)
	if s.abridger != nil {
		size += s.abridger.MemoryBytes()
	}
	return int64(size)
}
