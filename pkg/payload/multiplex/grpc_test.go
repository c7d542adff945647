/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex_test

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

// field encodes a string or a nested message. Like protobuf, it leaves out an empty one.
func field(number protowire.Number, parts ...string) string {
	value := strings.Join(parts, "")
	if value == "" {
		return ""
	}
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value))
}

func trueParameter(name string) string {
	return field(4, field(1, name), field(2, "\x08\x01"))
}

// inferMessage encodes a line such as "> a id=1 final" as a ModelInferRequest, and one without ">" as a
// ModelStreamInferResponse. The first word names the message. The others are:
//
//	id=ID, model=NAME   The default model is "m".
//	final               A request asks for a final response, or a response is one.
//	error, rejected     An error of the model, or an error that names no model.
//	warning             An error of the model that is marked as not final.
//	empty               The message has no tensor.
//	large               The message exceeds maxPayloadBytes.
//	bare                The response is a ModelInferResponse, as from MLServer.
func inferMessage(line string) write {
	line, isRequest := strings.CutPrefix(line, "> ")
	words := strings.Fields(line)
	options := map[string]string{"model": "m"}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		options[name] = value
	}
	has := func(name string) bool { return slices.Contains(words, name) }
	name := "<" + words[0] + ">"

	message := field(1, options["model"]) + field(3, options["id"])
	switch {
	case has("final") && isRequest:
		message += trueParameter("triton_enable_empty_final_response")
	case has("final"), has("error"):
		message += trueParameter("triton_final_response")
	case has("warning"):
		message += field(4, field(1, "triton_final_response"), field(2, "\x08\x00"))
	}
	if !has("empty") {
		message += field(5, field(1, name))
	}
	if has("large") {
		message += field(6, strings.Repeat("x", 2*maxPayloadBytes))
	}

	switch {
	case isRequest:
		return write{multiplex.FromClient, []byte(message)}
	case has("rejected"):
		message = field(1, name) + field(2, field(3, options["id"]))
	case has("error"), has("warning"):
		message = field(1, name) + field(2, message)
	case !has("bare"):
		message = field(2, message)
	}
	return write{multiplex.FromServer, []byte(message)}
}

// grpcFrame compresses a message, unless encoding is empty, and adds the prefix.
func grpcFrame(message []byte, encoding string) []byte {
	var flag byte
	if encoding != "" {
		var buffer bytes.Buffer
		var compressor io.WriteCloser = gzip.NewWriter(&buffer)
		if encoding == "deflate" {
			compressor = zlib.NewWriter(&buffer)
		}
		_, _ = compressor.Write(message)
		_ = compressor.Close()
		flag, message = 1, buffer.Bytes()
	}
	return append(binary.BigEndian.AppendUint32([]byte{flag}, uint32(len(message))), message...)
}

func callScenario(encoding string, lines ...string) scenario {
	s := scenario{
		newSplitter: func(o multiplex.Observer, r multiplex.Reservation) (*multiplex.Splitter, error) {
			return multiplex.NewStreamInfer(func(multiplex.Direction) string { return encoding }, o, r)
		},
		describe: func(data []byte) string {
			if !bytes.Equal(data, grpcFrame(data[5:], "")) {
				return "malformed prefix"
			}
			_, rest, _ := strings.Cut(string(data[5:]), "<")
			name, _, _ := strings.Cut(rest, ">")
			return name
		},
	}
	for _, line := range lines {
		w := inferMessage(line)
		s.writes = append(s.writes, write{w.direction, grpcFrame(w.data, encoding)})
	}
	return s
}

var streamInferTests = map[string]struct {
	lines         []string
	ending        multiplex.Ending
	isMemoryShort bool
	want          []string
}{
	"by ID": {
		lines: []string{"> a id=1 final", "> b id=2 final", "y id=2", "x id=1", "end id=2 final", "oops id=1 error"},
		want:  []string{"b -> y end finished", "a -> x oops failed", "close"},
	},
	"an ordinary model answers in order": {
		lines: []string{"> a", "> b", "> c", "> d", "x final", "no rejected", "oops error", "w final"},
		want:  []string{"a -> x finished", "b -> no failed", "c -> oops failed", "d -> w finished", "close"},
	},
	"one ID for all": {
		lines: []string{"> a id=1", "> b id=1", "x id=1 final", "y id=1 final"},
		want:  []string{"a -> x finished", "b -> y finished", "close"},
	},
	"one request at a time": {
		lines: []string{"> a final", "x", "end final", "> b final", "y", "end final"},
		want:  []string{"a -> x end finished", "b -> y end finished", "close"},
	},
	"two models": {
		lines: []string{"> a model=slow", "> b", "x model=slow", "y final", "z model=slow final"},
		want:  []string{"b -> y finished", "a -> x z finished", "close"},
	},
	"a rejection is not for a request that has an answer": {
		lines:  []string{"> a", "x", "> b", "no rejected", "y"},
		ending: multiplex.Completed,
		want:   []string{"b -> no failed", "close", "a -> x y finished"},
	},
	"a rejection may overtake": {
		lines: []string{"> a", "> b", "no rejected", "x final"},
		want:  []string{"a -> unpaired", "b -> unpaired", "? -> no failed", "? -> x finished", "close"},
	},
	"an error does not show that a model answers in order": {
		lines: []string{"> a", "> b", "oops error"},
		want:  []string{"a -> unpaired", "b -> unpaired", "? -> oops failed", "close"},
	},
	"only a decoupled model sends an empty response": {
		lines: []string{"> a final", "> b final", "end final empty"},
		want:  []string{"a -> unpaired", "b -> unpaired", "? ->  finished", "close"},
	},
	"what follows an error does not go to the next request": {
		lines: []string{"> a final", "oops warning", "> b final", "x", "end final"},
		want:  []string{"a -> oops failed", "b -> unpaired", "? -> x end finished", "close"},
	},
	"each model has its own order": {
		lines: []string{
			"> a id=1 model=d", "x id=1 model=d", "> b", "> c", "y final", "z final", "> d model=e", "> e", "no rejected",
		},
		ending: multiplex.Completed,
		want: []string{
			"b -> y finished", "c -> z finished", "d -> unpaired", "e -> unpaired", "? -> no failed", "close",
			"a -> x finished",
		},
	},
	"a decoupled model answers two requests at once, and later one": {
		lines: []string{"> a final", "> b final", "x", "end final", "y", "end final", "> c final", "z", "end final"},
		want: []string{
			"a -> unpaired", "b -> unpaired", "? -> x end finished", "? -> y end finished", "c -> z end finished", "close",
		},
	},
	"a decoupled model may finish in any order": {
		lines: []string{"> a final", "x", "end final", "> b", "> c", "z final", "y final"},
		want: []string{
			"a -> x end finished", "b -> unpaired", "c -> unpaired", "? -> z finished", "? -> y finished", "close",
		},
	},
	"a decoupled model and the client's defaults": {
		lines:  []string{"> a", "x1", "x2", "> b", "y1", "y2", "> c", "z1"},
		ending: multiplex.Canceled,
		want: []string{
			"a -> x1 x2 unpaired", "b -> unpaired", "? -> y1 y2 finished", "c -> unpaired", "close", "? -> z1 finished",
		},
	},
	"the client cancels": {
		lines:  []string{"> a id=1", "> b id=2 final", "> c id=3", "x id=1", "y id=2"},
		ending: multiplex.Canceled,
		want:   []string{"close", "a -> x finished", "b -> y interrupted", "c -> interrupted"},
	},
	"the call succeeds": {
		lines:  []string{"> a id=1", "> b id=2", "x id=1"},
		ending: multiplex.Completed,
		want:   []string{"close", "a -> x finished", "b -> finished"},
	},
	"the call fails": {
		lines:  []string{"> a id=1", "x id=1"},
		ending: multiplex.Broken,
		want:   []string{"close", "a -> x interrupted"},
	},
	"memory is short": {
		lines: []string{
			"> a id=1", "> b id=2 final", "> c id=3", "x id=1", "y id=2", "z id=3", "late id=1", "end id=2 final",
		},
		ending:        multiplex.Completed,
		isMemoryShort: true,
		want:          []string{"a -> x finished", "c -> z finished", "b -> y end finished", "close", "? -> late finished"},
	},
	"a late response does not go to the next request": {
		lines:         []string{"> a", "x", "> b id=2", "y id=2 final", "> c", "late"},
		ending:        multiplex.Completed,
		isMemoryShort: true,
		want:          []string{"a -> x finished", "b -> y finished", "c -> unpaired", "close", "? -> late finished"},
	},
	"large messages lose only their bodies": {
		lines: []string{"> a id=1 large", "> b id=2", "y id=2 final", "x id=1 final large"},
		want:  []string{"b -> y finished", "too-large:a -> too-large:x finished", "close"},
	},
	"MLServer": {
		lines:  []string{"> a", "x bare id=generated", "y bare id=generated"},
		ending: multiplex.Completed,
		want:   []string{"close", "a -> x y finished"},
	},
}

func TestStreamInfer(t *testing.T) {
	for name, test := range streamInferTests {
		for _, encoding := range []string{"", "gzip", "deflate"} {
			t.Run(name+"/"+encoding, func(t *testing.T) {
				s := callScenario(encoding, test.lines...)
				s.ending, s.isMemoryShort = test.ending, test.isMemoryShort
				s.check(t, test.want...)
			})
		}
	}
}

func TestStreamInferEndsInAMessage(t *testing.T) {
	s := callScenario("", "> a id=1", "> b id=2", "x id=1", "y1 id=2", "y2 id=2 large")
	last := &s.writes[len(s.writes)-1]
	last.data = last.data[:100]
	s.ending = multiplex.Canceled
	s.check(t, "close", "b -> y1 interrupted", "a -> x finished")
}

func TestStreamInferStops(t *testing.T) {
	s := callScenario("snappy", "> a")
	s.check(t, `stop: unsupported message encoding "snappy"`)

	// Requests that are never answered cannot take more than the limit.
	s = callScenario("", slices.Repeat([]string{"> a"}, 1000)...)
	s.memoryLimit = 32 << 10
	if got := s.play(t, 1<<20); got[0] != "stop: memory limit reached" || len(got) > 100 {
		t.Errorf("got %q and %d more lines, want a stop before 100 exchanges", got[0], len(got)-1)
	}
}
