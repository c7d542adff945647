/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

const cgroupMountPoint = "/sys/fs/cgroup"

// cgroupRoots returns the root of the unified hierarchy on cgroup v2, or the roots of all
// hierarchies on cgroup v1.
func cgroupRoots() []string {
	if _, err := os.Stat(cgroupMountPoint + "/cgroup.procs"); err == nil {
		return []string{cgroupMountPoint}
	}

	// Glob fails only on a malformed pattern.
	procsFiles, _ := filepath.Glob(cgroupMountPoint + "/*/cgroup.procs")
	var roots []string
	for _, file := range procsFiles {
		roots = append(roots, filepath.Dir(file))
	}
	return roots
}

// createCgroups creates the parent cgroup of all pods in every hierarchy.
func createCgroups(name string) error {
	for _, root := range cgroupRoots() {
		if root == cgroupMountPoint {
			enableCgroupV2Controllers()
		}
		if err := os.MkdirAll(filepath.Join(root, name), 0o755); err != nil {
			return fmt.Errorf("create cgroup: %w", err)
		}
	}
	return nil
}

// enableCgroupV2Controllers enables the controllers one at a time and ignores errors, so that a
// controller that the kernel lacks does not block the others. The kubelet reports any required
// controller that is missing.
func enableCgroupV2Controllers() {
	subtreeControl := filepath.Join(cgroupMountPoint, "cgroup.subtree_control")
	for _, controller := range []string{"cpu", "cpuset", "io", "memory", "pids", "hugetlb"} {
		_ = os.WriteFile(subtreeControl, []byte("+"+controller), 0o644)
	}
}

// removeCgroups removes the cluster's cgroup and its descendants, children first. It fails while
// any of them still contains a process.
func removeCgroups(name string) error {
	for _, root := range cgroupRoots() {
		var dirs []string
		err := filepath.WalkDir(filepath.Join(root, name), func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return err
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("list cgroups: %w", err)
		}

		for _, dir := range slices.Backward(dirs) {
			if err := os.Remove(dir); err != nil {
				return fmt.Errorf("remove cgroup: %w", err)
			}
		}
	}
	return nil
}
