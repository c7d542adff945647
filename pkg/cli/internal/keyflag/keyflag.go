/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package keyflag parses flags whose values are the public keys of seals.
package keyflag

import (
	"errors"
	"fmt"
	"os"

	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
)

// Parse takes each value as keys, or else as the name of a file. Errors do not quote a value, which may be a
// private key by mistake.
func Parse(flag string, values []string) ([]*seal.PublicKey, error) {
	var keys []*seal.PublicKey
	for i, value := range values {
		parsed, err := seal.ParsePublicKeys(value)
		if err != nil {
			content, readErr := os.ReadFile(value)
			if readErr != nil {
				return nil, fmt.Errorf("invalid %s number %d: it is not a public key, and cannot be read as a file: %w",
					flag, i+1, errors.Unwrap(readErr))
			}
			if parsed, err = seal.ParsePublicKeys(string(content)); err != nil {
				return nil, fmt.Errorf("%s %s: %w", flag, value, err)
			}
		}
		keys = append(keys, parsed...)
	}
	return keys, nil
}
