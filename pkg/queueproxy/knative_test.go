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

// read is the sum of Knative's sharedmain as it was when we last read it.
const read = "07c655032ec60ed74e18e237578f9236b15a86931c860f9587bbdba2c34c9230"

// TestKnativesMainIsAsWeReadIt fails when an upgrade of Knative Serving changes the program that we extend.
func TestKnativesMainIsAsWeReadIt(t *testing.T) {
	directory, err := exec.Command("go", "list", "-f", "{{.Dir}}", "knative.dev/serving/pkg/queue/sharedmain").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(directory)), "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("there are no files: %v", err)
	}
	all := sha256.New()
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(content)
	}
	if sum := hex.EncodeToString(all.Sum(nil)); sum != read {
		t.Errorf("it has changed: see docs/install/queue-proxy.md, and then write %s here", sum)
	}
}
