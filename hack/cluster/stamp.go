/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A stamp file records the inputs of a completed step, usually as a hash. The step is skipped
// for as long as its inputs match the stamp.

// stampMatches reports whether the named step last completed with the given stamp.
func stampMatches(l layout, name, stamp string) bool {
	data, err := os.ReadFile(l.stampFile(name))
	return err == nil && strings.TrimSpace(string(data)) == stamp
}

func writeStamp(l layout, name, stamp string) error {
	return writeFileAtomic(l.stampFile(name), []byte(stamp+"\n"), 0o644)
}

// hashDir returns the hex SHA-256 of extraInputs and of the relative paths and contents of all
// files under dir.
func hashDir(dir string, extraInputs ...string) (string, error) {
	hash := sha256.New()
	for _, input := range extraInputs {
		fmt.Fprintf(hash, "%q\n", input)
	}

	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		relPath, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		fmt.Fprintf(hash, "%q %x\n", relPath, sha256.Sum256(data))
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("the checkout is incomplete: %w", err)
	}
	if err != nil {
		return "", fmt.Errorf("hash %s: %w", dir, err)
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// hashString returns the hex SHA-256 of s.
func hashString(s string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(s)))
}
