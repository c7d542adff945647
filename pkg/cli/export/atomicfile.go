/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// atomicFile is a file with the mode 0600 that gets its name only when it is complete.
type atomicFile struct {
	*os.File
	path string
}

func createAtomicFile(path string) (*atomicFile, error) {
	// Accept only regular files. The final rename would replace a link or a device, such as /dev/stdout.
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s exists and is not a regular file: choose another --output", path)
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".sidenote-*.tmp")
	if err != nil {
		// Remove the temporary file's name from the error, because it means nothing to the user.
		if pathErr, isPathErr := errors.AsType[*os.PathError](err); isPathErr {
			err = pathErr.Err
		}
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	return &atomicFile{File: file, path: path}, nil
}

func (f *atomicFile) commit() error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	return os.Rename(f.Name(), f.path)
}

// discard removes the temporary file. It does nothing after a successful commit.
func (f *atomicFile) discard() {
	f.Close()
	os.Remove(f.Name())
}
