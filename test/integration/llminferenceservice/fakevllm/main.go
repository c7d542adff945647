/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Fakevllm stands in for the two programs in the pods of an LLMInferenceService. It accepts vLLM's command line, and
// serves fixed responses for health, metrics and chat completions. With --vllm-port it acts as llm-d's routing sidecar
// instead.
package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
)

const chatResponse = `{"model":"my-llm",` +
	`"choices":[{"message":{"role":"assistant","content":"Hi"},"finish_reason":"stop"}],` +
	`"usage":{"prompt_tokens":4,"completion_tokens":1}}`

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if slices.Contains(args, "--version") {
		fmt.Println("0.22.0")
		return nil
	}

	flags := parseFlags(args)
	// The routing sidecar answers health checks itself, too.
	http.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	certFile, keyFile := flags["--ssl-certfile"], flags["--ssl-keyfile"]
	if port := flags["--vllm-port"]; port != "" {
		// KServe enables TLS for the routing sidecar's port and for its upstreams together.
		scheme := "http"
		if certDir := flags["--cert-path"]; certDir != "" {
			scheme = "https"
			certFile, keyFile = certDir+"/tls.crt", certDir+"/tls.key"
		}
		http.Handle("/", newRouter(scheme, port))
	} else {
		http.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "vllm:num_requests_running 0\n")
		})
		http.HandleFunc("/v1/chat/completions", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, chatResponse)
		})
	}

	address := net.JoinHostPort(flags["--host"], flags["--port"])
	if certFile != "" {
		return http.ListenAndServeTLS(address, certFile, keyFile, nil)
	}
	return http.ListenAndServe(address, nil)
}

// parseFlags parses "--name=value" and "--name value". As in both programs, the last occurrence of a flag wins.
func parseFlags(args []string) map[string]string {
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
