/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package seal

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"

	"golang.org/x/mod/sumdb/tlog"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

const (
	saltBytes = 16
	// These keep the two hashes of a row apart from each other, and from the hashes of entries and seals.
	rowDomain = "sidenote row v1\n"
	idDomain  = "sidenote row id v1\n"
)

var sortedColumns = slices.SortedFunc(slices.Values(table.Columns), func(a, b *table.Column) int {
	return cmp.Compare(a.Name, b.Name)
})

// Hash is a SHA-256 hash. Its String method and its JSON use base64.
type Hash = tlog.Hash

// RowID derives from the salt alone, so it stays the same if a row is altered.
type RowID [8]byte

// Entry is what a seal says about one row. It reveals nothing to someone who lacks the row's salt.
type Entry struct {
	ID   RowID
	Hash Hash
}

// NewSalt returns 128 random bits in hexadecimal.
func NewSalt() string {
	var salt [saltBytes]byte
	_, _ = rand.Read(salt[:]) // It never fails.
	return hex.EncodeToString(salt[:])
}

// NewRowID returns the ID of the row with a salt.
func NewRowID(salt string) RowID {
	hash := tlog.RecordHash([]byte(idDomain + salt))
	return RowID(hash[:len(RowID{})])
}

// Hasher computes the entries of rows. Its zero value is ready for use. It is not safe for concurrent use.
type Hasher struct {
	buffer []byte
}

// Entry returns the entry of a row. The hash covers the name and the value of each column that is not NULL. A row
// without a salt has no entry, because its hash would let anyone confirm a guess of its content.
func (h *Hasher) Entry(x *table.Exchange) (entry Entry, hasSalt bool) {
	if x.Salt == "" {
		return Entry{}, false
	}
	b := append(h.buffer[:0], rowDomain...)
	for _, column := range sortedColumns {
		if column == table.MetadataColumn {
			b = appendMap(b, column.Name, x.Metadata)
			continue
		}
		value, isSet := column.Get(x)
		switch {
		case !isSet:
		case column.Type == table.TypeString || column.Type == table.TypeBytes:
			b = append(appendText(b, column.Name), 's')
			b = appendText(b, value.Text)
		default:
			b = append(appendText(b, column.Name), 'i')
			b = binary.BigEndian.AppendUint64(b, uint64(value.Int))
		}
	}
	h.buffer = b
	return Entry{ID: NewRowID(x.Salt), Hash: tlog.RecordHash(b)}, true
}

func appendMap(b []byte, name string, entries map[string]string) []byte {
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		b = append(appendText(b, name), 'm')
		b = appendText(appendText(b, key), entries[key])
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(text))), text...)
}

// Row is the result of hashing one row of a set.
type Row struct {
	// Number is the row's number in its set.
	Number int
	Day    Day
	// Entry is zero unless HasSalt is true.
	Entry   Entry
	HasSalt bool
}

// HashRows calls visit with each of the given rows, in order. It reads a few MiB at a time.
func HashRows(ctx context.Context, set table.RowSet, rows table.Selection, visit func(Row)) error {
	var hasher Hasher
	return table.ReadEach(ctx, set, rows, membudget.ThrottleRow, func(row int, x *table.Exchange) error {
		entry, hasSalt := hasher.Entry(x)
		visit(Row{Number: row, Day: NewDay(x.Time.Time()), Entry: entry, HasSalt: hasSalt})
		return nil
	})
}
