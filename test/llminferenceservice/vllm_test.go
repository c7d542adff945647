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

// TestMain is vLLM's command where a pod's script runs it.
func TestMain(m *testing.M) {
	if os.Getenv("VLLM") != "" {
		if err := vllm(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	log.SetLogger(logr.Discard()) // KServe's
	os.Exit(m.Run())
}

var installed = flag.String("installed", "", "absolute path of the `folder` with what make neighbours installed")

// install puts the command vllm into a folder: the real one, or the stand-in.
func install(t *testing.T, folder string, isReal bool) {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if isReal {
		program = filepath.Join(*installed, "vllm/bin/vllm")
		if _, err := os.Stat(program); err != nil {
			t.Skip("make neighbours installs vLLM")
		}
	}
	script := fmt.Sprintf("#!/bin/sh\nVLLM=1 exec %q \"$@\"\n", program)
	if err := os.WriteFile(filepath.Join(folder, "vllm"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
}

// vllm takes the arguments of vLLM, and of two that set the same the last one, as vLLM does.
func vllm(arguments []string) error {
	if arguments[0] == "--version" {
		fmt.Println("0.22.0")
		return nil
	}
	given := make(map[string]string)
	for i, argument := range arguments {
		name, value, joined := strings.Cut(argument, "=")
		if !joined && i+1 < len(arguments) {
			value = arguments[i+1]
		}
		given[name] = value
	}
	http.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "vllm:num_requests_running 0\n")
	})
	http.HandleFunc("/v1/chat/completions", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"model":"my-llm","choices":[{"message":{"role":"assistant","content":"Hi"},"finish_reason":"stop"}],"usage":{"prompt_tokens":4,"completion_tokens":1}}`)
	})
	address := "127.0.0.1:" + given["--port"]
	if certificate := given["--ssl-certfile"]; certificate != "" {
		return http.ListenAndServeTLS(address, certificate, given["--ssl-keyfile"], nil)
	}
	return http.ListenAndServe(address, nil)
}
