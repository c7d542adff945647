/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package paniclog logs recovered panics. It never sees the value of a panic, which could contain a payload.
package paniclog

import (
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

// Logger logs at most one panic a minute, because a bug can strike on every request. It is safe for concurrent use.
type Logger struct {
	logger    *zap.Logger
	sometimes rate.Sometimes
}

// New returns a Logger that writes errors to logger.
func New(logger *zap.Logger) *Logger {
	return &Logger{logger: logger, sometimes: rate.Sometimes{Interval: time.Minute}}
}

// Log logs a message with the stack. Call it from the deferred function that has recovered, while the stack still
// shows where the panic began.
func (l *Logger) Log(message string) {
	l.sometimes.Do(func() { l.logger.Error(message, zap.Stack("stack")) })
}
