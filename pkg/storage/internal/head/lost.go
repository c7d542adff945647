/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// lostRow is what the ledger remembers of a row or a pending event whose record is corrupt.
type lostRow struct {
	// IsTraced is false if the record no longer tells its service and its time. First and Last are then the bounds of
	// the times in its segment.
	IsTraced  bool            `json:"traced,omitempty"`
	Namespace string          `json:"namespace,omitempty"`
	Service   string          `json:"service,omitempty"`
	First     table.Timestamp `json:"first"`
	Last      table.Timestamp `json:"last"`
}

// corruptRecord is what can still be read of a corrupt record, or of a run of bytes in which none can be recognized.
type corruptRecord struct {
	segment *segment
	offset  int64
	// record is nil if the header or the short section is corrupt.
	record             *record
	namespace, service string
	// isSuperseded means that a later record has replaced this one, so that nothing is lost with it.
	isSuperseded bool
}

func readCorruptRecord(s *segment, offset int64) *corruptRecord {
	c := &corruptRecord{segment: s, offset: offset}
	header := make([]byte, recordHeaderBytes)
	if s.read(header, offset) != nil {
		return c
	}
	sizes, isValid := parseRecordHeader(header, s.id, offset)
	if !isValid {
		return c
	}
	section := make([]byte, sizes[shortSection])
	if s.read(section, offset+recordHeaderBytes) != nil {
		return c
	}

	content, err := verifySection(section)
	d := decoder{rest: string(content), err: err}
	r := d.record()
	var x table.Exchange
	if d.exchange(&x) == nil {
		c.record = &r
		c.namespace = strings.Clone(x.Namespace)
		c.service = strings.Clone(x.Service)
	}
	return c
}

// mayBeLive reports whether a replay would have kept a row or a pending event of the record.
func (c *corruptRecord) mayBeLive() bool {
	switch {
	case c.record == nil:
		return true
	case c.isSuperseded:
		return false
	case c.record.kind == recordRow, c.record.kind == recordBackfill:
		return !c.segment.isFlushed
	default:
		return c.record.kind == recordPending
	}
}

// corruption collects the corrupt records that a replay finds.
type corruption struct {
	records []*corruptRecord
	byKey   map[table.Digest]*corruptRecord
}

func (c *corruption) add(s *segment, offset int64) {
	found := readCorruptRecord(s, offset)
	c.records = append(c.records, found)
	if found.record != nil {
		c.byKey[found.record.key] = found
	}
}

// supersede takes a valid record, and does to the corrupt ones before it what [Head.apply] does to all others.
func (c *corruption) supersede(s *segment, r *record) {
	earlier := c.byKey[r.key]
	switch {
	case earlier == nil, r.kind == recordReceipt:
	case r.replaces > 0:
		earlier.isSuperseded = earlier.isSuperseded || earlier.segment == s && earlier.offset == r.replaces
	case earlier.record.kind == recordPending:
		earlier.isSuperseded = true
	}
}

// countCorruption tells the ledger what a replay could not restore.
func (h *Head) countCorruption(found *corruption) error {
	for _, c := range found.records {
		if isTornWrite := c.offset >= max(c.segment.size, segmentHeaderBytes); isTornWrite {
			continue
		}
		if c.mayBeLive() {
			h.countLost(c)
		}
		if c.record != nil && c.record.receipt != nil && c.segment.number > h.ledger.lastSegment {
			if err := h.ledger.addCorrupt(c.record.receipt, c.record.key); err != nil {
				return err
			}
		}
	}
	return nil
}

// countLost counts an exchange once, however often its records are found to be corrupt. The count is durable once the
// record is in quarantine, which comes before its segment is deleted.
func (h *Head) countLost(c *corruptRecord) {
	now := table.NewTimestamp(h.options.Now())
	row := lostRow{Namespace: c.namespace, Service: c.service, First: now, Last: now}
	key := table.NewDigest(c.segment.id.String(), strconv.FormatInt(c.offset, 10))
	if c.record != nil {
		key = c.record.key
		row.IsTraced = true
		row.First, row.Last = c.record.time, c.record.time
	} else if times := c.segment.eventTimes; times != nil {
		row.First, row.Last = times.Min, times.Max
	}
	h.ledger.lost[key] = row
}

// addCorrupt records the receipt of a corrupt record, so that its event is not counted as a gap as well. The event is
// no duplicate if it arrives again: after a power failure, the record may be one that was never acknowledged.
func (l *ledger) addCorrupt(r *receipt, joinKey table.Digest) error {
	if r.sequence == 0 {
		return nil
	}
	p, err := l.page(r.sender, r.sequence/pageLength)
	if err != nil || *p.at(r.sequence) != (fingerprint{}) {
		return err
	}
	r.isCorrupt = true
	return l.add(r, joinKey)
}

// storeLost moves the lost rows to the checkpoint, which keeps those that it has already.
func (l *ledger) storeLost() error {
	if len(l.lost) == 0 {
		return nil
	}
	err := l.update(func(tx *bolt.Tx) error {
		bucket := tx.Bucket(lostBucket)
		for key, row := range l.lost {
			encoded, err := json.Marshal(row)
			if err == nil && bucket.Get(key[:]) == nil {
				err = bucket.Put(key[:], encoded)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		clear(l.lost)
	}
	return err
}

// lostRows returns those in memory and those in the checkpoint.
func (l *ledger) lostRows() (map[table.Digest]lostRow, error) {
	rows := maps.Clone(l.lost)
	err := l.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(lostBucket).ForEach(func(key, encoded []byte) error {
			var row lostRow
			if len(key) != len(table.Digest{}) || json.Unmarshal(encoded, &row) != nil {
				return fmt.Errorf("a lost row in %s: %w (%s)", checkpointName, errCorrupt, checkpointRemedy)
			}
			rows[table.Digest(key)] = row
			return nil
		})
	})
	return rows, err
}

func (l *ledger) expireLost(before table.Timestamp) error {
	rows, err := l.lostRows()
	if err != nil {
		return err
	}
	var keys [][]byte
	for key, row := range rows {
		if row.Last < before {
			delete(l.lost, key)
			keys = append(keys, key[:])
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return l.update(func(tx *bolt.Tx) error { return deleteAll(tx.Bucket(lostBucket), keys) })
}
