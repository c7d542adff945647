/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package fsynctest

import (
	"bytes"
	"cmp"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// image decides what one power failure leaves on the disk.
type image struct {
	current       map[*inode]entries
	alwaysDurable []string
	// random chooses which unsynced changes survive the power failure. If it is nil, none does.
	random *rand.Rand
	// survivors records whether each inode's unsynced name changes survive, so that a rename stays atomic.
	survivors map[*inode]bool
}

func (i *image) writeDir(path string, dir *inode) error {
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	names := entries{}
	maps.Copy(names, dir.entries)
	maps.Copy(names, i.current[dir])

	// Visit the names in sorted order, so that a seed always gives the same files after the crash.
	for _, name := range slices.Sorted(maps.Keys(names)) {
		node, current := dir.entries[name], i.current[dir][name]
		if node != current && (i.isAlwaysDurable(name) || i.survives(cmp.Or(current, node))) {
			node = current
		}
		if node == nil {
			continue
		}
		write := i.writeFile
		if node.info.IsDir() {
			write = i.writeDir
		}
		if err := write(filepath.Join(path, name), node); err != nil {
			return err
		}
	}
	return nil
}

func (i *image) writeFile(path string, file *inode) error {
	alwaysDurable := i.isAlwaysDurable(filepath.Base(path))
	if !alwaysDurable && i.random == nil {
		return os.WriteFile(path, file.content, 0o600)
	}
	content, err := file.readFrom(0)
	if err != nil {
		return err
	}
	if !alwaysDurable {
		content = i.tear(file.content, content)
	}
	return os.WriteFile(path, content, 0o600)
}

// tear returns what a power failure leaves of a file with unsynced writes. It may modify current.
func (i *image) tear(durable, current []byte) []byte {
	switch outcome := i.random.IntN(4); {
	case outcome == 0:
		return current
	case outcome == 1 || !bytes.HasPrefix(current, durable):
		return durable
	default:
		written := len(durable) + i.random.IntN(len(current)-len(durable)+1)
		if outcome == 2 {
			return current[:written]
		}
		// Simulate that the file's new size reached the disk before its data, which then reads as zeros.
		clear(current[written:])
		return current
	}
}

// survives reports whether the unsynced changes to the names of an inode reached the disk.
func (i *image) survives(node *inode) bool {
	if i.random == nil {
		return false
	}
	if _, decided := i.survivors[node]; !decided {
		i.survivors[node] = i.random.IntN(2) == 0
	}
	return i.survivors[node]
}

func (i *image) isAlwaysDurable(name string) bool {
	return slices.ContainsFunc(i.alwaysDurable, func(pattern string) bool {
		matched, _ := filepath.Match(pattern, name)
		return matched
	})
}
