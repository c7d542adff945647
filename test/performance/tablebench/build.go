/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

// The names of the builds.
const (
	baseline = "baseline"
	current  = "current"
)

const (
	generator   = "test/performance/tablebench/generate"
	trafficDir  = "test/performance/tablebench/traffic"
	tableModule = "cmd/sidenote-table"
	uploader    = "internal/stores/upload"
)

// extractBaseline puts the tree of the commit $2 into the directory $1, with the current generator, traffic
// and uploader.
const extractBaseline = `mkdir -p "$1" && git archive "$2" | tar -x -C "$1" && ` +
	`cp --parents ` + generator + `/*.go ` + trafficDir + `/*.go ` + tableModule + `/` + uploader + `/*.go "$1"`

// build is the programs of one tree. Each build generates its own tables, because their layouts can differ.
type build struct {
	name string
	// commit is the hash of the baseline. It is empty for the working tree.
	commit string
	binDir string
	// serverPath is the program that runs the table server: sidenote, or sidenote-table for a bucket.
	serverPath string
}

// newBuilds returns the build of the Git reference baselineRef, if one is given, and then the working tree's build.
func newBuilds(ctx context.Context, dir, baselineRef string) ([]*build, error) {
	builds := []*build{{name: current}}
	if baselineRef != "" {
		commit, _, err := execute(ctx, "git", "rev-parse", "--short", "--verify", baselineRef+"^{commit}")
		if err != nil {
			return nil, fmt.Errorf("invalid baseline %q: must be a commit of this repository: %w", baselineRef, err)
		}
		builds = slices.Insert(builds, 0, &build{name: baseline, commit: strings.TrimSpace(commit)})
	}
	for _, b := range builds {
		binDir, err := filepath.Abs(filepath.Join(dir, "bin", b.id()))
		if err != nil {
			return nil, err
		}
		b.binDir = binDir
		b.serverPath = b.program("sidenote")
	}
	return builds, nil
}

// id names the directories of the build, so that another baseline does not reuse its tables.
func (b *build) id() string {
	return cmp.Or(b.commit, b.name)
}

// compile builds packages of a module. module is relative to the root of the tree.
func (b *build) compile(ctx context.Context, module string, packages ...string) error {
	source := "."
	if b.commit != "" {
		source = filepath.Join(b.binDir, "source")
		defer os.RemoveAll(source)
		if _, _, err := execute(ctx, "sh", "-c", extractBaseline, "sh", source, b.commit); err != nil {
			return fmt.Errorf("extract the baseline: %w", err)
		}
	}
	args := append([]string{"-C", filepath.Join(source, module), "build", "-o", b.binDir + "/"}, packages...)
	if _, _, err := execute(ctx, "go", args...); err != nil {
		return fmt.Errorf("compile the %s build: %w", b.name, err)
	}
	return nil
}

// generate writes a table of chats to dir, unless an earlier turn has.
func (b *build) generate(ctx context.Context, dir string, chats traffic.Chats, flags ...string) error {
	if exists(dir) {
		return nil
	}
	unfinished := dir + ".tmp"
	if err := os.RemoveAll(unfinished); err != nil {
		return err
	}
	log.Printf("generating %d exchanges in %s", chats.Count, dir)
	compactionCPU, cpu, err := execute(ctx, b.program("generate"), append(flags, "-dir", unfinished,
		"-count", strconv.Itoa(chats.Count), "-teams", strconv.Itoa(chats.Teams),
		"-start", chats.Start.Format(time.RFC3339), "-interval", chats.Interval.String())...)
	if err != nil {
		return err
	}
	log.Printf("that took %.0f s of CPU, of which compaction: %s", cpu.Seconds(), compactionCPU)
	if err := os.WriteFile(dir+compactionSuffix, []byte(compactionCPU), 0o600); err != nil {
		return err
	}
	return os.Rename(unfinished, dir)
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
