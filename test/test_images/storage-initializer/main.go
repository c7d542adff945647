/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Storage-initializer is a fake of KServe's storage initializer, the init container that downloads a model before the
// model server starts. It accepts the same arguments, pairs of a source URI and a destination directory. Instead of
// downloading anything, it writes the URI to a file named "model" in each directory.
package main

import (
	"fmt"
	"os"
	"path/filepath"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "storage-initializer:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 || len(args)%2 != 0 {
		return fmt.Errorf("invalid arguments %q: must be pairs of a URI and a directory", args)
	}
	for i := 0; i < len(args); i += 2 {
		if err := writeFakeModel(args[i], args[i+1]); err != nil {
			return fmt.Errorf("write model: %w", err)
		}
	}
	return nil
}

func writeFakeModel(uri, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "model"), []byte(uri+"\n"), 0o644); err != nil {
		return err
	}
	fmt.Printf("wrote a fake model for %s to %s\n", uri, dir)
	return nil
}
