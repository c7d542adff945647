/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import "github.com/sidenote-dev/sidenote/pkg/payload/jsonview"

// maxIdleBufferBytes is the largest buffer that is kept from one frame to the next.
const maxIdleBufferBytes = 8 << 10

// frameBuffer holds an unfinished frame. Once the frame exceeds its limit, abridger takes over and shortens it.
type frameBuffer struct {
	data     []byte
	abridger *jsonview.Abridger
}

func (b *frameBuffer) write(text string, maxBytes int) {
	if b.abridger == nil && len(text) > maxBytes-len(b.data) {
		b.abridge()
	}
	if b.abridger != nil {
		b.abridger.Write(text)
	} else {
		b.data = append(b.data, text...)
	}
}

func (b *frameBuffer) abridge() {
	if b.abridger == nil {
		b.abridger = &jsonview.Abridger{}
		b.abridger.Write(jsonview.View(b.data))
		b.data = nil
	}
}

func (b *frameBuffer) isEmpty() bool {
	return len(b.data) == 0 && b.abridger == nil
}

// frame returns the content, which is valid until the next write, and state unless the content is Abridged.
func (b *frameBuffer) frame(state FrameState) (string, FrameState) {
	if b.abridger != nil {
		return jsonview.View(b.abridger.Bytes()), Abridged
	}
	return jsonview.View(b.data), state
}

func (b *frameBuffer) reset() {
	b.data, b.abridger = b.data[:0], nil
	if cap(b.data) > maxIdleBufferBytes {
		b.data = nil
	}
}

func (b *frameBuffer) memoryBytes() int {
	if b.abridger != nil {
		return b.abridger.MemoryBytes()
	}
	return cap(b.data)
}
