/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package upgrade stores data with the commits of commits.txt, and opens it with this checkout.
//
// No test has an expected answer. Two rules decide instead: see [Answers.AssertKept] and [Answers.AssertEqual]. The
// tests have the build tag upgrade. Those of buckets and catalogs are in package icebergbucket, and those of Revisions in
// package reconciler, beside the fakes that they need.
//
// With -short, only the newest commit is built, and the others take part through their fixtures.
package upgrade

import (
	"bytes"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

//go:embed commits.txt
var commitList string

// Build is an earlier commit, or this checkout.
type Build struct {
	// commit is a full hash, or empty for this checkout.
	commit string
}

// Current is this checkout.
var Current = Build{}

// listedCommits returns the earlier commits, oldest first.
func listedCommits() (commits []Build) {
	for line := range strings.Lines(commitList) {
		commit, _, _ := strings.Cut(line, "#")
		if commit = strings.TrimSpace(commit); commit != "" {
			commits = append(commits, Build{commit: commit})
		}
	}
	return commits
}

// ForEachCommit runs a subtest for each commit of the list. With -short, it skips all but the newest.
func ForEachCommit(t *testing.T, test func(t *testing.T, old Build)) {
	forEachBuilt(t, listedCommits(), test)
}

func forEachBuilt(t *testing.T, commits []Build, test func(t *testing.T, old Build)) {
	for _, old := range commits {
		t.Run(old.String(), func(t *testing.T) {
			if listed := listedCommits(); testing.Short() && old != listed[len(listed)-1] {
				t.Skip("builds a commit that is not the newest")
			}
			test(t, old)
		})
	}
}

func checkCommit(repository, commit string) error {
	if err := exec.Command("git", "-C", repository, "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		return fmt.Errorf("this clone lacks a commit of test/upgrade/commits.txt (%w): run git fetch origin %s", err, commit)
	}
	return nil
}

func (b Build) String() string {
	if b == Current {
		return "current"
	}
	return fmt.Sprintf("%.8s", b.commit)
}

// localToolchain is the GOTOOLCHAIN of a commit whose own toolchain cannot be had.
const localToolchain = "auto"

// toolchains holds the GOTOOLCHAIN of each Build that has been asked for it.
var toolchains sync.Map

// toolchain returns the GOTOOLCHAIN for an earlier commit.
func (b Build) toolchain(t *testing.T) string {
	t.Helper()
	if name, isKnown := toolchains.Load(b); isKnown {
		return name.(string)
	}
	must(t, checkCommit(root(t), b.commit))
	stdout, warnings := Run(t, filepath.Join(root(t), "hack", "toolchain.sh"), b.commit)
	if warnings != "" {
		t.Log(warnings)
	}
	name := strings.TrimSpace(stdout)
	toolchains.Store(b, name)
	return name
}

// runGo runs the go command of the build's toolchain.
func (b Build) runGo(t *testing.T, args ...string) {
	t.Helper()
	args = append([]string{"go"}, args...)
	if b != Current {
		args = append([]string{"GOTOOLCHAIN=" + b.toolchain(t)}, args...)
	}
	Run(t, "env", args...)
}

// built holds the paths of the programs that are up to date. buildMutex guards it, and lets one compiler run at a time.
var (
	built      = map[string]bool{}
	buildMutex sync.Mutex
)

// program returns the path of a program of cmd, which it builds if necessary. A commit cannot change, so its programs
// are kept between runs. The build takes its flags from the environment, and thus shares the Makefile's build cache.
func (b Build) program(t *testing.T, name string) string {
	t.Helper()
	dir := filepath.Join(root(t), "bin", "upgrade", b.String())
	if b != Current {
		dir += "-" + b.toolchain(t)
	}
	path := filepath.Join(dir, name)
	buildMutex.Lock()
	defer buildMutex.Unlock()
	_, err := os.Stat(path)
	isKept := err == nil && b != Current
	if !isKept && !built[path] {
		b.runGo(t, "-C", filepath.Join(b.source(t), "cmd", name), "build", "-o", path, ".")
		built[path] = true
	}
	return path
}

// CompileTest adds a file of test/upgrade/testdata to a package of an earlier commit, and returns the path of that
// package's test program.
func (b Build) CompileTest(t *testing.T, pkg, file string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(root(t), "test", "upgrade", "testdata", file))
	must(t, err)
	dir := filepath.Join(b.source(t), pkg)
	must(t, os.WriteFile(filepath.Join(dir, file), content, 0o600))
	path := filepath.Join(t.TempDir(), "test")
	b.runGo(t, "-C", dir, "test", "-c", "-vet=off", "-o", path, ".")
	return path
}

func (b Build) source(t *testing.T) string {
	t.Helper()
	if b == Current {
		return root(t)
	}
	must(t, checkCommit(root(t), b.commit))
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	Run(t, "git", "-C", root(t), "archive", "-o", archive, b.commit)
	Run(t, "tar", "-C", dir, "-xf", archive)
	return dir
}

var findRoot = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("git", "rev-parse", "--show-toplevel").CombinedOutput()
})

func root(t *testing.T) string {
	t.Helper()
	output, err := findRoot()
	if err != nil {
		t.Fatalf("these tests need the project's history: get it with git clone: %v: %s", err, output)
	}
	return strings.TrimSpace(string(output))
}

// Run runs a program, which must succeed, and returns its two outputs.
func Run(t *testing.T, program string, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	command := exec.CommandContext(t.Context(), program, args...)
	command.Env = append(os.Environ(), "TZ=UTC")
	command.Stdout, command.Stderr = &out, &errOut
	if err := command.Run(); err != nil {
		t.Fatalf("%s: %v\n%s%s", command, err, &out, &errOut)
	}
	return out.String(), errOut.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
