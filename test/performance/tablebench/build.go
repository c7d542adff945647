/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// The names of the builds.
const (
	baseline = "baseline"
	current  = "current"
)

// baselineCommit is the commit to which the targets are relative.
const baselineCommit = "6378fccb"

const generator = "./test/performance/tablebench/generate"

// extractBaseline puts the tree of the commit $2 into the directory $1, with the current generator.
const extractBaseline = `mkdir -p "$1" && git archive "$2" | tar -x -C "$1" && ` +
	`cp ` + generator + `/*.go "$1"/` + generator

// build is the programs sidenote, agent and generate of one tree.
type build struct {
	name   string
	binDir string
	// serverPath is the program that runs the table server: sidenote, or sidenote-table for a bucket.
	serverPath string
}

// compile builds the programs below dir.
func (b *build) compile(ctx context.Context, dir string) (err error) {
	if b.binDir, err = filepath.Abs(filepath.Join(dir, "bin", b.name)); err != nil {
		return err
	}
	b.serverPath = b.program("sidenote")
	source := "."
	if b.name == baseline {
		source = filepath.Join(dir, "source")
		defer os.RemoveAll(source)
		if _, _, err := execute(ctx, "sh", "-c", extractBaseline, "sh", source, baselineCommit); err != nil {
			return err
		}
	}
	_, _, err = execute(ctx, "env", "CGO_ENABLED=0", "go", "-C", source, "build", "-trimpath", "-buildvcs=false",
		"-o", b.binDir+"/", "./cmd/sidenote", "./cmd/agent", generator)
	return err
}

// compileTableServer builds only sidenote-table, below the absolute path dir.
func (b *build) compileTableServer(ctx context.Context, dir string) error {
	b.serverPath = filepath.Join(dir, "bin", b.name, "sidenote-table")
	source := "."
	if b.name == baseline {
		source = filepath.Join(dir, "source")
		defer os.RemoveAll(source)
		if _, _, err := execute(ctx, "sh", "-c", extractBaseline, "sh", source, bucketBaselineCommit); err != nil {
			return err
		}
	}
	_, _, err := execute(ctx, "go", "-C", filepath.Join(source, tableModule), "build", "-o", b.serverPath, ".")
	return err
}

func (b *build) program(name string) string {
	return filepath.Join(b.binDir, name)
}

// execute runs a program, and returns its standard output and its CPU time.
func execute(ctx context.Context, program string, args ...string) (string, time.Duration, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	var logs bytes.Buffer
	cmd.Stderr = &logs
	output, err := cmd.Output()
	if err != nil {
		return "", 0, fmt.Errorf("%s %s: %w\n%s%s", program, strings.Join(args, " "), err, output, &logs)
	}
	return string(output), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
