/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llminferenceservice

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/go-logr/logr"
	"sigs.k8s.io/controller-runtime/pkg/log"
)

var installDir = flag.String("installed", "", "absolute path of the `directory` that \"make neighbours\" installs into")

func TestMain(m *testing.M) {
	log.SetLogger(logr.Discard()) // Silence KServe's controller.
	os.Exit(m.Run())
}

// installVLLMCommand writes a script named vllm to dir, for the startup script of KServe's pod to call. It runs either
// the real vLLM or the fakevllm in binDir. If the real one is needed but not installed, the test is skipped.
func installVLLMCommand(t *testing.T, dir, binDir string, useRealVLLM bool) {
	t.Helper()
	command := fmt.Sprintf("%q --host=127.0.0.1", filepath.Join(binDir, "fakevllm"))
	if useRealVLLM {
		program := filepath.Join(*installDir, "vllm/bin/vllm")
		if _, err := os.Stat(program); err != nil {
			t.Skip(`vLLM is not installed: run "make neighbours"`)
		}
		command = strconv.Quote(program)
	}

	script := fmt.Sprintf("#!/bin/sh\nexec %s \"$@\"\n", command)
	if err := os.WriteFile(filepath.Join(dir, "vllm"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
}
