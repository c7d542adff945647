/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex_test

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

// The input of FuzzFrames is the writes of both directions, each after a separator and its direction.
var writeSeparator = []byte("\n#\n")

const maxSeedBytes = 4 << 10

// fuzzedScenarios returns the connections that are fuzzed, given their messages.
var fuzzedScenarios = []func(messages ...string) scenario{
	func(m ...string) scenario { return (&socket{}).scenario(responsesPath, m...) },
	func(m ...string) scenario { return (&socket{extensions: "permessage-deflate"}).scenario("/ws", m...) },
	func(m ...string) scenario { return callScenario("", m...) },
	func(m ...string) scenario { return callScenario("gzip", m...) },
}

// addSeeds calls add with each script of the tests, and the index of each scenario that can play it.
func addSeeds(add func(kind uint8, messages []string)) {
	for _, test := range responsesTests {
		add(0, test.messages)
		add(1, test.messages)
	}
	for _, test := range streamInferTests {
		add(2, test.lines)
		add(3, test.lines)
	}
}

// checkInvariants requires that every exchange ends once, that all memory is released, and that the exchanges do not
// depend on the chunks. flags vary the limits and the ending.
func checkInvariants(t *testing.T, s scenario, flags uint8) {
	s.describe = func(data []byte) string { return fmt.Sprint(crc32.ChecksumIEEE(data)) }
	s.ending = multiplex.Ending(flags % 3)
	s.isMemoryShort = flags&0x10 != 0
	if flags&0x20 != 0 {
		s.memoryLimit = 20 << 10
	}
	if whole, inPieces := s.play(t, 1<<20), s.play(t, 3); !slices.Equal(whole, inPieces) {
		t.Errorf("got %q from whole writes, and %q from pieces", whole, inPieces)
	}
}

// FuzzFrames changes the bytes on the wire.
func FuzzFrames(f *testing.F) {
	addSeeds(func(kind uint8, messages []string) {
		var wire [][]byte
		for _, w := range fuzzedScenarios[kind](messages...).writes {
			wire = append(wire, append([]byte{byte(w.direction)}, w.data...))
		}
		if seed := bytes.Join(wire, writeSeparator); len(seed) <= maxSeedBytes {
			f.Add(kind, uint8(0), seed)
		}
	})
	f.Fuzz(func(t *testing.T, kind, flags uint8, wire []byte) {
		s := fuzzedScenarios[int(kind)%len(fuzzedScenarios)]()
		for data := range bytes.SplitSeq(wire, writeSeparator) {
			if len(data) > 0 {
				s.writes = append(s.writes, write{multiplex.Direction(data[0] % 2), data[1:]})
			}
		}
		checkInvariants(t, s, flags)
	})
}

// FuzzMessages changes the messages within valid frames, which reaches more of the pairing.
func FuzzMessages(f *testing.F) {
	addSeeds(func(kind uint8, messages []string) {
		if seed := strings.Join(messages, "|"); len(seed) <= maxSeedBytes && kind%2 == 0 {
			f.Add(kind == 0, uint8(0), seed)
		}
	})
	f.Fuzz(func(t *testing.T, isWebSocket bool, flags uint8, script string) {
		messages := slices.DeleteFunc(strings.Split(script, "|"), func(message string) bool {
			return len(strings.Fields(strings.TrimPrefix(message, "> "))) == 0
		})
		if isWebSocket {
			checkInvariants(t, (&socket{}).scenario(responsesPath, messages...), flags)
		} else {
			checkInvariants(t, callScenario("", messages...), flags)
		}
	})
}
