/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestCAFileKeepsLastValidCertificates(t *testing.T) {
	_, first := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	_, second := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	core, logs := observer.New(zap.WarnLevel)
	file := caFile{path: filepath.Join(t.TempDir(), "ca.crt"), logger: zap.New(core)}

	steps := []struct {
		name         string
		content      string
		isMissing    bool
		want         string
		wantChanged  bool
		wantWarnings int
	}{
		{name: "not mounted", isMissing: true},
		{name: "first", content: first, want: first, wantChanged: true},
		{name: "unchanged", content: first, want: first},
		{name: "empty", want: first, wantWarnings: 1},
		{name: "removed", isMissing: true, want: first},
		{name: "half written", content: second[:len(second)/2], want: first},
		{name: "rotated", content: second, want: second, wantChanged: true},
		{name: "empty again", want: second, wantWarnings: 1},
	}
	for _, step := range steps {
		err := os.RemoveAll(file.path)
		if !step.isMissing {
			err = os.WriteFile(file.path, []byte(step.content), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}

		if changed := file.reload(); changed != step.wantChanged || file.certs != step.want {
			t.Errorf("%s: got %t and %q, want %t and %q", step.name, changed, file.certs, step.wantChanged, step.want)
		}
		if got := len(logs.TakeAll()); got != step.wantWarnings {
			t.Errorf("%s: got %d warnings, want %d", step.name, got, step.wantWarnings)
		}
	}
}
