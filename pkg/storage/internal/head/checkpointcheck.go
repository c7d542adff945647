/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	bolt "go.etcd.io/bbolt"
)

// Version 2 of bbolt's file format, from its package internal/common. Integers have the machine's byte order.
const (
	// A page begins with its ID (8 bytes), kind (2), number of elements (2) and number of further pages (4).
	pageHeaderBytes = 16
	branchPage      = 0x01
	leafPage        = 0x02
	freelistPage    = 0x10
	// An element of a branch has the position of its key (4 bytes), its size (4), and the ID of a child (8). One of a
	// leaf has flags, the position, and the sizes of its key and its value (4 each).
	elementBytes = 16
	bucketFlag   = 0x01
	// The value of a bucket begins with the ID of its root. If that is 0, a leaf follows this header.
	bucketHeaderBytes = 16
	// The first two pages have the metadata of alternate transactions, with the ID of the freelist at this offset.
	numMetaPages   = 2
	freelistOffset = 48
	// With this number of elements, the first element of a freelist is the real number.
	longFreelist = 0xFFFF
)

var native = binary.NativeEndian

// checkCheckpoint reads a whole checkpoint, and fails if it is truncated or a part of its structure is overwritten.
// bbolt has checksums for its first two pages only, and trusts the others, also in its own Tx.Check. So a read with
// bbolt cannot replace this one, even if it recovers from panics and faults: it does not survive every changed bit.
func checkCheckpoint(path string) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}

	// This keeps out a writer, and reads only those two pages.
	db, err := bolt.Open(path, 0, &bolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bolt.Tx) error {
		// The previous writer may have extended the file until a moment ago.
		if info, err = file.Stat(); err != nil {
			return err
		}
		if info.Size() < tx.Size() {
			return fmt.Errorf("%w: it has %d of %d bytes", errCorrupt, info.Size(), tx.Size())
		}
		pageBytes := int64(db.Info().PageSize)
		c := &pageChecker{file: file, pageBytes: pageBytes, isClaimed: make([]bool, tx.Size()/pageBytes)}
		if err := c.checkFreelist(int64(tx.ID() % numMetaPages)); err != nil {
			return err
		}
		if _, err := c.checkTree(uint64(tx.Cursor().Bucket().Root())); err != nil {
			return err
		}
		return cmp.Or(checkJSON(tx, sendersBucket), checkJSON(tx, lostBucket))
	})
}

// checkJSON finds damaged values, which would otherwise fail each event of their agent, or each count.
func checkJSON(tx *bolt.Tx, name []byte) error {
	bucket := tx.Bucket(name)
	if bucket == nil {
		return nil
	}
	return bucket.ForEach(func(_, encoded []byte) error {
		if !json.Valid(encoded) {
			return fmt.Errorf("%w in the bucket %s", errCorrupt, name)
		}
		return nil
	})
}

// pageChecker checks the pages of a bbolt file without mapping it into memory.
type pageChecker struct {
	file      io.ReaderAt
	pageBytes int64
	isClaimed []bool
}

func corruptPage(id uint64) error {
	return fmt.Errorf("%w in page %d", errCorrupt, id)
}

// claim fails for a page that does not exist, or has another use already.
func (c *pageChecker) claim(id uint64) error {
	if id < numMetaPages || id >= uint64(len(c.isClaimed)) || c.isClaimed[id] {
		return fmt.Errorf("%w: an invalid reference to page %d", errCorrupt, id)
	}
	c.isClaimed[id] = true
	return nil
}

// read claims and returns a page together with those that continue it.
func (c *pageChecker) read(id uint64) ([]byte, error) {
	if err := c.claim(id); err != nil {
		return nil, err
	}
	content := make([]byte, c.pageBytes)
	if _, err := c.file.ReadAt(content, int64(id)*c.pageBytes); err != nil {
		return nil, err
	}
	if native.Uint64(content) != id {
		return nil, corruptPage(id)
	}
	numFurther := native.Uint32(content[12:])
	for i := range uint64(numFurther) {
		if err := c.claim(id + 1 + i); err != nil {
			return nil, err
		}
	}
	content = append(content, make([]byte, int64(numFurther)*c.pageBytes)...)
	_, err := c.file.ReadAt(content[c.pageBytes:], int64(id+1)*c.pageBytes)
	return content, err
}

func (c *pageChecker) checkFreelist(metaPage int64) error {
	var encodedID [8]byte
	if _, err := c.file.ReadAt(encodedID[:], metaPage*c.pageBytes+freelistOffset); err != nil {
		return err
	}
	id := native.Uint64(encodedID[:])
	content, err := c.read(id)
	if err != nil {
		return err
	}
	count, ids := uint64(native.Uint16(content[10:])), content[pageHeaderBytes:]
	if count == longFreelist {
		count, ids = native.Uint64(ids), ids[8:]
	}
	if native.Uint16(content[8:]) != freelistPage || count > uint64(len(ids)/8) {
		return corruptPage(id)
	}
	for i := range count {
		if err := c.claim(native.Uint64(ids[8*i:])); err != nil {
			return err
		}
	}
	return nil
}

func (c *pageChecker) checkTree(id uint64) (firstKey []byte, err error) {
	content, err := c.read(id)
	if err != nil {
		return nil, err
	}
	return c.checkNode(id, content)
}

// checkNode checks a branch or a leaf, whose keys and values follow its elements in order and without gaps.
func (c *pageChecker) checkNode(id uint64, content []byte) (firstKey []byte, err error) {
	kind, count := native.Uint16(content[8:]), int64(native.Uint16(content[10:]))
	end := pageHeaderBytes + count*elementBytes
	isNode := kind == leafPage || kind == branchPage && count > 0
	if !isNode || end > int64(len(content)) {
		return nil, corruptPage(id)
	}

	var previousKey []byte
	for i := range count {
		offset := pageHeaderBytes + i*elementBytes
		field := func(n int64) int64 { return int64(native.Uint32(content[offset+4*n:])) }
		position, keyBytes, valueBytes := field(0), field(1), int64(0)
		if kind == leafPage {
			position, keyBytes, valueBytes = field(1), field(2), field(3)
		}
		start := end
		end += keyBytes + valueBytes
		if offset+position != start || end > int64(len(content)) {
			return nil, corruptPage(id)
		}
		key, value := content[start:start+keyBytes], content[start+keyBytes:end]
		if bytes.Compare(key, previousKey) <= 0 {
			return nil, corruptPage(id)
		}
		previousKey = key
		if i == 0 {
			firstKey = key
		}

		switch {
		case kind == branchPage:
			err = c.checkChild(native.Uint64(content[offset+8:]), key)
		case field(0) == bucketFlag:
			err = c.checkBucket(id, value)
		}
		if err != nil {
			return nil, err
		}
	}
	return firstKey, nil
}

func (c *pageChecker) checkChild(id uint64, key []byte) error {
	firstKey, err := c.checkTree(id)
	if err == nil && !bytes.Equal(firstKey, key) {
		return corruptPage(id)
	}
	return err
}

func (c *pageChecker) checkBucket(id uint64, value []byte) (err error) {
	switch {
	case len(value) == bucketHeaderBytes:
		_, err = c.checkTree(native.Uint64(value))
	case len(value) >= bucketHeaderBytes+pageHeaderBytes && native.Uint64(value) == 0:
		_, err = c.checkNode(id, value[bucketHeaderBytes:])
	default:
		err = corruptPage(id)
	}
	return err
}
