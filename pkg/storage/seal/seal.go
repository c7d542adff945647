/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package seal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	formatPrefix = "sidenote seal v"
	formatLine   = formatPrefix + "1\n"

	maxNoteBytes = 16 << 20
	// An entry is its ID and its hash.
	entryBytes = len(RowID{}) + tlog.HashSize
)

var (
	// ErrAltered means that a seal is not what the key has signed.
	ErrAltered = errors.New("the seal is altered or forged")
	// ErrNewerFormat means that a seal has a valid signature, and a format that this program does not know.
	ErrNewerFormat = errors.New("the seal has a newer format: upgrade Sidenote")
)

// Kind says why a seal was written.
type Kind string

// Values of Kind.
const (
	// KindFlush lists rows that are about to be written, and their files.
	KindFlush Kind = "flush"
	// KindFile lists a file that is about to be written, and whose rows are sealed already.
	KindFile Kind = "file"
	// KindErasure and KindRetention list rows that are about to be removed.
	KindErasure   Kind = "erasure"
	KindRetention Kind = "retention"
	// KindIdle follows an hour without a seal, and KindShutdown ends a process. They list no rows.
	KindIdle     Kind = "idle"
	KindShutdown Kind = "shutdown"
	// KindLoss brings the counts of a corrupt record into the chain if no other seal has. It lists no rows.
	KindLoss Kind = "loss"
	// KindCheckpoint lets old days and seals expire.
	KindCheckpoint Kind = "checkpoint"
)

// IsRemoval reports whether a seal of this kind lists rows that go.
func (k Kind) IsRemoval() bool {
	return k == KindErasure || k == KindRetention
}

// Day is a date in UTC, such as 2026-12-21. Days sort as strings.
type Day string

// AnyDay stands for the day of a file whose name has none. It sorts before all days.
const AnyDay Day = ""

// NewDay returns the day of a time.
func NewDay(t time.Time) Day {
	return Day(t.UTC().Format(time.DateOnly))
}

// FileDay takes the results of block.Name.Day, and returns the day under which seals list that file.
func FileDay(midnight time.Time, hasDay bool) Day {
	if !hasDay {
		return AnyDay
	}
	return NewDay(midnight)
}

// Header is the signed part of a seal.
type Header struct {
	// Sequence is the seal's position in its chain, from 1.
	Sequence uint64    `json:"sequence"`
	Time     time.Time `json:"time"`
	Kind     Kind      `json:"kind"`
	// Previous is the hash of the seal before this one. It is zero for the first.
	Previous Hash `json:"previous"`
	// Unfinished has the sequence numbers of the earlier seals whose rows may not all be written or removed yet.
	Unfinished []uint64 `json:"unfinished,omitempty"`

	// Segment is the segment of the head that a flush writes.
	Segment uuid.UUID `json:"segment,omitzero"`
	// Reason is why rows are removed, as the user wrote it.
	Reason string `json:"reason,omitempty"`
	// Unsalted counts the rows that are written or removed without an entry, because they have no salt.
	Unsalted int `json:"unsalted,omitempty"`
	// Checkpoint is set for KindCheckpoint.
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`

	// Completeness has the counts of the recent days, oldest first.
	Completeness []table.DayCounts `json:"completeness,omitempty"`
	// Groups describes what follows the header, in that order.
	Groups []Group `json:"groups,omitempty"`
}

// NumRows returns the number of rows that the seal writes or removes.
func (h *Header) NumRows() int {
	count := h.Unsalted
	for _, group := range h.Groups {
		count += group.Rows
	}
	return count
}

// Checkpoint says what has expired.
type Checkpoint struct {
	// Cutoff is the first day that is retained.
	Cutoff Day `json:"cutoff"`
	// Expired is the last seal that has expired, together with all before it. It is zero if none has.
	Expired Link `json:"expired,omitzero"`
}

// Link identifies a seal.
type Link struct {
	Sequence uint64 `json:"sequence"`
	Hash     Hash   `json:"hash"`
}

// Group describes the [Content] of a seal for one day.
type Group struct {
	// Day is the day of the rows' column time, and of the files' names.
	Day   Day `json:"day"`
	Rows  int `json:"rows,omitempty"`
	Files int `json:"files,omitempty"`
	// Hash is the hash of the encoded content.
	Hash Hash `json:"hash"`
}

func (g Group) sizeBytes() int64 {
	return int64(g.Rows)*int64(entryBytes) + int64(g.Files)*tlog.HashSize
}

// Content is what a seal lists for one day.
type Content struct {
	Rows []Entry
	// Files has the SHA-256 of each file.
	Files []Hash
}

// Seal is a header with a valid signature.
type Seal struct {
	Header
	// Hash is the hash of the signed text. It covers the content, and all earlier seals.
	Hash Hash

	// noteBytes is the offset of the content.
	noteBytes int64
}

// Link returns what identifies the seal.
func (s *Seal) Link() Link {
	return Link{Sequence: s.Sequence, Hash: s.Hash}
}

// Draft is a seal that is not signed yet. [Draft.Sign] fills Header.Groups.
type Draft struct {
	Header
	days map[Day]*Content
}

// AddRow lists a row.
func (d *Draft) AddRow(day Day, entry Entry) {
	content := d.content(day)
	content.Rows = append(content.Rows, entry)
}

// AddFile lists the SHA-256 of a file.
func (d *Draft) AddFile(day Day, hash Hash) {
	content := d.content(day)
	content.Files = append(content.Files, hash)
}

func (d *Draft) content(day Day) *Content {
	if d.days == nil {
		d.days = make(map[Day]*Content)
	}
	if d.days[day] == nil {
		d.days[day] = &Content{}
	}
	return d.days[day]
}

// Len returns the number of rows and files.
func (d *Draft) Len() int {
	count := d.Unsalted
	for _, content := range d.days {
		count += len(content.Rows) + len(content.Files)
	}
	return count
}

// Sign returns the bytes of the seal's file, and the seal's hash.
func (d *Draft) Sign(key *PrivateKey) ([]byte, Hash, error) {
	var body []byte
	d.Groups = nil
	for _, day := range slices.Sorted(maps.Keys(d.days)) {
		content := d.days[day]
		start := len(body)
		body = content.appendTo(body)
		group := Group{Day: day, Rows: len(content.Rows), Files: len(content.Files), Hash: tlog.RecordHash(body[start:])}
		d.Groups = append(d.Groups, group)
	}

	header, err := json.Marshal(d.Header)
	if err != nil {
		return nil, Hash{}, fmt.Errorf("encode the seal: %w", err)
	}
	text := formatLine + string(header) + "\n"
	signed, err := note.Sign(&note.Note{Text: text}, key.signer)
	if err != nil {
		return nil, Hash{}, fmt.Errorf("sign the seal: %w", err)
	}
	if len(signed) > maxNoteBytes {
		return nil, Hash{}, table.Invalidf("the seal's header has %d bytes: must be at most %d", len(signed), maxNoteBytes)
	}
	return append(signed, body...), tlog.RecordHash([]byte(text)), nil
}

// noteLength returns the length of the note at the beginning of a file, or false if its end is not in sight. A note
// ends with an empty line and one signature.
func noteLength(content []byte) (int, bool) {
	text, rest, _ := bytes.Cut(content, []byte("\n\n"))
	signature, _, isComplete := bytes.Cut(rest, []byte("\n"))
	return len(text) + len("\n\n") + len(signature) + len("\n"), isComplete
}

func openNote(signed []byte, key *PublicKey) (*Seal, error) {
	opened, err := note.Open(signed, note.VerifierList(key.verifier))
	if err != nil {
		return nil, fmt.Errorf("%w: it has no valid signature", ErrAltered)
	}
	header, isKnown := strings.CutPrefix(opened.Text, formatLine)
	if !isKnown && strings.HasPrefix(opened.Text, formatPrefix) {
		return nil, ErrNewerFormat
	}
	s := &Seal{Hash: tlog.RecordHash([]byte(opened.Text)), noteBytes: int64(len(signed))}
	if !isKnown || json.Unmarshal([]byte(header), &s.Header) != nil {
		return nil, fmt.Errorf("%w: the signed text is not a seal", ErrAltered)
	}
	for _, group := range s.Groups {
		const maxCount = 1 << 30
		if min(group.Rows, group.Files) < 0 || max(group.Rows, group.Files) > maxCount {
			return nil, fmt.Errorf("%w: invalid number of entries", ErrAltered)
		}
	}
	return s, nil
}

// groupOffset returns where a group begins in the file. The offset of len(s.Groups) is the size of the file.
func (s *Seal) groupOffset(index int) int64 {
	offset := s.noteBytes
	for _, group := range s.Groups[:index] {
		offset += group.sizeBytes()
	}
	return offset
}

func (c *Content) appendTo(b []byte) []byte {
	for _, entry := range c.Rows {
		b = append(b, entry.ID[:]...)
		b = append(b, entry.Hash[:]...)
	}
	for _, hash := range c.Files {
		b = append(b, hash[:]...)
	}
	return b
}

func parseContent(b []byte, group Group) (Content, error) {
	if tlog.RecordHash(b) != group.Hash {
		return Content{}, fmt.Errorf("%w: its entries do not have the signed hash", ErrAltered)
	}
	content := Content{Rows: make([]Entry, group.Rows), Files: make([]Hash, group.Files)}
	for i := range content.Rows {
		content.Rows[i] = Entry{ID: RowID(b), Hash: Hash(b[len(RowID{}):])}
		b = b[entryBytes:]
	}
	for i := range content.Files {
		content.Files[i] = Hash(b[i*tlog.HashSize:])
	}
	return content, nil
}
