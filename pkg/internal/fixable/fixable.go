/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package fixable keeps the remedy for an error in a field, so that a status can show it apart from the cause.
package fixable

import (
	"errors"
	"fmt"
	"strings"
)

// Error says what is wrong, and what the user can do about it. Wrap it with %w, like any other error.
type Error struct {
	Message string
	// Remedy is an instruction in lower case, such as "use another sink". It may be empty.
	Remedy string
}

// Errorf formats an error like fmt.Errorf, and keeps the remedy of an error that it wraps.
func Errorf(format string, args ...any) Error {
	return From(fmt.Errorf(format, args...))
}

// From returns the remedy of the first Error that err is or wraps, with all of err's context in the message.
func From(err error) Error {
	inner, hasRemedy := errors.AsType[Error](err)
	if !hasRemedy {
		return Error{Message: err.Error()}
	}
	return Error{Message: strings.Replace(err.Error(), inner.Error(), inner.Message, 1), Remedy: inner.Remedy}
}

// WithRemedy returns the error with a formatted remedy.
func (e Error) WithRemedy(format string, args ...any) Error {
	return Error{Message: e.Message, Remedy: fmt.Sprintf(format, args...)}
}

// AndThen returns the error with a further step at the end of its remedy. An empty step changes nothing.
func (e Error) AndThen(step string) Error {
	return e.WithRemedy("%s", strings.Trim(e.Remedy+"; "+step, "; "))
}

// Error returns the message, followed by the remedy if there is one.
func (e Error) Error() string {
	if e.Remedy == "" {
		return e.Message
	}
	return e.Message + "; to fix: " + e.Remedy
}
