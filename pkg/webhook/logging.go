/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// WithoutPatches returns a logger that drops the line in which Knative's webhook server logs each patch at the level
// debug. The patch of an injection holds the sidecar's key, and the values of its attributes.
func WithoutPatches(logger *zap.SugaredLogger) *zap.SugaredLogger {
	return logger.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core { return patchFilter{core} }))
}

type patchFilter struct {
	zapcore.Core
}

// With implements zapcore.Core.
func (f patchFilter) With(fields []zapcore.Field) zapcore.Core {
	return patchFilter{f.Core.With(fields)}
}

// Check implements zapcore.Core.
func (f patchFilter) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if strings.HasPrefix(entry.Message, "AdmissionReview patch=") {
		return checked
	}
	return f.Core.Check(entry, checked)
}
