/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package fsynctest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// probeBytes is how much of each end of a file is compared to tell an append from a rewrite.
const probeBytes = 4 << 10

// inode tracks the durable state of a file or a directory across renames.
type inode struct {
	// handle stays open, so that the file system cannot reuse the inode number.
	handle *os.File
	info   fs.FileInfo

	// content holds a file's synced bytes, and entries holds a directory's synced names.
	content []byte
	entries entries
}

type entries map[string]*inode

// recordContent makes the current content of a file durable.
func (n *inode) recordContent() error {
	if n.info.IsDir() {
		return nil
	}
	if !n.wasAppendedTo() {
		n.content = nil
	}
	tail, err := n.readFrom(len(n.content))
	n.content = append(n.content, tail...)
	return err
}

func (n *inode) wasAppendedTo() bool {
	size := len(n.content)
	info, err := n.handle.Stat()
	if err != nil || size < 8*probeBytes || info.Size() <= int64(size) {
		return false
	}
	probe := make([]byte, probeBytes)
	for _, offset := range []int{0, size - probeBytes} {
		_, err := n.handle.ReadAt(probe, int64(offset))
		if err != nil || !bytes.HasPrefix(n.content[offset:], probe) {
			return false
		}
	}
	return true
}

func (n *inode) readFrom(offset int) ([]byte, error) {
	info, err := n.handle.Stat()
	if err != nil {
		return nil, err
	}
	content := make([]byte, max(0, int(info.Size())-offset))
	length, err := n.handle.ReadAt(content, int64(offset))
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return content[:length], err
}

// inodeTable holds every inode that has been seen.
type inodeTable []*inode

func (t *inodeTable) find(info fs.FileInfo) *inode {
	for _, node := range slices.Backward(*t) {
		if os.SameFile(node.info, info) {
			return node
		}
	}
	return nil
}

// lookup returns the inode that a path names now.
func (t *inodeTable) lookup(path string) (*inode, error) {
	handle, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := handle.Stat()
	if err != nil {
		return nil, errors.Join(err, handle.Close())
	}
	if node := t.find(info); node != nil {
		return node, handle.Close()
	}
	node := &inode{handle: handle, info: info}
	*t = append(*t, node)
	return node, nil
}

// lookupFile returns the inode of an open file, which may have been renamed within its directory.
func (t *inodeTable) lookupFile(file *os.File) (*inode, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if node := t.find(info); node != nil {
		return node, nil
	}
	if _, err := t.readDir(filepath.Dir(file.Name())); err != nil {
		return nil, err
	}
	if node := t.find(info); node != nil {
		return node, nil
	}
	return nil, fmt.Errorf("fsynctest: %s left its directory before its first sync", file.Name())
}

func (t *inodeTable) readDir(path string) (entries, error) {
	list, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	result := entries{}
	for _, entry := range list {
		if !entry.IsDir() && !entry.Type().IsRegular() {
			continue
		}
		node, err := t.lookup(filepath.Join(path, entry.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		result[entry.Name()] = node
	}
	return result, nil
}

// scan returns the current entries of all directories under root.
func (t *inodeTable) scan(root string) (map[*inode]entries, error) {
	tree := map[*inode]entries{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			var dir *inode
			if dir, err = t.lookup(path); err == nil {
				tree[dir], err = t.readDir(path)
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return tree, err
}

func (t *inodeTable) close() {
	for _, node := range *t {
		node.handle.Close()
	}
	*t = nil
}
