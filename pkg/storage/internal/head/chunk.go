/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"math"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// chunkBytes is the size at which a chunk, a run of records whose short columns are cached together, is full.
	chunkBytes = 256 << 10
	// cachedChunks sizes the cache of short columns for a full segment of rows without bodies, so one scan fits into it.
	cachedChunks = DefaultSegmentBytes/chunkBytes + 16
	// maxCachedBytes bounds one entry in the cache of short columns. The cache itself bounds only the number of entries.
	maxCachedBytes = 2 * chunkBytes
)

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

// chunkData holds the short columns of a run of records in memory. It lacks the records added after it was loaded.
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

// chunkCache holds the short columns of the most recently read runs of records. It is safe for concurrent use.
type chunkCache struct {
	// chunks is an interface, so that importers of this package do not compile the generic type again.
	chunks simplelru.LRUCache[*chunk, *chunkData]
}

func newChunkCache() chunkCache {
	chunks, _ := lru.New[*chunk, *chunkData](cachedChunks) // New fails only for a size below 1.
	return chunkCache{chunks: chunks}
}

// get returns the short columns of the run of records that includes a location. It loads them if they are not cached.
func (c chunkCache) get(at location) (*chunkData, error) {
	if data, isCached := c.chunks.Get(at.chunk); isCached && int(at.index) < len(data.records) {
		return data, nil
	}
	data, err := at.chunk.load()
	if err != nil {
		return nil, err
	}
	if data.size <= maxCachedBytes {
		c.chunks.Add(at.chunk, data)
	}
	return data, nil
}

func (c chunkCache) evict(s *segment) {
	for _, cached := range c.chunks.Keys() {
		if cached.segment == s {
			c.chunks.Remove(cached)
		}
	}
}

// shortColumnReader reads one short column of many records.
type shortColumnReader struct {
	cache  chunkCache
	column *table.Column

	// These fields cache the run of records that the previous call read.
	chunk   *chunk
	records []cachedRecord
	starts  []uint32
}

func (r *shortColumnReader) values(at location, visit func(table.Value)) error {
	if at.chunk != r.chunk || int(at.index) >= len(r.records) {
		data, err := r.cache.get(at)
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
