/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package seal

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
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
	// An entry is its ID and its hash in hexadecimal, with a space between them and a newline.
	idDigits   = 2 * len(RowID{})
	entryBytes = idDigits + 1 + 2*tlog.HashSize + 1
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
	// KindFlush lists rows that are about to be written.
	KindFlush Kind = "flush"
	// KindErasure and KindRetention list rows that are about to be removed.
	KindErasure   Kind = "erasure"
	KindRetention Kind = "retention"
	// KindIdle follows an hour without a seal, and KindShutdown ends a process. They list no rows.
	KindIdle     Kind = "idle"
	KindShutdown Kind = "shutdown"
	// KindCheckpoint lets old days and seals expire.
	KindCheckpoint Kind = "checkpoint"
)

// IsRemoval reports whether a seal of this kind lists rows that go.
func (k Kind) IsRemoval() bool {
	return k == KindErasure || k == KindRetention
}

// Day is a date in UTC, such as 2026-12-21. Days sort as strings.
type Day string

// NewDay returns the day of a time.
func NewDay(t time.Time) Day {
	return Day(t.UTC().Format(time.DateOnly))
}

// Header is the signed part of a seal.
type Header struct {
	// Sequence is the seal's position in its chain, from 1.
	Sequence uint64    `json:"sequence"`
	Time     time.Time `json:"time"`
	Kind     Kind      `json:"kind"`
	// Previous is the hash of the seal before this one. It is zero for the first.
	Previous Hash `json:"previous"`

	// Segment is the segment of the head that a flush writes.
	Segment uuid.UUID `json:"segment,omitzero"`
	// Reason is why rows are removed, as the user wrote it.
	Reason string `json:"reason,omitempty"`
	// Unsalted counts the rows that are written or removed without an entry, because they have no salt.
	Unsalted int `json:"unsalted,omitempty"`
	// Checkpoint is set for KindCheckpoint.
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`

	// Completeness has the counts of the recent days, oldest first.
	Completeness []Counts `json:"completeness,omitempty"`
	// Groups describes the entries, in the order in which they follow the header.
	Groups []Group `json:"groups,omitempty"`
}

// NumRows returns the number of rows that the seal writes or removes.
func (h *Header) NumRows() int {
	count := h.Unsalted
	for _, group := range h.Groups {
		count += group.Count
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

// Counts is the sum of the [table.Completeness] of all services on one day, as known at the time of the seal.
type Counts struct {
	Day            Day    `json:"day"`
	Missing        uint64 `json:"missing"`
	MissingAtStart uint64 `json:"missing_at_start"`
	Conflicts      uint64 `json:"conflicts"`
	Unnumbered     bool   `json:"unnumbered,omitempty"`
}

// Group describes the entries of the rows of one day in one file.
type Group struct {
	// Day is the day of the rows' column time.
	Day Day `json:"day"`
	// File is a pattern for path.Match. It has an asterisk in place of the parts of a name that could identify a person.
	File  string `json:"file"`
	Count int    `json:"count"`
	// TreeHash is the root of the Merkle tree whose records are the lines of the entries.
	TreeHash Hash `json:"tree_hash"`
}

// Seal is a header with a valid signature.
type Seal struct {
	Header
	// Hash is the hash of the signed text. It covers the entries, and all earlier seals.
	Hash Hash

	file File
	// noteBytes is the offset of the entries.
	noteBytes int64
}

// Link returns what identifies the seal.
func (s *Seal) Link() Link {
	return Link{Sequence: s.Sequence, Hash: s.Hash}
}

// Name returns the name of the seal's object.
func (s *Seal) Name() string {
	return s.file.Object.Name
}

// Draft is a seal that is not signed yet. [Draft.Add] fills Header.Groups.
type Draft struct {
	Header
	lines []byte
}

// Add appends a group, unless it has no entries.
func (d *Draft) Add(day Day, file string, entries []Entry) {
	if len(entries) == 0 {
		return
	}
	start := len(d.lines)
	for _, entry := range entries {
		d.lines = append(hex.AppendEncode(d.lines, entry.ID[:]), ' ')
		d.lines = append(hex.AppendEncode(d.lines, entry.Hash[:]), '\n')
	}
	d.Groups = append(d.Groups, Group{Day: day, File: file, Count: len(entries), TreeHash: treeHash(d.lines[start:])})
}

// Sign returns the content of the seal's file, and the seal's hash.
func (d *Draft) Sign(key *PrivateKey) ([]byte, Hash, error) {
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
	return append(signed, d.lines...), tlog.RecordHash([]byte(text)), nil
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
		if group.Count <= 0 || group.Count > maxCount {
			return nil, fmt.Errorf("%w: invalid number of entries", ErrAltered)
		}
	}
	return s, nil
}

// groupOffset returns where a group begins in the file. The offset of len(s.Groups) is the size of the file.
func (s *Seal) groupOffset(index int) int64 {
	offset := s.noteBytes
	for _, group := range s.Groups[:index] {
		offset += int64(group.Count) * int64(entryBytes)
	}
	return offset
}

func parseEntries(lines []byte, group Group) ([]Entry, error) {
	if treeHash(lines) != group.TreeHash {
		return nil, fmt.Errorf("%w: the entries of %s do not have the signed hash", ErrAltered, group.Day)
	}
	entries := make([]Entry, group.Count)
	for i := range entries {
		line := lines[i*entryBytes:][:entryBytes-1]
		_, idErr := hex.Decode(entries[i].ID[:], line[:idDigits])
		_, hashErr := hex.Decode(entries[i].Hash[:], line[idDigits+1:])
		if idErr != nil || hashErr != nil {
			return nil, fmt.Errorf("%w: invalid entry", ErrAltered)
		}
	}
	return entries, nil
}

// treeHash returns what tlog.TreeHash does for one or more lines, without storing the tree.
func treeHash(lines []byte) Hash {
	count := len(lines) / entryBytes
	if count == 1 {
		return tlog.RecordHash(lines)
	}
	// The left subtree has the largest power of two that is less than count.
	split := entryBytes << (bits.Len(uint(count-1)) - 1)
	return tlog.NodeHash(treeHash(lines[:split]), treeHash(lines[split:]))
}
