/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// maxRecordBytes bounds one record of a stream. A row has two bodies of up to 32 MiB, and the texts derived from them.
const maxRecordBytes = 256 << 20

var errTruncated = errors.New("the stream of exchanges was truncated, try again")

// record is one element of a stream of exchanges. Exactly one of its fields is set, except that Snippets and Resent
// accompany an Exchange, and that Report and Erasure accompany End. A stream ends with End or with Error, so a reader
// can tell when it was cut off.
type record struct {
	Exchange   *table.Exchange        `json:"exchange,omitempty"`
	Snippets   []table.Snippet        `json:"snippets,omitempty"`
	Resent     int                    `json:"resent,omitempty"`
	Unreadable *table.UnreadableError `json:"unreadable,omitempty"`
	Error      *wireError             `json:"error,omitempty"`
	End        bool                   `json:"end,omitempty"`
	Report     string                 `json:"report,omitempty"`
	// Heartbeat keeps an idle stream alive. Dropped counts the rows that GET /tail skipped, and can be in any record.
	Heartbeat bool  `json:"heartbeat,omitempty"`
	Dropped   int64 `json:"dropped,omitempty"`
	// Progress and Erasure occur only in the stream of an erasure.
	Progress *erasure.Progress `json:"progress,omitempty"`
	Erasure  *erasure.Result   `json:"erasure,omitempty"`
}

// newRecord wraps a query's hit, or its error, in a record for the response stream.
func newRecord(hit table.Hit, err error) record {
	if err == nil {
		return record{Exchange: hit.Exchange, Snippets: hit.Snippets, Resent: hit.Resent}
	}
	if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
		return record{Unreadable: unreadable}
	}
	wire, _ := newWireError(err)
	return record{Error: wire}
}

type recordEncoder interface {
	Encode(record any) error
}

// cborEncoding encodes times with nanoseconds, because the versions of a score are ordered by time.
var cborEncoding, _ = cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()

func newRecordEncoder(w io.Writer, mediaType string) recordEncoder {
	if mediaType == cborMediaType {
		return cborEncoding.NewEncoder(w)
	}
	return jsonEncoder{w: w}
}

// jsonEncoder writes each record as one line of JSON. It encodes an exchange's long texts in pieces, because
// encoding/json would buffer the whole line, which escapes can make six times as large.
type jsonEncoder struct {
	w io.Writer
}

const jsonPieceBytes = 256 << 10

func (e jsonEncoder) Encode(value any) error {
	const opening = `{"exchange":{`

	next, _ := value.(record)
	if next.Exchange == nil || next.Exchange.SizeBytes() <= jsonPieceBytes {
		return encodeJSON(e.w, value)
	}

	w := bufio.NewWriter(e.w) // Flush returns the first error of any write.
	_, _ = w.WriteString(opening)
	next.Exchange = new(*next.Exchange)
	var piece bytes.Buffer
	for _, column := range table.Columns {
		if column.Type != table.TypeString {
			continue
		}
		field, _ := column.Get(next.Exchange)
		if len(field.Text) <= jsonPieceBytes {
			continue
		}
		column.Set(next.Exchange, table.Value{})
		fmt.Fprintf(w, `%q:"`, column.Name)
		for text := field.Text; text != ""; {
			end := min(jsonPieceBytes, len(text))
			for end < len(text) && !utf8.RuneStart(text[end]) {
				end++
			}
			piece.Reset()
			_ = encodeJSON(&piece, text[:end]) // A string can always be encoded.
			text = text[end:]
			_, _ = w.Write(piece.Bytes()[len(`"`) : piece.Len()-len("\"\n")])
		}
		_, _ = w.WriteString(`",`)
	}

	// Append the remaining fields. There is always at least one, so the comma written above is valid JSON.
	piece.Reset()
	if err := encodeJSON(&piece, next); err != nil {
		return err
	}
	_, _ = w.Write(piece.Bytes()[len(opening):])
	return w.Flush()
}

func encodeJSON(w io.Writer, value any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

// cborDecoding accepts invalid UTF-8, which a replayed model can put into a header. The table sanitizes it later.
var cborDecoding, _ = cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode()

// streamReader decodes a stream of records in CBOR.
type streamReader struct {
	// limited enforces maxRecordBytes. Its limit is reset before each record.
	limited *io.LimitedReader
	decoder *cbor.Decoder
	// report is the replay report from the stream's End record. It is set once the stream has been read to its end.
	report string
}

func newStreamReader(r io.Reader) *streamReader {
	limited := &io.LimitedReader{R: r}
	return &streamReader{limited: limited, decoder: cborDecoding.NewDecoder(limited)}
}

// exchanges returns the stream in the form of [table.Querier.Select].
func (s *streamReader) exchanges() iter.Seq2[*table.Exchange, error] {
	return table.Exchanges(s.hits())
}

// hits returns the stream in the form of [table.Querier.Search].
func (s *streamReader) hits() iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		for more := true; more; {
			next, err := s.readRecord()
			switch {
			case err != nil:
				yield(table.Hit{}, err)
				return
			case next.End:
				s.report = next.Report
				return
			case next.Unreadable != nil:
				more = yield(table.Hit{}, next.Unreadable)
			case next.Exchange != nil:
				more = yield(table.Hit{Exchange: next.Exchange, Snippets: next.Snippets, Resent: next.Resent}, nil)
			}
		}
	}
}

// readRecord returns the next record, or the error that the record reports.
func (s *streamReader) readRecord() (record, error) {
	s.limited.N = maxRecordBytes
	var next record
	err := s.decoder.Decode(&next)
	switch {
	case err == nil && next.Error != nil:
		return record{}, next.Error
	case err == nil:
		return next, nil
	case s.limited.N == 0:
		return record{}, table.Invalidf("an exchange in the stream is larger than %d bytes", maxRecordBytes)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return record{}, errTruncated
	default:
		return record{}, fmt.Errorf("read the stream of exchanges: %w", err)
	}
}
