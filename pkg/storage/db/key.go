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

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	privateKeyName = "sidenote.key"
	// PublicKeyName is the file in [Options.Dir] that has the public key of the table's seals.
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

// ensureKeys returns the key that signs the seals, and publishes its public key. If configured is nil, that is the
// directory's own key, which the first call creates. The directory must be locked.
func ensureKeys(dir string, syncer fsync.Syncer, configured *seal.PrivateKey) (key *seal.PrivateKey, err error) {
	if key = configured; key == nil {
		if key, err = ensureOwnKey(filepath.Join(dir, privateKeyName), syncer); err != nil {
			return nil, err
		}
	}

	path := filepath.Join(dir, PublicKeyName)
	public := []byte(key.Public().String() + "\n")
	// A full volume must not prevent a restart.
	if existing, err := os.ReadFile(path); err == nil && bytes.Equal(existing, public) {
		return key, nil
	}
	return key, writeKey(path, syncer, public)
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
