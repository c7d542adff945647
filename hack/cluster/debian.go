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

// unpackedPackages are unpacked below the cluster's folder, not installed: an
// installed containerd or registry would start as a service of the machine,
// and Debian's containerd and Docker's can't both be installed.
var unpackedPackages = []string{
	"containerd", "runc", "containernetworking-plugins", "docker-registry", "catatonit",
}

// installedPackages have the tools ip and iptables. Neither brings a service.
var installedPackages = []string{"iproute2", "iptables"}

func isInstalled(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// ensureDebianPrograms installs and unpacks the packages, unless that was done.
func ensureDebianPrograms(ctx context.Context, l layout) error {
	stamp := strings.Join(unpackedPackages, " ")
	hasTools := isInstalled("ip") && isInstalled("iptables")
	if hasTools && stampHolds(l, "debian", stamp) {
		return nil
	}
	if !isInstalled("apt-get") {
		return cannotWork("this isn't Debian or a kin of it (no apt-get), from which " + stamp + " would be taken")
	}
	return stage("fetching Debian packages", "about 20s", func() error {
		if err := aptGet(ctx, l, l.Root, "update"); err != nil {
			return err
		}
		if !hasTools {
			if err := aptGet(ctx, l, l.Root, append([]string{"install", "--yes", "--no-install-recommends"}, installedPackages...)...); err != nil {
				return err
			}
		}
		if err := unpackDebian(ctx, l); err != nil {
			return err
		}
		return writeStamp(l, "debian", stamp)
	})
}

func unpackDebian(ctx context.Context, l layout) error {
	archives := l.debian("archives")
	if err := errors.Join(os.RemoveAll(l.debian()), os.MkdirAll(archives, 0o755)); err != nil {
		return err
	}
	if err := aptGet(ctx, l, archives, append([]string{"download"}, unpackedPackages...)...); err != nil {
		return err
	}
	found, err := filepath.Glob(filepath.Join(archives, "*.deb"))
	if err != nil {
		return err
	}
	for _, archive := range found {
		if _, err := (command{arguments: []string{"dpkg-deb", "--extract", archive, l.debian()}}).run(ctx); err != nil {
			return err
		}
	}
	return os.RemoveAll(archives)
}

func aptGet(ctx context.Context, l layout, dir string, arguments ...string) error {
	_, err := command{
		dir:         dir,
		environment: []string{"DEBIAN_FRONTEND=noninteractive"},
		log:         l.log("apt"),
		// Another apt may hold the lock, such as the machine's own updates.
		arguments: append([]string{"apt-get", "-o", "DPkg::Lock::Timeout=120", "-o", "APT::Sandbox::User=root"}, arguments...),
	}.run(ctx)
	return err
}
