/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook_test

import (
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/webhook"
)

func TestPatchesAreNotLogged(t *testing.T) {
	core, logs := observer.New(zap.DebugLevel)
	logger := webhook.WithoutPatches(zap.New(core).Sugar()).With("name", "iris")

	// This is the line of knative.dev/pkg/webhook/admission.go.
	logger.Debugf("AdmissionReview patch={ type: %s, body: %s }", "JSONPatch", "--settings-url=http://sidecar:0123@host")
	logger.Debug("another line")

	if got := logs.All(); len(got) != 1 || got[0].Message != "another line" {
		t.Errorf("got the log %v, want only the other line", got)
	}
}
