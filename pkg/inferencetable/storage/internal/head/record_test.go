/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// decodeShortSection adds the checksum, which a fuzzer would never guess.
func decodeShortSection(content []byte) (*record, *table.Exchange, error) {
	section := binary.LittleEndian.AppendUint32(slices.Clone(content), crc32.Checksum(content, castagnoli))
	data := chunkData{records: make([]cachedRecord, 1), starts: make(map[uint64][]uint32)}
	data.index(0, newSectionDecoder(section))

	d := decoder{rest: string(content)}
	r := d.record()
	x := new(table.Exchange)
	return &r, x, d.exchange(x)
}

// These records were written in format version 2. A change to their bytes needs a new FormatVersion, and the next
// release must still read them: see docs/reference/stability.md.
func TestStoredRecords(t *testing.T) {
	withReceipt := func(kind eventKind, status arrivalStatus) record {
		return record{kind: recordReceipt, receipt: &receipt{
			kind: kind, status: status, namespace: "n", service: "s", sequence: 5, sentAt: 6, receivedAt: 7,
			isUnsplit: true, bodyLoss: "size", shedEvents: 8, requestsWhileOff: 9,
		}}
	}
	tests := map[string]record{
		"new response":        withReceipt(kindResponse, statusNew),
		"conflicted request":  withReceipt(kindRequest, statusConflict),
		"duplicate report":    withReceipt(kindReport, statusDuplicate),
		"corrupt last report": withReceipt(kindFinalReport, statusCorrupt),
		"pending":             {kind: recordPending, key: table.Digest{1}, storedAt: 2},
		"row":                 {kind: recordRow, carried: "receipts"},
		"erasure":             {kind: recordErasure, replaces: 3},
		"tombstone":           {kind: recordTombstone},
		"used tombstone":      {kind: recordTombstoneUsed},
		"discard":             {kind: recordDiscard, replaces: 3, offsets: []int64{28, 400}},
	}
	content, err := os.ReadFile("testdata/records-v2.txt")
	if err != nil {
		t.Fatal(err)
	}
	stored := make(map[string][]byte)
	for line := range strings.Lines(string(content)) {
		name, digits, _ := strings.Cut(strings.TrimSpace(line), ": ")
		stored[name], _ = hex.DecodeString(digits)
	}

	for name, want := range tests {
		encoded, sizes, err := appendRecord(nil, uuid.Nil(), 0, &want, nil)
		if err != nil || !bytes.Equal(encoded, stored[name]) {
			t.Errorf("the encoding has changed (error: %v):\n%s: %x", err, name, encoded)
			continue
		}
		if got, err := parseRecord(stored[name], sizes); err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("%s: got %+v and error %v, want %+v", name, got, err, want)
		}
	}
	if got := []byte{slotAbsent, slotArrived, slotCorrupt}; !bytes.Equal(got, []byte{0, 1, 2}) {
		t.Errorf("got the states %v for the slots of the checkpoint", got)
	}
}

// FuzzRecord checks that no input makes the decoder panic, and that whatever it accepts survives a round trip.
func FuzzRecord(f *testing.F) {
	seed := record{kind: recordRow, receipt: &receipt{namespace: "models", sequence: 300, kind: kindFinalReport}}
	row := &table.Exchange{Time: 1, Status: 200, Failed: new(false), Path: "/v1", Metadata: map[string]string{"a": "b"}}
	encoded, sizes, err := appendRecord(nil, uuid.Nil(), 0, &seed, row)
	if err != nil {
		f.Fatal(err)
	}
	content := encoded[recordHeaderBytes : sizes.start(textSection)-checksumBytes]
	for size := range len(content) + 1 {
		f.Add(content[:size])
	}

	f.Fuzz(func(t *testing.T, content []byte) {
		if len(content) >= recordHeaderBytes {
			parseRecordHeader(content, uuid.Nil(), 0)
		}
		want, wantRow, err := decodeShortSection(content)
		if err != nil {
			return
		}
		encoded, sizes, err := appendRecord(nil, uuid.Nil(), 0, want, wantRow)
		if err != nil {
			t.Fatal(err)
		}
		if got, isValid := parseRecordHeader(encoded, uuid.Nil(), 0); !isValid || got != sizes {
			t.Fatalf("got sizes %v (valid: %t), want %v", got, isValid, sizes)
		}
		if got, err := parseRecord(encoded, sizes); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v and error %v, want %+v", got, err, want)
		}

		gotRow := new(table.Exchange)
		for section := range numSections {
			d := newSectionDecoder(encoded[sizes.start(section):sizes.start(section+1)])
			if section == shortSection {
				d.record()
			}
			if err := d.exchange(gotRow); err != nil {
				t.Fatal(err)
			}
		}
		// Reading a row from memory turns empty values into NULL, as encoding does.
		normalized, err := rowset.Rows{wantRow}.Read(t.Context(), rowset.Selection{0}, table.AllColumns)
		if err != nil || !reflect.DeepEqual(table.AllColumns.Apply(gotRow), normalized[0]) {
			t.Fatalf("got %+v and error %v, want %+v", gotRow, err, wantRow)
		}
	})
}
