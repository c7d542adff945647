/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"maps"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// timeSet is a part of the ledger that maps keys to times. It consists of a bbolt bucket, and of unsaved changes.
type timeSet struct {
	checkpoint *checkpoint
	bucket     []byte
	overlay    timeChanges
}

// timeChanges maps keys of a timeSet to their latest change.
type timeChanges map[string]timeChange

// timeChange sets the time of a key, or deletes the key.
type timeChange struct {
	time      table.Timestamp
	isDeleted bool
}

func newTimeSet(c *checkpoint, bucket []byte) *timeSet {
	return &timeSet{checkpoint: c, bucket: bucket, overlay: make(timeChanges)}
}

func (s *timeSet) get(key []byte) (_ table.Timestamp, exists bool, err error) {
	if change, isChanged := s.overlay[string(key)]; isChanged {
		return change.time, !change.isDeleted, nil
	}
	value, err := s.checkpoint.get(s.bucket, key)
	return table.Timestamp(decodeUint(value)), value != nil, err
}

func (s *timeSet) store(tx *bolt.Tx) (err error) {
	bucket := tx.Bucket(s.bucket)
	for _, key := range slices.Sorted(maps.Keys(s.overlay)) {
		if change := s.overlay[key]; change.isDeleted {
			err = bucket.Delete([]byte(key))
		} else {
			err = bucket.Put([]byte(key), encodeUint(uint64(change.time)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// expire deletes the keys whose time is before cutoff. A non-nil end limits the scan of the bbolt file to the keys that
// sort before end.
func (s *timeSet) expire(cutoff table.Timestamp, end []byte) error {
	maps.DeleteFunc(s.overlay, func(_ string, change timeChange) bool {
		return !change.isDeleted && change.time < cutoff
	})
	return s.checkpoint.deleteKeys(s.bucket, end, func(value []byte) bool {
		return table.Timestamp(decodeUint(value)) < cutoff
	})
}
