/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"strings"
	"testing"

	"go.uber.org/zap"
)

func TestLogsOnATerminalAreReadableAndEscaped(t *testing.T) {
	var console strings.Builder
	logger, err := newLogger(&console, true)
	if err != nil {
		t.Fatal(err)
	}
	logger.Error("Flush failed", zap.String("file", "a\u009bb"))

	_, got, _ := strings.Cut(console.String(), "  ")
	if want := `ERROR  Flush failed  {"file": "a\u009bb"}` + "\n"; got != want {
		t.Errorf("got %q after the time, want %q", got, want)
	}
}

func TestErrorsAreLoggedWithoutAStackTrace(t *testing.T) {
	logger, err := newLogger(nil, false)
	if err != nil {
		t.Fatal(err)
	}
	if stack := logger.Check(zap.ErrorLevel, "failed to flush").Stack; stack != "" {
		t.Errorf("got the stack trace %s", stack)
	}
}
