/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

// lateBodyWindow is how long after an event a late copy of its body is recognized. It is Kafka's default retention.
const lateBodyWindow = 7 * 24 * time.Hour

// ExpireDuplicates forgets the unnumbered events that arrived before the previous duplicate window, and stops counting
// the late bodies of events that are older than seven days. It stops expecting the other event of an erased one after
// rowfilter.TombstoneLifetime. Call it regularly, with a time that is not in the future.
func (h *Head) ExpireDuplicates(now time.Time) error {
	return h.update(func() error {
		if err := h.ledger.expireRecent(now.Add(-h.options.DuplicateWindow)); err != nil {
			return err
		}
		if err := h.ledger.expireOrphans(table.NewTimestamp(now.Add(-rowfilter.TombstoneLifetime))); err != nil {
			return err
		}
		return h.ledger.expireOmitted(table.NewTimestamp(now.Add(-lateBodyWindow)))
	})
}

// ExpireAgents forgets the agents whose last event was sent before a time, with their sequence numbers and verdicts.
// It forgets the lost rows from before that time too.
func (h *Head) ExpireAgents(before time.Time) error {
	cutoff := table.NewTimestamp(before)
	err := h.update(func() error {
		for _, overlay := range h.ledger.senders {
			if overlay.history.lastEvent() >= cutoff {
				continue
			}
			// A replay would bring the agent back, unless the checkpoint includes its receipts.
			if err := h.cut(); err != nil {
				return err
			}
			break
		}
		return errors.Join(h.ledger.expireSenders(cutoff), h.ledger.expireLost(cutoff))
	})
	if err != nil {
		return fmt.Errorf("expire agents: %w", err)
	}
	return nil
}

// expireRecent deletes the IDs of all windows that have ended by a time. At 12:30, the IDs from 12:00 on stay.
func (l *ledger) expireRecent(before time.Time) error {
	limit := l.recentKey(before, table.Digest{})
	isExpired := func(key []byte) bool { return bytes.Compare(key, limit[:]) < 0 }
	maps.DeleteFunc(l.recent, func(key recentKey, _ struct{}) bool { return isExpired(key[:]) })

	return l.deleteKeys(recentBucket, func(cursor *bolt.Cursor, collect func([]byte) bool) {
		key, _ := cursor.First()
		for key != nil && isExpired(key) && collect(key) {
			key, _ = cursor.Next()
		}
	})
}

func (l *ledger) expireOmitted(before table.Timestamp) error {
	maps.DeleteFunc(l.omitted, func(_ table.Digest, sentAt table.Timestamp) bool {
		return sentAt != hasArrived && sentAt < before
	})

	return l.deleteBefore(omittedBucket, before)
}

// deleteBefore deletes the keys whose value is an earlier time.
func (l *ledger) deleteBefore(bucket []byte, before table.Timestamp) error {
	return l.deleteKeys(bucket, func(cursor *bolt.Cursor, collect func([]byte) bool) {
		for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
			if table.Timestamp(decodeUint(value)) < before && !collect(key) {
				return
			}
		}
	})
}

// deleteKeys deletes the keys that find collects, in transactions of bounded size. It writes nothing if there are none.
func (l *ledger) deleteKeys(bucket []byte, find func(cursor *bolt.Cursor, collect func(key []byte) bool)) error {
	const maxBatchKeys = 50_000

	for {
		var keys [][]byte
		err := l.db.View(func(tx *bolt.Tx) error {
			find(tx.Bucket(bucket).Cursor(), func(key []byte) bool {
				keys = append(keys, bytes.Clone(key))
				return len(keys) < maxBatchKeys
			})
			return nil
		})
		if err != nil || len(keys) == 0 {
			return err
		}
		if err := l.update(func(tx *bolt.Tx) error { return deleteAll(tx.Bucket(bucket), keys) }); err != nil {
			return err
		}
	}
}

func deleteAll(bucket *bolt.Bucket, keys [][]byte) error {
	for _, key := range keys {
		if err := bucket.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

// expireSenders skips the senders in the overlay, whose history in the checkpoint is out of date.
func (l *ledger) expireSenders(before table.Timestamp) error {
	return l.update(func(tx *bolt.Tx) error {
		var senders, pages [][]byte
		err := tx.Bucket(sendersBucket).ForEach(func(sender, encoded []byte) error {
			history, err := decodeHistory(encoded)
			if err != nil || history.lastEvent() >= before || l.senders[table.Digest(sender)] != nil {
				return err
			}
			senders = append(senders, bytes.Clone(sender))
			cursor := tx.Bucket(pagesBucket).Cursor()
			for key, _ := cursor.Seek(sender); bytes.HasPrefix(key, sender); key, _ = cursor.Next() {
				pages = append(pages, bytes.Clone(key))
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := deleteAll(tx.Bucket(pagesBucket), pages); err != nil {
			return err
		}
		return deleteAll(tx.Bucket(sendersBucket), senders)
	})
}
