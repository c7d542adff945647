/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

const maxPayloadBytes = 16 << 10

var (
	omissionNames = []string{"", "too-large:", "no-memory:", "truncated:", "without-media:"}
	outcomeNames  = []string{"finished", "failed", "interrupted", "unpaired", "abandoned"}
)

// write is bytes that one side sends.
type write struct {
	direction multiplex.Direction
	data      []byte
}

// scenario is a connection from start to end.
type scenario struct {
	newSplitter func(multiplex.Observer, multiplex.Reservation) (*multiplex.Splitter, error)
	writes      []write
	ending      multiplex.Ending
	// describe returns the short form of a message's data.
	describe func(data []byte) string
	// memoryLimit is in bytes. 0 means 1 MiB.
	memoryLimit   int64
	isMemoryShort bool
}

// observer records what a Splitter reports. It is also the Splitter's Reservation.
type observer struct {
	t *testing.T
	scenario
	lines         []string
	openExchanges int
	reserved      int64
}

func (o *observer) SkipMessage()           { o.lines = append(o.lines, "skipped") }
func (o *observer) MaxPayloadBytes() int64 { return maxPayloadBytes }
func (o *observer) IsMemoryShort() bool    { return o.isMemoryShort }
func (o *observer) Retain(int) bool        { return true }

func (o *observer) Resize(size int64) bool             { return o.resize(size, o.memoryLimit) }
func (o *observer) ResizeWithHeadroom(size int64) bool { return o.resize(size, o.memoryLimit*15/16) }

func (o *observer) resize(size, limit int64) bool {
	if size > max(limit, o.reserved) {
		return false
	}
	o.reserved = size
	return true
}

func (o *observer) StartExchange(request *multiplex.Message) multiplex.Exchange {
	o.openExchanges++
	x := &exchange{observer: o, words: []string{"?", "->"}}
	if request != nil {
		x.words[0] = o.describeMessage(*request)
	}
	return x
}

func (o *observer) describeMessage(m multiplex.Message) string {
	description := omissionNames[m.Omission] + o.describe(m.Data)
	if m.Status != 0 {
		description = fmt.Sprint(m.Status, ":", description)
	}
	return description
}

type exchange struct {
	observer *observer
	words    []string
	hasEnded bool
}

func (x *exchange) Respond(part multiplex.Message) {
	if x.hasEnded {
		x.observer.t.Error("an exchange has got a response after its end")
	}
	x.words = append(x.words, x.observer.describeMessage(part))
}

func (x *exchange) End(outcome multiplex.Outcome) {
	if x.hasEnded {
		x.observer.t.Error("an exchange has ended twice")
	}
	x.hasEnded = true
	x.observer.openExchanges--
	x.observer.lines = append(x.observer.lines, strings.Join(append(x.words, outcomeNames[outcome]), " "))
}

// play splits the scenario in chunks of the given size. It returns a line for each exchange, such as
// "request -> part part finished", in the order in which they end. The line "close" separates those that ended with the
// connection, and "stop: ERROR" those that ended with the watching.
func (s scenario) play(t *testing.T, chunkBytes int) []string {
	t.Helper()
	if s.memoryLimit == 0 {
		s.memoryLimit = 1 << 20
	}
	o := &observer{t: t, scenario: s}
	splitter, err := s.newSplitter(o, o)
	if err != nil {
		t.Fatal(err)
	}

	if err := s.writeAll(splitter, chunkBytes); err != nil {
		o.lines = append(o.lines, "stop: "+err.Error())
		splitter.Abandon()
	} else {
		o.lines = append(o.lines, "close")
		if err := splitter.Close(s.ending); err != nil {
			o.lines = append(o.lines, err.Error())
		}
	}
	if o.openExchanges != 0 || o.reserved != 0 {
		t.Errorf("%d exchanges are still open, and %d bytes reserved", o.openExchanges, o.reserved)
	}
	return o.lines
}

func (s scenario) writeAll(splitter *multiplex.Splitter, chunkBytes int) error {
	for _, w := range s.writes {
		for chunk := range slices.Chunk(w.data, chunkBytes) {
			passed := bytes.Clone(chunk)
			err := splitter.Write(w.direction, passed)
			if !bytes.Equal(passed, chunk) {
				return fmt.Errorf("the chunk %q was changed", chunk)
			}
			if err != nil {
				return err
			}
			clear(passed) // The caller may reuse its buffer.
		}
	}
	return nil
}

// check plays the scenario with several sizes of chunks.
func (s scenario) check(t *testing.T, want ...string) {
	t.Helper()
	for _, chunkBytes := range []int{1, 7, 1 << 20} {
		if got := s.play(t, chunkBytes); !slices.Equal(got, want) {
			t.Fatalf("in chunks of %d bytes: got\n%s\nwant\n%s",
				chunkBytes, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}
