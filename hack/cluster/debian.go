/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// packagesToExtract are extracted into .cluster rather than installed. Installing containerd or the
// registry would start a system service, and Debian's containerd conflicts with Docker's.
var packagesToExtract = []string{
	"containerd", "runc", "containernetworking-plugins", "docker-registry", "catatonit",
}

// packagesToInstall provide the ip and iptables commands. Neither starts a service.
var packagesToInstall = []string{"iproute2", "iptables"}

func isOnPath(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// ensureDebianPackages installs and extracts the Debian packages, unless an earlier run did.
func ensureDebianPackages(ctx context.Context, l layout) error {
	stamp := strings.Join(packagesToExtract, " ")
	hasNetworkTools := isOnPath("ip") && isOnPath("iptables")
	if hasNetworkTools && stampMatches(l, "debian", stamp) {
		return nil
	}
	if !isOnPath("apt-get") {
		return preflightError("apt-get not found: a Debian-based system is required for the packages " +
			strings.Join(packagesToExtract, ", "))
	}

	return runStep("fetching Debian packages", "about 20s", func() error {
		if err := aptGet(ctx, l, l.rootDir, "update"); err != nil {
			return err
		}
		if !hasNetworkTools {
			args := append([]string{"install", "--yes", "--no-install-recommends"}, packagesToInstall...)
			if err := aptGet(ctx, l, l.rootDir, args...); err != nil {
				return err
			}
		}
		if err := extractDebianPackages(ctx, l); err != nil {
			return err
		}
		return writeStamp(l, "debian", stamp)
	})
}

func extractDebianPackages(ctx context.Context, l layout) error {
	downloadDir := l.DebianPath("archives")
	if err := errors.Join(os.RemoveAll(l.debianDir()), os.MkdirAll(downloadDir, 0o755)); err != nil {
		return err
	}
	if err := aptGet(ctx, l, downloadDir, append([]string{"download"}, packagesToExtract...)...); err != nil {
		return err
	}

	archives, err := filepath.Glob(filepath.Join(downloadDir, "*.deb"))
	if err != nil {
		return err
	}
	for _, archive := range archives {
		cmd := command{args: []string{"dpkg-deb", "--extract", archive, l.debianDir()}}
		if err := cmd.run(ctx); err != nil {
			return err
		}
	}
	return os.RemoveAll(downloadDir)
}

func aptGet(ctx context.Context, l layout, dir string, args ...string) error {
	// Another apt process, such as an automatic update, might hold the dpkg lock.
	baseArgs := []string{"apt-get", "-o", "DPkg::Lock::Timeout=120", "-o", "APT::Sandbox::User=root"}
	return command{
		args:    append(baseArgs, args...),
		dir:     dir,
		env:     []string{"DEBIAN_FRONTEND=noninteractive"},
		logFile: l.logFile("apt"),
	}.run(ctx)
}
