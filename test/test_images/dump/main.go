/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Dump prints the files in the spool of a sidecar, whose image has no shell. Run it as an ephemeral container that
// targets the sidecar, so that the two share a PID namespace.
package main

import (
	"log"
	"os"
	"path/filepath"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func main() {
	dir := filepath.Join("/proc/1/root", agentconfig.InjectedSpoolDir)
	entries, err := os.ReadDir(dir)
	if err != nil {
		log.Fatal(err)
	}
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		log.Printf("%s: %q, %v", entry.Name(), content, err)
	}
	log.Print("end of the spool")
}
