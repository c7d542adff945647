/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package multiplex splits a connection that carries many inferences into exchanges. It knows two protocols: OpenAI's
// Responses API over WebSocket, and the gRPC method ModelStreamInfer of the Open Inference Protocol.
//
// A Splitter works in two steps. A frame reader for each direction turns bytes into messages (websocket.go, grpc.go),
// and a pairer assigns the messages to exchanges (responses.go, streaminfer.go). It does no I/O and has no clock. No
// result depends on how the bytes are divided into chunks.
package multiplex

import "errors"

// The reasons why a Splitter stops. Any other error means that a frame is unreadable.
var (
	// ErrUnknownProtocol means that a WebSocket does not carry the Responses API.
	ErrUnknownProtocol = errors.New("unknown protocol")
	// ErrMemoryLimit means that there is no memory to follow the connection, even without bodies.
	ErrMemoryLimit = errors.New("memory limit reached")
)

const (
	// idleBytes is the memory of an idle Splitter: its two coroutines and their buffers.
	idleBytes = 16 << 10
	// minReservedBytes is always reserved, so that a few exchanges can still be logged when memory is exhausted.
	minReservedBytes = idleBytes + 4<<10
)

// Direction says whether the client or the server is the sender.
type Direction int

// The directions of a connection.
const (
	FromClient Direction = iota
	FromServer
)

// Omission says why a Message is not whole.
type Omission int

const (
	// NotOmitted is a whole message.
	NotOmitted Omission = iota
	// TooLarge is a message that exceeds the payload size limit of an event.
	TooLarge
	// NoMemory is a message that did not fit the memory limit.
	NoMemory
	// Truncated is a message during which the connection ended.
	Truncated
	// WithoutMedia is JSON that fits because placeholders have replaced its media. All its other bytes are unchanged.
	WithoutMedia
	// WithoutHistory is a request that fits because it has also lost its older messages. See payload.HistoryCutter.
	WithoutHistory
)

// Message is a request, or a part of a response, as it would be in the body of an HTTP exchange: JSON, a server-sent
// event, or an uncompressed gRPC message with its prefix.
type Message struct {
	// Data is the content, and is valid only during the call that receives it. If more than media and history was
	// omitted, Data is abridged JSON or the start of a protobuf message, and is useful only for reading metadata.
	Data     []byte
	Omission Omission
	// MissingBytes is the size of the original message, as far as it is known, minus the size of Data.
	MissingBytes int64
	// Status is the HTTP status with which the server rejects a request, or 0. If it is set, Data is the whole JSON body.
	Status int
}

// Outcome says how an exchange has ended.
type Outcome int

const (
	// Finished means that the response has ended. A response of the Responses API may still contain an error.
	Finished Outcome = iota
	// Failed means that the last gRPC message is an error.
	Failed
	// Interrupted means that the connection has ended before the response.
	Interrupted
	// Unpaired means that the Splitter can no longer tell which response messages belong to this request.
	Unpaired
	// Abandoned means that the Splitter has stopped, while the exchange goes on.
	Abandoned
)

// Ending says how a connection has ended.
type Ending int

const (
	// Broken is a gRPC call that has failed.
	Broken Ending = iota
	// Canceled means that the client canceled a gRPC call, or that a WebSocket ended for any reason.
	Canceled
	// Completed is a gRPC call with the status OK.
	Completed
)

// Observer receives what a Splitter finds, and provides its limits.
type Observer interface {
	// StartExchange begins an exchange. request is nil for responses that belong to no known request.
	StartExchange(request *Message) Exchange
	// SkipMessage reports a message that has content, but is part of no exchange.
	SkipMessage()
	// MaxPayloadBytes returns the size of the largest body that an event can carry.
	MaxPayloadBytes() int64
	// IsMemoryShort reports whether memory is low. The Splitter then ends idle exchanges that may already be finished.
	IsMemoryShort() bool
	// Retain reports whether the Splitter may keep an additional size bytes of memory until the connection ends.
	Retain(size int) bool
}

// Exchange receives the response to one request. The last call is End.
type Exchange interface {
	Respond(part Message)
	End(outcome Outcome)
}

// Reservation is the share of a memory limit that a Splitter holds. Its methods set the size in bytes, and report
// whether the limit allows that. ResizeWithHeadroom is used for bodies, and may fail sooner.
type Reservation interface {
	Resize(size int64) bool
	ResizeWithHeadroom(size int64) bool
}

// Splitter follows one connection. It must be closed or abandoned, and is not safe for concurrent use.
type Splitter struct {
	observer Observer
	memory   *memoryAccount
	lanes    *laneSet
	readers  [2]*messageReader
	// isRecognized is true once the path or the first message has shown the protocol.
	isRecognized bool
	// closedBy is the side that sent the first Close frame of a WebSocket. It is valid only if isClosing is true.
	closedBy  Direction
	isClosing bool
}

func newSplitter(observer Observer, reservation Reservation) (*Splitter, error) {
	memory := &memoryAccount{reservation: reservation, retain: observer.Retain}
	if !memory.retain(minReservedBytes) {
		return nil, ErrMemoryLimit
	}
	if !memory.add(idleBytes) {
		return nil, ErrMemoryLimit
	}
	return &Splitter{observer: observer, memory: memory, lanes: newLaneSet(observer, memory)}, nil
}

// Write reads the next bytes of one direction, which it does not retain. Calls must be in the order in which the bytes
// passed, so that a request precedes its response. After an error, only Abandon may be called.
func (s *Splitter) Write(direction Direction, chunk []byte) error {
	err := s.readers[direction].write(chunk)
	if s.readers[direction].hasCloseFrame && !s.isClosing {
		s.closedBy, s.isClosing = direction, true
	}
	if err != nil && !s.isRecognized {
		return ErrUnknownProtocol
	}
	return err
}

// FirstClose returns who has begun the closing handshake of a WebSocket, if anyone has.
func (s *Splitter) FirstClose() (direction Direction, isClosing bool) {
	return s.closedBy, s.isClosing
}

// Close ends the open exchanges, because the connection has ended. It releases the memory. It returns
// ErrUnknownProtocol if no message has shown the protocol.
func (s *Splitter) Close(ending Ending) error {
	s.stopReaders()
	s.lanes.endAll(func(x *openExchange) Outcome {
		mayBeFinished := x.isAnswered && !x.hasDefinedEnd
		hasLeftWithAnswer := ending == Canceled && mayBeFinished
		if ending == Completed || hasLeftWithAnswer {
			return Finished
		}
		return Interrupted
	})
	s.memory.reservation.Resize(0)
	if !s.isRecognized {
		return ErrUnknownProtocol
	}
	return nil
}

// Abandon ends the open exchanges, although the connection goes on. It releases the memory.
func (s *Splitter) Abandon() {
	for _, reader := range s.readers {
		reader.isAbandoned = true
	}
	s.stopReaders()
	s.lanes.endAll(func(*openExchange) Outcome { return Abandoned })
	s.memory.reservation.Resize(0)
}

func (s *Splitter) stopReaders() {
	for _, reader := range s.readers {
		reader.stop()
	}
}

// memoryAccount tracks the total memory that a Splitter uses.
type memoryAccount struct {
	reservation Reservation
	bytes       int64
	retain      func(size int) bool
}

// add reserves memory that the Splitter cannot work without. If it returns false, the Splitter must stop.
func (a *memoryAccount) add(size int) bool {
	return a.addWith(a.reservation.Resize, size)
}

// addForBody reserves memory for a message's body. If it returns false, only that body is omitted.
func (a *memoryAccount) addForBody(size int) bool {
	return a.addWith(a.reservation.ResizeWithHeadroom, size)
}

func (a *memoryAccount) addWith(resize func(int64) bool, size int) bool {
	if !resize(max(a.bytes+int64(size), minReservedBytes)) {
		return false
	}
	a.bytes += int64(size)
	return true
}

func (a *memoryAccount) release(size int) {
	a.add(-size)
}
