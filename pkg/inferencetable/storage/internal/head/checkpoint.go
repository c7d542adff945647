/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

const (
	checkpointName   = "checkpoint.db"
	checkpointRemedy = "if it is corrupt, delete it, which loses no rows, and the journal refills it"
	// lockTimeout lets a process that is exiting release the directory.
	lockTimeout = time.Second
)

// These are the checkpoint's bbolt buckets, with their keys and values. Integers are big-endian, so that they sort.
var (
	metaBucket       = []byte("meta")       // versionKey, lastSegmentKey -> integer
	sendersBucket    = []byte("senders")    // sender -> time of its last event, senderHistory as JSON
	pagesBucket      = []byte("pages")      // sender, sequence number / pageLength -> page
	recentIDsBucket  = []byte("recent")     // dedup window of the arrival, event ID -> time of the arrival
	tombstonesBucket = []byte("tombstones") // tombstoneKey -> time of the erased event
	lostBucket       = []byte("lost")       // joinKey, or the digest of a position in the log -> lostRow as JSON
	importedBucket   = []byte("imported")   // name of an imported journal object -> nothing

	versionKey     = []byte("version")
	lastSegmentKey = []byte("last_segment")
)

// checkpoint is the bbolt file that records which events have arrived, after their log segments are deleted.
type checkpoint struct {
	db *bolt.DB
	// lastSegment is the number of the last segment whose receipts the file includes.
	lastSegment uint64
	fileBytes   int64
	// isEmpty has an entry for each bucket that was read since the last update. It saves a transaction for each event,
	// which must look for a tombstone although most tables have none.
	isEmpty map[string]bool
}

// openCheckpoint opens the ledger's bbolt file, which also locks the head's directory against other processes.
func openCheckpoint(options *Options) (*checkpoint, error) {
	// bbolt runs its own fsyncs instead of using Options.Syncer, because it must order the writes within a transaction.
	_, skipsSync := options.Syncer.(fsync.None)
	db, err := bolt.Open(filepath.Join(options.Dir, checkpointName), 0o600, &bolt.Options{
		Timeout:      lockTimeout,
		FreelistType: bolt.FreelistMapType,
		NoSync:       skipsSync,
		NoGrowSync:   skipsSync,
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, ErrLocked
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w (%s)", checkpointName, err, checkpointRemedy)
	}
	c := &checkpoint{db: db, isEmpty: make(map[string]bool)}
	if err := c.update(c.initialize); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return c, nil
}

func (c *checkpoint) initialize(tx *bolt.Tx) error {
	for _, name := range [][]byte{
		metaBucket, sendersBucket, pagesBucket, recentIDsBucket, tombstonesBucket, lostBucket, importedBucket,
	} {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	meta := tx.Bucket(metaBucket)
	if stored := meta.Get(versionKey); stored != nil {
		if err := checkVersion(checkpointName, decodeUint(stored)); err != nil {
			return err
		}
	}
	c.lastSegment = decodeUint(meta.Get(lastSegmentKey))
	return meta.Put(versionKey, encodeUint(FormatVersion))
}

// update commits a transaction. Insert keys in ascending order: in any other order, bbolt takes quadratic time.
func (c *checkpoint) update(change func(*bolt.Tx) error) error {
	clear(c.isEmpty)
	if err := c.db.Update(change); err != nil {
		return fmt.Errorf("update %s: %w", checkpointName, err)
	}
	if info, err := os.Stat(c.db.Path()); err == nil {
		c.fileBytes = info.Size()
	}
	return nil
}

// get returns a copy of a value, or nil if the key does not exist.
func (c *checkpoint) get(bucket, key []byte) (value []byte, err error) {
	if c.isEmpty[string(bucket)] {
		return nil, nil
	}
	err = c.db.View(func(tx *bolt.Tx) error {
		b := tx.Bucket(bucket)
		value = bytes.Clone(b.Get(key))
		if _, isKnown := c.isEmpty[string(bucket)]; !isKnown {
			first, _ := b.Cursor().First()
			c.isEmpty[string(bucket)] = first == nil
		}
		return nil
	})
	return value, err
}

// deleteKeys deletes the keys that sort before end and whose values satisfy isExpired. Either argument may be nil, and
// then excludes no key. Each transaction deletes a bounded number of keys.
func (c *checkpoint) deleteKeys(bucket, end []byte, isExpired func(value []byte) bool) error {
	const maxBatchKeys = 50_000

	for {
		var keys [][]byte
		err := c.db.View(func(tx *bolt.Tx) error {
			cursor := tx.Bucket(bucket).Cursor()
			for key, value := cursor.First(); key != nil && len(keys) < maxBatchKeys; key, value = cursor.Next() {
				if end != nil && bytes.Compare(key, end) >= 0 {
					break
				}
				if isExpired == nil || isExpired(value) {
					keys = append(keys, bytes.Clone(key))
				}
			}
			return nil
		})
		if err != nil || len(keys) == 0 {
			return err
		}
		if err := c.update(func(tx *bolt.Tx) error { return deleteAll(tx.Bucket(bucket), keys) }); err != nil {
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

func encodeUint(value uint64) []byte {
	return binary.BigEndian.AppendUint64(nil, value)
}

// decodeUint decodes the first eight bytes of a value. It returns 0 for a value that is shorter or absent.
func decodeUint(encoded []byte) uint64 {
	if len(encoded) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(encoded)
}
