/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llminferenceservice

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	"sigs.k8s.io/controller-runtime/pkg/log"
)

// fakeVLLMEnv is the environment variable that makes the test binary run fakeVLLM instead of the tests.
const fakeVLLMEnv = "FAKE_VLLM"

var installDir = flag.String("installed", "", "absolute path of the `directory` that \"make neighbours\" installs into")

func TestMain(m *testing.M) {
	if os.Getenv(fakeVLLMEnv) != "" {
		if err := fakeVLLM(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}

	log.SetLogger(logr.Discard()) // Silence KServe's controller.
	os.Exit(m.Run())
}

// installVLLMCommand writes a script named vllm to dir, for the startup script of KServe's pod to call. It runs either
// the real vLLM or fakeVLLM. If the real one is needed but not installed, the test is skipped.
func installVLLMCommand(t *testing.T, dir string, useRealVLLM bool) {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if useRealVLLM {
		program = filepath.Join(*installDir, "vllm/bin/vllm")
		if _, err := os.Stat(program); err != nil {
			t.Skip(`vLLM is not installed: run "make neighbours"`)
		}
	}

	script := fmt.Sprintf("#!/bin/sh\n%s=1 exec %q \"$@\"\n", fakeVLLMEnv, program)
	if err := os.WriteFile(filepath.Join(dir, "vllm"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
}

// fakeVLLM accepts vLLM's command line and serves fixed responses for health, metrics and chat completions.
func fakeVLLM(args []string) error {
	if args[0] == "--version" {
		fmt.Println("0.22.0")
		return nil
	}

	const chatResponse = `{"model":"my-llm",` +
		`"choices":[{"message":{"role":"assistant","content":"Hi"},"finish_reason":"stop"}],` +
		`"usage":{"prompt_tokens":4,"completion_tokens":1}}`
	http.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "vllm:num_requests_running 0\n")
	})
	http.HandleFunc("/v1/chat/completions", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, chatResponse)
	})

	flags := parseVLLMFlags(args)
	address := "127.0.0.1:" + flags["--port"]
	if certFile := flags["--ssl-certfile"]; certFile != "" {
		return http.ListenAndServeTLS(address, certFile, flags["--ssl-keyfile"], nil)
	}
	return http.ListenAndServe(address, nil)
}

// parseVLLMFlags parses "--name=value" and "--name value". As in vLLM, the last occurrence of a flag wins.
func parseVLLMFlags(args []string) map[string]string {
	flags := make(map[string]string)
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		flags[name] = value
	}
	return flags
}
