/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex

import (
	"errors"
	"io"
	"iter"
	"math"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

const (
	// smallMessageBytes is the size of a messageReader's permanent buffer.
	smallMessageBytes = 4 << 10
	// inflaterBytes is the memory of a decompressor, which is held only during a message.
	inflaterBytes = 48 << 10
)

// messageReader reads the messages of one direction. The libraries for frames and compression pull their input from an
// io.Reader, so they run in a coroutine that is suspended whenever it needs the next chunk.
type messageReader struct {
	memory  *memoryAccount
	deliver func(Message) error
	// maxBytes returns the size above which a message is TooLarge.
	maxBytes func() int64
	// isJSON is true if the messages are JSON. An oversized JSON message is shrunk by removing its media and, if
	// necessary, its long values. Other oversized messages are truncated.
	isJSON bool
	// decoder is set if the messages are chat requests, which lose their older messages rather than their long values.
	decoder payload.Decoder

	resume  func() (struct{}, bool)
	stop    func()
	suspend func(struct{}) bool
	input   []byte
	// hasEnded is true once the coroutine has been told that no more input follows.
	hasEnded bool
	// hasCloseFrame is true once the sender has closed a WebSocket.
	hasCloseFrame bool
	// isAbandoned is set if reading stopped while the connection stayed open, so the message is not marked Truncated.
	isAbandoned bool
	err         error

	smallBuffer [smallMessageBytes]byte
	// messageBytes is the memory that is reserved for the current message.
	messageBytes int
}

// start creates the coroutine, which calls readFrames until that fails. readFrames reads the frames of at most one
// message from r, and passes their content to readMessage.
func (r *messageReader) start(readFrames func() error) {
	r.resume, r.stop = iter.Pull(func(suspend func(struct{}) bool) {
		r.suspend = suspend
		for r.err == nil {
			r.err = readFrames()
		}
	})
}

// write runs the coroutine until it has consumed chunk.
func (r *messageReader) write(chunk []byte) error {
	r.input = chunk
	r.resume()
	r.input = nil
	return r.err
}

// Read implements io.Reader for the coroutine.
func (r *messageReader) Read(p []byte) (int, error) {
	for len(r.input) == 0 && len(p) > 0 {
		if r.hasEnded || !r.suspend(struct{}{}) {
			r.hasEnded = true
			return 0, io.EOF
		}
	}
	n := copy(p, r.input)
	r.input = r.input[n:]
	return n, nil
}

// readMessage reads one message from content, and passes it to r.deliver. A non-JSON message that exceeds the size or
// memory limit is read only in part. skip must discard whatever remains of the message's frames.
func (r *messageReader) readMessage(content io.Reader, skip func() error) error {
	defer func() {
		r.memory.release(r.messageBytes)
		r.messageBytes = 0
	}()

	// Only an uncompressed gRPC message announces its size. Other messages are measured while they are read.
	sized, isSized := content.(*io.LimitedReader)
	if !isSized {
		sized = &io.LimitedReader{R: content, N: math.MaxInt64}
	}
	content, size := sized, sized.N

	m, err := r.buffer(content)
	if err == nil && m.Omission == TooLarge && r.isJSON {
		m, err = r.shorten(m.Data, content)
	}
	if err == nil && (m.Omission == TooLarge || m.Omission == NoMemory) && r.isJSON {
		m.Data, err = r.abridge(m.Data, content)
	}
	if !isSized {
		size -= sized.N
	}
	m.MissingBytes = size - int64(len(m.Data))
	if err == nil {
		err = skip()
	}

	switch {
	case r.hasEnded && !r.isAbandoned:
		m.Omission = Truncated
	case err != nil:
		return err
	}
	return errors.Join(r.deliver(m), err)
}

// buffer reads content until it ends, or until the size limit or the memory limit is reached.
func (r *messageReader) buffer(content io.Reader) (Message, error) {
	data := r.smallBuffer[:0]
	for {
		if len(data) == cap(data) {
			// Allow one byte beyond the limit, to tell a message of exactly the maximum size from a larger one.
			capacity := int(min(2*int64(len(data)), r.maxBytes()+1))
			if capacity <= len(data) {
				return Message{Data: data, Omission: TooLarge}, nil
			}
			if !r.tryGrow(&data, capacity) {
				return Message{Data: data, Omission: NoMemory}, nil
			}
		}

		n, err := content.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if errors.Is(err, io.EOF) {
			return Message{Data: data}, nil
		}
		if err != nil {
			return Message{Data: data}, err
		}
	}
}

// tryGrow moves the current message to a larger buffer, and returns false if the memory limit does not allow that.
func (r *messageReader) tryGrow(data *[]byte, capacity int) bool {
	// Reserve the new buffer before releasing the old one, because both exist during the copy.
	if !r.memory.addForBody(capacity) {
		return false
	}
	*data = append(make([]byte, 0, capacity), *data...)
	r.memory.release(r.messageBytes)
	r.messageBytes = capacity
	return true
}

// shorten reads a JSON message from start and then rest, until the size limit is reached. It removes base64 media, and
// then a request's older messages.
func (r *messageReader) shorten(start []byte, rest io.Reader) (Message, error) {
	var cutter media.Cutter
	history := r.decoder.NewHistoryCutter(r.maxBytes())
	data := cutter.Append(start[:0], start)
	isFull := func() bool { return int64(len(data)-cutter.PendingBytes()) > r.maxBytes()+history.SlackBytes() }
	for {
		if isFull() {
			data = history.Cut(data, cutter.PendingBytes())
		}
		isNearlyFull := cap(data)-len(data) < smallMessageBytes
		isTooLarge := isFull()
		if isNearlyFull && !isTooLarge {
			isTooLarge = !r.tryGrow(&data, cap(data)+2*smallMessageBytes+int(history.SlackBytes()))
		}
		if isTooLarge {
			return Message{Data: data, Omission: TooLarge}, nil
		}
		spare := data[len(data):cap(data)]
		n, err := rest.Read(spare)
		data = cutter.Append(data, spare[:n])
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return Message{Data: data}, err
		}
	}

	data = history.Cut(data, cutter.PendingBytes())
	historyBytes, isUsable := history.SavedBytes()
	switch {
	case !isUsable || cutter.PendingBytes() > 0 || int64(len(data)) > r.maxBytes():
		return Message{Data: data, Omission: TooLarge}, nil
	case historyBytes > 0:
		return Message{Data: data, Omission: WithoutHistory}, nil
	default:
		return Message{Data: data, Omission: WithoutMedia}, nil
	}
}

// abridge returns the abridged form of a JSON message that begins with start, and continues in rest.
func (r *messageReader) abridge(start []byte, rest io.Reader) ([]byte, error) {
	var abridger jsonview.Abridger
	abridger.Write(jsonview.View(start))
	for {
		n, err := rest.Read(r.smallBuffer[:])
		abridger.Write(jsonview.View(r.smallBuffer[:n]))
		if !r.memory.add(abridger.MemoryBytes() - r.messageBytes) {
			return nil, ErrMemoryLimit
		}
		r.messageBytes = abridger.MemoryBytes()

		if errors.Is(err, io.EOF) {
			return abridger.Bytes(), nil
		}
		if err != nil {
			return abridger.Bytes(), err
		}
	}
}
