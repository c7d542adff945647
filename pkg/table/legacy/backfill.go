/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// If a sink keeps refusing a large event, the agent sends it again without its body, under the same ID and sequence
// number. An earlier attempt may have succeeded after all, so both copies can arrive, in either order. The copy
// without a body is an ordinary duplicate if it arrives second. This file handles the other order: it backfills the
// body into the pending event or the row.
//
// omittedBucket indexes the events that were stored with "omitted: size". It holds a hash and a time, so it reveals
// nothing about an exchange that has been erased.

const (
	// omittedBySize is the only omission reason for which another copy of the event can have a body.
	omittedBySize = "size"
	// omittedIndexRetention is how long an index entry is kept, counted from the time of the exchange. It matches
	// Kafka's default retention. A body that arrives later is discarded like any duplicate.
	omittedIndexRetention = 7 * 24 * time.Hour
)

// omittedKey returns the index key of the event of an exchange that has the given sequence number.
func omittedKey(x *Exchange, sequence int64) []byte {
	exchangeKey := x.key()
	key := hashOf(x.Agent, strconv.FormatInt(sequence, 10), string(exchangeKey[:]))
	return key[:]
}

// lacksRequestBody reports whether x has a request event whose body was omitted because of its size.
func (x *Exchange) lacksRequestBody() bool {
	return x.RequestOmitted == omittedBySize && x.Request == "" && len(x.RequestBinary) == 0
}

// lacksResponseBody reports whether x has a response or failure event whose body was omitted because of its size.
func (x *Exchange) lacksResponseBody() bool {
	return x.ResponseOmitted == omittedBySize && x.Response == "" && len(x.ResponseBinary) == 0
}

// indexOmittedBodies records the time of x for each of its events that lacks a body. It must be called whenever x is
// stored, because a response takes the time of its request when the two are joined.
func indexOmittedBodies(tx *bolt.Tx, x *Exchange) error {
	if x.Agent == "" {
		return nil // KServe's logger never omits a body.
	}

	var sequences []int64
	if x.lacksRequestBody() {
		sequences = append(sequences, x.RequestSequence)
	}
	if x.lacksResponseBody() {
		sequences = append(sequences, x.ResponseSequence)
	}
	for _, sequence := range sequences {
		rowTime := binary.BigEndian.AppendUint64(nil, uint64(x.Time))
		if err := tx.Bucket(omittedBucket).Put(omittedKey(x, sequence), rowTime); err != nil {
			return fmt.Errorf("index omitted body: %w", err)
		}
	}
	return nil
}

// decodeRowTime decodes a value of omittedBucket. It returns 0 for a corrupt one, which then matches no row.
func decodeRowTime(value []byte) Micros {
	if len(value) != 8 {
		return 0
	}
	return Micros(binary.BigEndian.Uint64(value))
}

// expireOmittedIndex deletes the index entries of exchanges before cutoff.
func (t *Table) expireOmittedIndex(cutoff time.Time) error {
	return t.db.Update(func(tx *bolt.Tx) error {
		index := tx.Bucket(omittedBucket)
		var expiredKeys [][]byte
		cursor := index.Cursor()
		for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
			if decodeRowTime(value) < MicrosOf(cutoff) {
				expiredKeys = append(expiredKeys, bytes.Clone(key))
			}
		}
		for _, key := range expiredKeys {
			if err := index.Delete(key); err != nil {
				return fmt.Errorf("expire index of omitted bodies: %w", err)
			}
		}
		return nil
	})
}

// hadBody reports whether the event arrived with a body, even if redaction has removed it since.
func (a *arrival) hadBody() bool {
	x := &a.exchange
	omitted, size := x.ResponseOmitted, len(x.Response)+len(x.ResponseBinary)
	if a.kind == request {
		omitted, size = x.RequestOmitted, len(x.Request)+len(x.RequestBinary)
	}
	return omitted == omittedByMask || (omitted == "" && size > 0)
}

// backfillBody handles a duplicate event, which must already be redacted. If it has a body and the stored copy lacks
// one, the body is added to the stored copy. It never creates a row, so an erased exchange stays erased.
func (t *Table) backfillBody(tx *bolt.Tx, duplicate *arrival) error {
	if !duplicate.hadBody() {
		return nil
	}
	index := tx.Bucket(omittedBucket)
	indexKey := omittedKey(&duplicate.exchange, int64(duplicate.number))
	indexValue := index.Get(indexKey)
	if indexValue == nil || !ownsSequenceNumber(tx.Bucket(numbersBucket), duplicate) {
		return nil
	}
	rowTime := decodeRowTime(indexValue)

	isApplied, err := t.backfillPendingEvent(tx, duplicate)
	if err == nil && !isApplied {
		isApplied, err = t.backfillRow(tx, duplicate, rowTime)
	}
	if err != nil {
		return fmt.Errorf("backfill body: %w", err)
	}
	if !isApplied {
		tx.OnCommit(func() { t.lateBodies.Add(1) })
	}
	return index.Delete(indexKey)
}

// backfillPendingEvent adds the body to an event that waits to be joined, and reports whether there was one.
func (t *Table) backfillPendingEvent(tx *bolt.Tx, duplicate *arrival) (bool, error) {
	pendingKey := tx.Bucket(halvesBucket).Get(duplicate.key[:])
	if pendingKey == nil {
		return false, nil
	}
	pending := tx.Bucket(waitingBucket)
	updated, err := t.withBackfilledBody(pending.Get(pendingKey), duplicate)
	if err != nil || updated == nil {
		return false, err
	}
	return true, pending.Put(bytes.Clone(pendingKey), updated)
}

// backfillRow adds the body to a row of an unfinished file, and reports whether there was one.
func (t *Table) backfillRow(tx *bolt.Tx, duplicate *arrival, rowTime Micros) (bool, error) {
	files := tx.Bucket(filesBucket)
	day := []byte(dayPrefix(rowTime.Time()))
	// The key of a row is its time, followed by a number that makes it unique.
	timePrefix := keyOf(rowTime, 0)[:8]

	fileCursor := files.Cursor()
	for name, _ := fileCursor.Seek(day); bytes.HasPrefix(name, day); name, _ = fileCursor.Next() {
		file := files.Bucket(name)
		rows := file.Cursor()
		for key, stored := rows.Seek(timePrefix); bytes.HasPrefix(key, timePrefix); key, stored = rows.Next() {
			updated, err := t.withBackfilledBody(stored, duplicate)
			if err != nil {
				return false, err
			}
			if updated == nil {
				continue
			}

			// The bucket's sequence is the size of the file. Write flushes a file only if that has changed, and does
			// not finish one that changed during its flush, so it must grow even if the row does not.
			growth := max(len(updated)-len(stored), 1)
			if err := file.SetSequence(file.Sequence() + uint64(growth)); err != nil {
				return false, err
			}
			return true, file.Put(bytes.Clone(key), updated)
		}
	}
	return false, nil
}

// withBackfilledBody returns an encoded exchange with the duplicate's body and the columns that derive from it. All
// other columns keep their values. It returns nil unless the exchange contains the same event without a body.
func (t *Table) withBackfilledBody(encoded []byte, duplicate *arrival) ([]byte, error) {
	from := &duplicate.exchange
	x, readBodies, err := decode(encoded)
	isSameExchange := err == nil && x.Agent == from.Agent && x.key() == duplicate.key
	if !isSameExchange || readBodies() != nil {
		return nil, nil // A corrupt row is quarantined by the next flush or search.
	}

	isRequest := duplicate.kind == request
	switch {
	case isRequest && x.RequestSequence == from.RequestSequence && x.lacksRequestBody():
		x.Request = from.Request
		x.RequestBinary = from.RequestBinary
		x.RequestType = from.RequestType
		x.RequestBytes = from.RequestBytes
		x.RequestJSONBytes = from.RequestJSONBytes
		x.RequestOmitted = from.RequestOmitted
		x.Input = from.Input
		x.Context = from.Context
		x.SearchText = joinLines(from.SearchText, x.SearchText)
	case !isRequest && x.ResponseSequence == from.ResponseSequence && x.lacksResponseBody():
		x.Response = from.Response
		x.ResponseBinary = from.ResponseBinary
		x.ResponseType = from.ResponseType
		x.ResponseBytes = from.ResponseBytes
		x.ResponseJSONBytes = from.ResponseJSONBytes
		x.ResponseOmitted = from.ResponseOmitted
		x.ResponseID = from.ResponseID
		x.Output = from.Output
		x.Reasoning = from.Reasoning
		x.SearchText = joinLines(x.SearchText, from.SearchText)
	default:
		return nil, nil
	}
	x.fillIdentity(payload.Identity{User: from.User, Session: from.Session, TraceID: from.TraceID, SpanID: from.SpanID})
	x.Model = cmp.Or(x.Model, from.Model)
	x.Redacted = x.Redacted || from.Redacted
	t.mask.redactInputRepeats(x)
	return encode(x)
}
