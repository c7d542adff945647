/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

const (
	// A granule is the run of rows that one index entry covers. It ends when it reaches any of these limits. Larger
	// granules mean more rows to scan for each match. Smaller ones enlarge the index, as each repeats the common words.
	maxGranuleRows      = 4096
	maxGranuleBytes     = 32 << 20
	maxGranuleWordBytes = 512 << 10

	// Rows are indexed only if their distinct words are minCompression times smaller than the rows. Images and tensors
	// fail that test: their index would take much space and save little time.
	minCompression = 4
	// A row may add new words of freeRowWordBytes plus 1/minCompression of its size to the index, up to maxRowWordBytes.
	freeRowWordBytes = 16 << 10
	maxRowWordBytes  = 1 << 20

	// The index stays in memory until the file is complete. The rows after one of these limits are not indexed.
	maxIndexBytes = 48 << 20
	maxGranules   = 1 << 16
)

type indexWriter struct {
	// numRows counts the rows added before the index reached its size limit. fileRows counts all rows of the file.
	numRows, fileRows uint32
	missingBodies     table.MissingBodyCounts

	// vocabulary collects the words of the rows from firstWordRow on. rowBytes is the size of those rows.
	vocabulary   search.Vocabulary
	firstWordRow uint32
	rowBytes     int
	// ids collects the ID hashes of the rows from firstIDRow on.
	ids        []byte
	firstIDRow uint32
	// setRows counts the non-NULL values of each indexed column, in the rows from firstIDRow on.
	setRows map[*table.Column]uint32

	// lists holds the compressed lists of each kind, in the order of their granules. size is their total length.
	lists    [numListKinds][][]byte
	size     uint32
	granules []granule
}

// append adds a row to the search index. The row must be in the form in which the file stores it.
func (w *indexWriter) append(x *table.Exchange) {
	w.fileRows++
	w.missingBodies[x.MissingBodies()]++
	if w.size >= maxIndexBytes || len(w.granules) >= maxGranules {
		return
	}
	for _, column := range table.IndexedColumns {
		if id, isSet := column.Get(x); isSet {
			w.ids = appendIDHash(w.ids, id.Text)
			w.setRows[column]++
		}
	}
	if folded := table.FoldValue("user_id", x.UserID, ""); folded != x.UserID {
		w.ids = appendIDHash(w.ids, folded)
	}
	if !w.addWords(x) {
		w.cutWords()
		w.firstWordRow++
	}
	w.numRows++

	isFull := w.rowBytes >= maxGranuleBytes || w.vocabulary.SizeBytes() >= maxGranuleWordBytes
	if isFull || w.numRows-w.firstWordRow == maxGranuleRows {
		w.cutWords()
	}
	if w.numRows-w.firstIDRow == maxGranuleRows {
		w.cutIDs()
	}
}

// addWords adds a row's words to the word lists. If the row cannot be indexed, it changes nothing and returns false.
func (w *indexWriter) addWords(x *table.Exchange) bool {
	v := &w.vocabulary
	words, hexWords := v.Words, v.HexWords
	rowBytes := int(x.SizeBytes())
	maxBytes := v.SizeBytes() + min(freeRowWordBytes+rowBytes/minCompression, maxRowWordBytes)

	isComplete := true
	add := func(value table.Value) {
		for _, text := range [...]string{value.Key, value.Text} {
			if isComplete {
				isComplete = v.Add(text, maxBytes)
			}
		}
	}
	for _, column := range table.SearchedColumns {
		column.Values(x, add)
	}
	if !isComplete {
		v.Words, v.HexWords = words, hexWords
		return false
	}
	w.rowBytes += rowBytes
	return true
}

func (w *indexWriter) cutWords() {
	if w.rowBytes > minCompression*w.vocabulary.SizeBytes() {
		w.granules = append(w.granules, granule{
			FirstRow: w.firstWordRow,
			EndRow:   w.numRows,
			Words:    w.addList(wordList, w.vocabulary.Words),
			HexWords: w.addList(hexWordList, w.vocabulary.HexWords),
		})
	}
	w.vocabulary.Reset()
	w.firstWordRow = w.numRows
	w.rowBytes = 0
}

func (w *indexWriter) cutIDs() {
	for _, column := range table.IndexedColumns {
		if w.setRows[column] > 0 {
			w.ids = appendIDHash(w.ids, rowset.PresenceID(column, true))
		}
		if w.setRows[column] < w.numRows-w.firstIDRow {
			w.ids = appendIDHash(w.ids, rowset.PresenceID(column, false))
		}
	}
	if w.numRows > w.firstIDRow {
		ids := w.addList(idList, append(w.ids, foldedUsersMark...))
		w.granules = append(w.granules, granule{FirstRow: w.firstIDRow, EndRow: w.numRows, IDs: ids})
	}
	w.ids = w.ids[:0]
	clear(w.setRows)
	w.firstIDRow = w.numRows
}

// addList returns a span without an offset, which only finish knows.
func (w *indexWriter) addList(kind listKind, list []byte) span {
	// Clone the result, because the encoder's buffer is as large as the uncompressed list.
	compressed := slices.Clone(compress(nil, list))
	w.lists[kind] = append(w.lists[kind], compressed)
	w.size += uint32(len(compressed))
	return newSpan(0, compressed)
}

func newSpan(offset uint32, data []byte) span {
	return span{Offset: offset, Length: uint32(len(data)), Checksum: crc32.ChecksumIEEE(data)}
}

// finish completes the search index, which will be stored at offset in the file. It returns the index in pieces, and
// its locator.
func (w *indexWriter) finish(offset int64) ([][]byte, locator) {
	w.cutWords()
	w.cutIDs()
	var listBytes uint32
	for kind := range numListKinds {
		for i := range w.granules {
			list := w.granules[i].list(kind)
			list.Offset = listBytes
			listBytes += list.Length
		}
	}
	w.granules = append(w.granules, granule{FirstRow: w.fileRows, EndRow: w.fileRows})
	granules, _ := binary.Append(nil, binary.LittleEndian, w.granules) // It fails only for types without a fixed size.
	w.size += uint32(len(granules))
	pieces := append(slices.Concat(w.lists[:]...), granules)
	return pieces, locator{
		Offset: offset, Granules: newSpan(listBytes, granules), MissingBodies: w.missingBodies, Version: indexVersion,
	}
}
