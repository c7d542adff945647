/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"io"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// newLogger returns a logger that writes lines for people to a terminal, and otherwise JSON to the process's stderr.
func newLogger(console io.Writer, isInteractive bool) (*zap.Logger, error) {
	if !isInteractive {
		// Omit stack traces from errors, which are usually outages rather than bugs.
		return zap.NewProduction(zap.AddStacktrace(zap.DPanicLevel))
	}
	config := zap.NewDevelopmentEncoderConfig()
	config.EncodeTime = zapcore.TimeEncoderOfLayout(time.TimeOnly)
	config.ConsoleSeparator = "  "
	core := zapcore.NewCore(zapcore.NewConsoleEncoder(config), zapcore.AddSync(terminal.NewWriter(console)), zap.InfoLevel)

	// Sample repeated messages as zap.NewProduction does, so that a sender cannot flood the log.
	const first, thereafter = 100, 100
	return zap.New(zapcore.NewSamplerWithOptions(core, time.Second, first, thereafter)), nil
}
