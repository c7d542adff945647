/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	privateKeyName = "sidenote.key"
	// PublicKeyName is the file in [Options.Dir] that lists the public keys of the table's seals, the current one last.
	PublicKeyName = "sidenote.pub"
)

func readSigningKey(path string) (*seal.PrivateKey, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the signing key: %w", err)
	}
	key, err := seal.ParsePrivateKey(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// ensureKeys returns the key that signs the seals, and the other keys that the directory lists. If configured is nil,
// that is the directory's own key, which the first call creates. The directory must be locked.
func ensureKeys(
	dir string, syncer fsync.Syncer, configured *seal.PrivateKey,
) (key *seal.PrivateKey, others []*seal.PublicKey, err error) {
	if key = configured; key == nil {
		if key, err = ensureOwnKey(filepath.Join(dir, privateKeyName), syncer); err != nil {
			return nil, nil, err
		}
	}
	others, err = publishKey(filepath.Join(dir, PublicKeyName), syncer, key.Public())
	return key, others, err
}

// publishKey adds a key to a list, and returns the others. It drops only lines that are no keys, because this may be
// the last copy of a key whose seals still exist.
func publishKey(path string, syncer fsync.Syncer, key *seal.PublicKey) (others []*seal.PublicKey, err error) {
	existing, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the public keys: %w", err)
	}
	listed, _ := seal.ParsePublicKeys(string(existing))
	others = slices.DeleteFunc(listed, func(other *seal.PublicKey) bool { return other.String() == key.String() })

	var content []byte
	for _, other := range others {
		content = fmt.Appendln(content, other)
	}
	content = fmt.Appendln(content, key)
	// A full volume must not prevent a restart.
	if bytes.Equal(existing, content) {
		return others, nil
	}
	return others, writeKey(path, syncer, content)
}

func ensureOwnKey(path string, syncer fsync.Syncer) (*seal.PrivateKey, error) {
	key, err := readSigningKey(path)
	if errors.Is(err, table.ErrInvalid) {
		return nil, fmt.Errorf("%w: restore it from a backup, or delete it to go on with a new key", err)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	content, err := seal.GenerateKey()
	if err != nil {
		return nil, err
	}
	if err := writeKey(path, syncer, content); err != nil {
		return nil, err
	}
	return seal.ParsePrivateKey(content)
}

func writeKey(path string, syncer fsync.Syncer, content []byte) error {
	if err := fsync.WriteFile(syncer, path, path+".tmp", writeBytes(content)); err != nil {
		return fmt.Errorf("save %s: %w", path, err)
	}
	return nil
}

func writeBytes(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}
