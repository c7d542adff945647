/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy_test

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	sharedMainPackage = "knative.dev/serving/pkg/queue/sharedmain"

	// reviewedChecksum is the SHA-256 of the non-test sources of sharedMainPackage when they were last reviewed.
	reviewedChecksum = "07c655032ec60ed74e18e237578f9236b15a86931c860f9587bbdba2c34c9230"
)

// Extension depends on implementation details of Knative's queue-proxy. This test forces a review when an upgrade of
// Knative Serving changes them.
func TestSharedMainUnchanged(t *testing.T) {
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", sharedMainPackage).Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("found no Go files in %s (error: %v)", sharedMainPackage, err)
	}

	hash := sha256.New()
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		hash.Write(content)
	}

	if got := hex.EncodeToString(hash.Sum(nil)); got != reviewedChecksum {
		t.Errorf("%s has changed: got checksum %s, want %s.\n"+
			"Review the changes as described in docs/install/queue-proxy.md, then update reviewedChecksum.",
			sharedMainPackage, got, reviewedChecksum)
	}
}
