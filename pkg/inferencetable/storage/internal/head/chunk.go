/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"math"
	"sync"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// chunkBytes is the size at which a chunk, a run of records whose short columns are cached together, is full.
const chunkBytes = 256 << 10

// chunk is a run of rows, or of pending events, whose short columns are read and cached together. Queries scan one
// column at a time, and would otherwise read and parse each record once for each column.
type chunk struct {
	segment *segment

	// mu lets snapshots read these records while appends add more.
	mu sync.Mutex
	// sections locates each record's short section, which holds all columns but the texts and bodies.
	sections []extent
	size     int64
}

func (c *chunk) add(section extent) (index uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sections = append(c.sections, section)
	c.size += section.size
	return uint32(len(c.sections) - 1)
}

func (c *chunk) isFull() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.size >= chunkBytes
}

// chunkData is the cached copy of a group of records (a chunk), without their texts and bodies. It does not include
// the records that were added to the chunk after the copy was loaded.
type chunkData struct {
	size    int
	records []cachedRecord
	// starts maps a column ID to where its value begins in each record, in bytes from the record's end. Zero means NULL.
	starts map[uint64][]uint32
}

type cachedRecord struct {
	columns string
	err     error
}

func (c *chunk) load() (*chunkData, error) {
	c.mu.Lock()
	sections := c.sections
	buf := make([]byte, c.size)
	c.mu.Unlock()

	data := &chunkData{size: len(buf), records: make([]cachedRecord, len(sections)), starts: make(map[uint64][]uint32)}
	for i, section := range sections {
		encoded := buf[:section.size]
		buf = buf[section.size:]
		if err := c.segment.read(encoded, section.offset); errors.Is(err, errCorrupt) {
			data.records[i].err = err
			continue
		} else if err != nil {
			return nil, err
		}
		data.index(i, newSectionDecoder(encoded))
	}
	return data, nil
}

func (c *chunkData) index(record int, d decoder) {
	d.record() // Skip the fields that precede the columns.
	columns := d.rest
	previousID := uint64(math.MaxUint64)
	for d.rest != "" {
		start := uint32(len(d.rest))
		id, _ := d.column()
		if _, isKnown := columnsByID[id]; !isKnown || id == previousID {
			continue
		}
		previousID = id
		if c.starts[id] == nil {
			c.starts[id] = make([]uint32, len(c.records))
		}
		c.starts[id][record] = start
	}
	c.records[record] = cachedRecord{columns: columns, err: d.err}
}

func (c *chunkData) sizeBytes() int64 {
	const startBytes = 4
	recordBytes := int(unsafe.Sizeof(cachedRecord{})) + startBytes*len(c.starts)
	return int64(c.size + recordBytes*len(c.records))
}

// readChunk returns the group of records that includes the record at the given location, without their texts and
// bodies. It uses the cache if possible.
func readChunk(cache *membudget.Cache, at location) (*chunkData, error) {
	cached, _ := cache.Get(at.chunk)
	if data, isCached := cached.(*chunkData); isCached && int(at.index) < len(data.records) {
		return data, nil
	}
	purged := cache.NextPurge()
	data, err := at.chunk.load()
	if err != nil {
		return nil, err
	}
	cache.Add(purged, at.chunk, data, data.sizeBytes())
	return data, nil
}

// evictChunks removes the short columns of a segment from the cache.
func (s *segment) evictChunks(cache *membudget.Cache) {
	for _, c := range s.chunks {
		cache.Remove(c)
	}
}

// shortColumnReader reads one short column (any column but a text or a body) from many records.
type shortColumnReader struct {
	cache  *membudget.Cache
	column *table.Column

	// These fields cache the group of records (chunk) that the previous call read.
	chunk   *chunk
	records []cachedRecord
	starts  []uint32
}

func (r *shortColumnReader) values(at location, visit func(table.Value)) error {
	if at.chunk != r.chunk || int(at.index) >= len(r.records) {
		data, err := readChunk(r.cache, at)
		if err != nil {
			return err
		}
		r.chunk = at.chunk
		r.records = data.records
		r.starts = data.starts[uint64(r.column.ID)]
	}
	record := r.records[at.index]
	if record.err != nil || r.starts == nil {
		return record.err
	}

	d := decoder{rest: record.columns[len(record.columns)-int(r.starts[at.index]):]}
	for d.rest != "" {
		id, value := d.column()
		if id != uint64(r.column.ID) {
			break
		}
		visit(value)
	}
	return nil
}
