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

// baselineCommit is the last commit without compaction and without an index. The targets are relative to it.
const baselineCommit = "4dd09359"

// extractBaseline puts the baseline's tree into the directory $1, and adds the generator. In that tree, the packages of
// pkg/storage are in pkg/table.
const extractBaseline = `mkdir -p "$1" && git archive ` + baselineCommit + ` | tar -x -C "$1" &&
	cp -R test/tablebench/generate test/tablebench/traffic "$1/test/tablebench" &&
	sed -i 's|/pkg/storage/|/pkg/table/|' "$1"/test/tablebench/generate/*.go`

// build is the programs sidenote and generate of one tree.
type build struct {
	name   string
	binDir string
}

// compile builds the programs below dir. Those of the baseline are built only once.
func (b *build) compile(ctx context.Context, dir string) (err error) {
	if b.binDir, err = filepath.Abs(filepath.Join(dir, "bin", b.name)); err != nil {
		return err
	}
	source := "."
	if b.name == baseline {
		if exists(b.program("sidenote")) && exists(b.program("generate")) {
			return nil
		}
		source = filepath.Join(dir, "source")
		defer os.RemoveAll(source)
		if _, _, err := execute(ctx, "sh", "-c", extractBaseline, "sh", source); err != nil {
			return err
		}
	}
	_, _, err = execute(ctx, "env", "CGO_ENABLED=0", "go", "-C", source, "build", "-trimpath", "-buildvcs=false",
		"-o", b.binDir+"/", "./cmd/sidenote", "./test/tablebench/generate")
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
