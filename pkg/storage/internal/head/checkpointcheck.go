/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"

	bolt "go.etcd.io/bbolt"
)

// maxEntryBytes exceeds each key of a checkpoint, and each value that is not JSON.
const maxEntryBytes = 2 * len(page{})

// checkCheckpoint reads a whole checkpoint, and fails if it is truncated or a part of its structure is overwritten.
// bbolt has checksums for its first two pages only, and trusts the others.
func checkCheckpoint(path string) (err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	// This keeps out a writer, and reads only those two pages.
	db, err := bolt.Open(path, 0, &bolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer db.Close()

	// The file is mapped into memory, so a damaged offset is a fault.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			err = errCorrupt
		}
	}()
	return db.View(checkPages)
}

func checkPages(tx *bolt.Tx) error {
	// The previous writer may have extended the file until it released the lock.
	info, err := os.Stat(tx.DB().Path())
	if err != nil {
		return err
	}
	if info.Size() < tx.Size() {
		return fmt.Errorf("%w: it has %d of %d bytes", errCorrupt, info.Size(), tx.Size())
	}
	if err := tx.ForEach(checkBucket); err != nil {
		return err
	}
	// This adds the list of free pages. It comes last, because a fault in its goroutine cannot be caught.
	for finding := range tx.Check() {
		err = cmp.Or(err, finding)
	}
	return err
}

// checkBucket also finds damaged JSON, which would otherwise fail each event of an agent, or each count.
func checkBucket(name []byte, bucket *bolt.Bucket) error {
	hasJSON := bytes.Equal(name, sendersBucket) || bytes.Equal(name, lostBucket)
	var previous []byte
	return bucket.ForEach(func(key, value []byte) error {
		hasValidKey := len(key) <= maxEntryBytes && bytes.Compare(previous, key) < 0 && bucket.Get(key) != nil
		hasValidValue := len(value) <= maxEntryBytes
		if hasJSON {
			hasValidValue = json.Valid(value)
		}
		if !hasValidKey || !hasValidValue {
			return errCorrupt
		}
		previous = key
		return nil
	})
}
