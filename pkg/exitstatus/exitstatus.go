/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package exitstatus maps the error of a command to the exit status of its process. The statuses follow diff.
package exitstatus

import "errors"

const (
	// OK means that the command did all its work and found nothing.
	OK = 0
	// Finding means that the command ran and found something, such as changed answers or remains after an erasure.
	Finding = 1
	// Failure means that the command could not run, for example because of a wrong flag or an unreachable server.
	Failure = 2
)

// Found marks an error as a [Finding], without adding to its message. It returns nil for nil.
func Found(err error) error {
	if err == nil {
		return nil
	}
	return findingError{err}
}

type findingError struct{ error }

func (e findingError) Unwrap() error {
	return e.error
}

// Of returns the exit status for the error of a command. Joined errors are a [Finding] only if each of them is.
func Of(err error) int {
	switch err := err.(type) { //nolint:errorlint // This walks the tree itself, because every branch counts.
	case nil:
		return OK
	case findingError:
		return Finding
	case interface{ Unwrap() []error }:
		status := Finding
		for _, branch := range err.Unwrap() {
			status = max(status, Of(branch))
		}
		return status
	}
	if cause := errors.Unwrap(err); cause != nil {
		return Of(cause)
	}
	return Failure
}
