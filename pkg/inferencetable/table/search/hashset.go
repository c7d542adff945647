/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

const minSlots = 1 << 10

// hashSet is a set of random 64-bit values. A Vocabulary looks up every word of a table in this set, which is several
// times as fast as a map. The zero value is empty.
type hashSet struct {
	// slots is a hash table with linear probing. Its length is a power of two, and 0 marks a free slot.
	slots []uint64
	count int
}

// add inserts a hash, and reports whether it was new.
func (s *hashSet) add(hash uint64) bool {
	if 2*s.count >= len(s.slots) {
		s.grow()
	}
	hash |= 1 << 63
	mask := uint64(len(s.slots) - 1)
	for i := hash & mask; ; i = (i + 1) & mask {
		switch s.slots[i] {
		case hash:
			return false
		case 0:
			s.slots[i] = hash
			s.count++
			return true
		}
	}
}

func (s *hashSet) grow() {
	old := s.slots
	*s = hashSet{slots: make([]uint64, max(2*len(old), minSlots))}
	for _, hash := range old {
		if hash != 0 {
			s.add(hash)
		}
	}
}

// reset empties the set. It drops a large, sparse table, because clearing it after every row would be slow.
func (s *hashSet) reset() {
	if isSparse := len(s.slots) > max(16*s.count, minSlots); isSparse {
		s.slots = nil
	}
	clear(s.slots)
	s.count = 0
}
