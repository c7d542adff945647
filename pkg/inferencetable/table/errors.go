/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"errors"
	"fmt"
	"iter"
	"slices"
)

// Every implementation of [Querier] wraps these errors, so callers can test for them with errors.Is.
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
	// ErrBusy means that the table server has no memory to spare for the caller. It matches ErrUnavailable.
	ErrBusy error = busyError{}
)

type busyError struct{}

func (busyError) Error() string {
	return "the table server is busy with other requests, try again in a few seconds"
}

func (busyError) Unwrap() error {
	return ErrUnavailable
}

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
	// Reason says why the file cannot be read. It never quotes stored data.
	Reason string `json:"reason"`
}

func (e *UnreadableError) Error() string {
	return "cannot read " + e.File + ": " + e.Reason
}

// AsUnreadable returns the [UnreadableError] in the chain of err, if there is one.
func AsUnreadable(err error) (*UnreadableError, bool) {
	return errors.AsType[*UnreadableError](err)
}

// UnreadableFiles lists the files that queries had to skip, each once. The zero value is empty.
type UnreadableFiles []*UnreadableError

// Add appends the files that are not listed yet.
func (u *UnreadableFiles) Add(files ...*UnreadableError) {
	for _, file := range files {
		if !slices.ContainsFunc(*u, func(listed *UnreadableError) bool { return listed.File == file.File }) {
			*u = append(*u, file)
		}
	}
}

// SkipUnreadable returns the results of a query without the errors about unreadable files. It adds those to skipped,
// unless that is nil.
func SkipUnreadable[T any](results iter.Seq2[T, error], skipped *UnreadableFiles) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for result, err := range results {
			file, isUnreadable := AsUnreadable(err)
			if isUnreadable && skipped != nil {
				skipped.Add(file)
			}
			if !isUnreadable && !yield(result, err) {
				return
			}
		}
	}
}
