/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"errors"
	"fmt"
)

// Every implementation of [Store] wraps these errors, so callers can test for them with errors.Is.
var (
	// ErrInvalid means that the caller's input is wrong. The message names the field and the remedy.
	ErrInvalid = errors.New("invalid argument")
	// ErrNotFound means that an exchange, a replay or an object does not exist.
	ErrNotFound = errors.New("not found")
	// ErrForbidden means that the caller may not see or do this.
	ErrForbidden = errors.New("forbidden")
	// ErrConflict means that another writer changed the same data first.
	ErrConflict = errors.New("modified concurrently, try again")
	// ErrUnavailable means that the storage cannot be reached. It says nothing about the stored data.
	ErrUnavailable = errors.New("the table's storage is unavailable, try again")
)

// Invalidf formats an error that matches [ErrInvalid], without adding to the message.
func Invalidf(format string, args ...any) error {
	return invalidError{fmt.Errorf(format, args...)}
}

type invalidError struct{ error }

func (e invalidError) Unwrap() []error {
	return []error{ErrInvalid, e.error}
}

// UnreadableError reports a file that is corrupt or has a foreign schema. A query skips the file and continues, so its
// result is incomplete.
type UnreadableError struct {
	// File is the name of an object in the bucket, or the path of a local file.
	File string `json:"file"`
	// Reason never contains stored data.
	Reason string `json:"reason"`
}

func (e *UnreadableError) Error() string {
	return "cannot read " + e.File + ": " + e.Reason
}

// AsUnreadable returns the [UnreadableError] in the chain of err, if there is one.
func AsUnreadable(err error) (*UnreadableError, bool) {
	return errors.AsType[*UnreadableError](err)
}
