/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// condaPackages pins conda-forge's builds for linux/amd64. Their programs need no library but glibc.
var condaPackages = []string{
	"crane[version=0.21.6,sha256=9ea6c7b64f5599813539a0c28f8a1359efe8fc05ac32fdc30793e0d5927d6ae9]",
	"ko[version=0.18.1,sha256=c0f047c4a1079013c4bd6be2c418b621d1bebc8fc0eb44ee0ca305b359a3e2f5]",
	"kubernetes-client[version=1.34.3,sha256=1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e]",
	"kubernetes-node[version=1.34.3,sha256=d1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16]",
	"kubernetes-server[version=1.34.3,sha256=631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907]",
}

var condaBinaries = []string{
	"crane", "ko", "kube-apiserver", "kube-controller-manager", "kube-proxy", "kube-scheduler", "kubectl", "kubelet",
}

// ensureCondaPackages puts condaBinaries beside the binaries that are built, unless an earlier run did.
func ensureCondaPackages(ctx context.Context, l layout) error {
	stamp := strings.Join(condaPackages, " ")
	if stampMatches(l, "conda", stamp) && l.hasBinaries(condaBinaries...) {
		return nil
	}

	return runStep("fetching Kubernetes, ko and crane", "under 1 min", func() error {
		if err := fetchCondaBinaries(ctx, l); err != nil {
			return err
		}
		return writeStamp(l, "conda", stamp)
	})
}

func fetchCondaBinaries(ctx context.Context, l layout) error {
	prefix := l.path("conda")
	if err := errors.Join(os.RemoveAll(prefix), os.MkdirAll(l.binDir(), 0o755)); err != nil {
		return err
	}

	// By default, the binaries would be links to micromamba's cache, which its owner may clean.
	args := []string{
		"micromamba", "create", "--yes", "--no-deps", "--always-copy", "--prefix", prefix,
		"--override-channels", "--channel", "conda-forge",
	}
	create := command{args: append(args, condaPackages...), logFile: l.logFile("conda")}
	if err := create.run(ctx); err != nil {
		return err
	}

	for _, name := range condaBinaries {
		if err := os.Rename(l.path("conda", "bin", name), l.binary(name)); err != nil {
			return fmt.Errorf("install %s: %w", name, err)
		}
	}
	return os.RemoveAll(prefix)
}
