/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package pseudonym makes and recognizes keyed pseudonyms. Stored rows contain them, so their form is frozen: psn_, the
// first 8 hexadecimal digits of the key's SHA-256, an underscore, and the first 32 of the value's HMAC-SHA-256.
//
// The attribute sidenotepseudonyms lists what the rule redact.pseudonyms has changed in an event. Like
// sidenoteredacted, it has sorted names, separated by commas, such as "data,sessionid,userid":
//
//   - "data" means that a field of the body was replaced.
//   - Any other name is that of an attribute. Its value was replaced in the attribute itself or, if the event has no
//     such attribute, in the fields that the rule covers with it.
//
// The list does not name the key, because each pseudonym does. A sidecar without a key writes the same list, but drops
// the attribute and masks the fields. Neither change is listed in sidenoteredacted. That lists only the mask which
// replaces an object or a list.
package pseudonym

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strings"
)

// Prefix begins every pseudonym, and Length is the length of each.
const (
	Prefix = "psn_"
	Length = len(Prefix) + idDigits + len("_") + macDigits
)

const (
	idDigits  = 8
	macDigits = 32

	minKeyBytes = 32
	maxKeyBytes = 1 << 20 // The limit of a Secret.
)

// Key makes pseudonyms. It is immutable.
type Key struct {
	id     string
	secret []byte
}

// ReadKey reads a key from a file, as [ParseKey] does.
func ReadKey(path string) (*Key, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the pseudonym key: %w", err)
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxKeyBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read the pseudonym key: %w", err)
	}
	key, err := ParseKey(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// ParseKey returns the key that a file or a Secret's entry contains. A final line break is no part of it.
func ParseKey(content []byte) (*Key, error) {
	if len(content) > maxKeyBytes {
		return nil, fmt.Errorf("the pseudonym key has more than %d bytes: name the file that holds only the key", maxKeyBytes)
	}
	secret, hasLineBreak := bytes.CutSuffix(content, []byte("\n"))
	if hasLineBreak {
		secret = bytes.TrimSuffix(secret, []byte("\r"))
	}
	if len(secret) < minKeyBytes {
		return nil, fmt.Errorf("the pseudonym key has %d bytes and needs at least %d: create one with openssl rand -hex 32",
			len(secret), minKeyBytes)
	}
	sum := sha256.Sum256(secret)
	return &Key{id: hex.EncodeToString(sum[:idDigits/2]), secret: bytes.Clone(secret)}, nil
}

// ID returns the digits by which a pseudonym names its key. They are no secret.
func (k *Key) ID() string {
	return k.id
}

// Pseudonym returns the pseudonym of value. A value with @ is put into lower case first. The empty string and a
// pseudonym of any key are returned as they are.
func (k *Key) Pseudonym(value string) string {
	if value == "" || Is(value) {
		return value
	}
	mac := hmac.New(sha256.New, k.secret)
	mac.Write([]byte(Normalize(value)))
	return Prefix + k.id + "_" + hex.EncodeToString(mac.Sum(nil)[:macDigits/2])
}

// Normalize returns the spelling of a value from which its pseudonym is made.
func Normalize(value string) string {
	if strings.Contains(value, "@") {
		return strings.ToLower(value)
	}
	return value
}

// Is reports whether the whole of value has the form of a pseudonym.
func Is(value string) bool {
	return KeyID(value) != ""
}

// KeyID returns the ID of the key that has made a pseudonym, or "" if value is none.
func KeyID(value string) string {
	if len(value) != Length || !strings.HasPrefix(value, Prefix) {
		return ""
	}
	id, mac, _ := strings.Cut(value[len(Prefix):], "_")
	if !IsKeyID(id) || !isHex(mac) {
		return ""
	}
	return id
}

// IsKeyID reports whether id has the form of a key's ID.
func IsKeyID(id string) bool {
	return len(id) == idDigits && isHex(id)
}

// IsAddress reports whether [Normalize] ignores the letter case of a value.
func IsAddress(value string) bool {
	return strings.Contains(value, "@")
}

func isHex(digits string) bool {
	return strings.Trim(digits, "0123456789abcdef") == ""
}
