//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestUpgradeNamesTheCommandForAMissingCommit(t *testing.T) {
	missing := strings.Repeat("1", 40)
	want := "git fetch origin " + missing
	if err := checkCommit(root(t), missing); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want an error that ends in %q", err, want)
	}
}

func TestUpgradeBuildsWithTheToolchainOfEachCommit(t *testing.T) {
	t.Parallel()
	ForEachCommit(t, func(t *testing.T, old Build) {
		info, err := buildinfo.ReadFile(old.program(t, "agent"))
		must(t, err)
		goMod, _ := Run(t, "git", "show", old.commit+":go.mod")
		if old.toolchain(t) != localToolchain && !strings.Contains(goMod, "\ntoolchain "+info.GoVersion+"\n") {
			t.Errorf("got a sidecar of %s, which is not the toolchain in its go.mod", info.GoVersion)
		}
	})
}

func TestUpgradeWarnsOfAMissingToolchain(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "go"), []byte("#!/bin/sh\nexit 1\n"), 0o700))
	t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))

	stdout, stderr := Run(t, filepath.Join(root(t), "hack", "toolchain.sh"), "HEAD")

	if stdout != localToolchain+"\n" || !regexp.MustCompile(`toolchain go1\.\d+.*cannot be had`).MatchString(stderr) {
		t.Errorf("got %q and the warning %q, want the local toolchain and the name of the missing one", stdout, stderr)
	}
}
