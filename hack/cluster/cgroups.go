/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

const cgroupFolder = "/sys/fs/cgroup"

// cgroupRoots returns the one hierarchy of version 2, or else those of version 1.
func cgroupRoots() (roots []string) {
	if _, err := os.Stat(cgroupFolder + "/cgroup.procs"); err == nil {
		return []string{cgroupFolder}
	}
	files, _ := filepath.Glob(cgroupFolder + "/*/cgroup.procs") // The pattern is valid.
	for _, file := range files {
		roots = append(roots, filepath.Dir(file))
	}
	return roots
}

// makeCgroups makes the cgroup under which the kubelet puts all pods.
func makeCgroups(name string) error {
	for _, root := range cgroupRoots() {
		if root == cgroupFolder {
			// One by one: a controller that the kernel lacks must not hold
			// back the others. The kubelet says which one it misses.
			for _, controller := range []string{"cpu", "cpuset", "io", "memory", "pids", "hugetlb"} {
				_ = os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte("+"+controller), 0o644)
			}
		}
		if err := os.MkdirAll(filepath.Join(root, name), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// removeCgroups removes the cluster's cgroup and all below it. The kernel refuses
// while one has a process.
func removeCgroups(name string) error {
	for _, root := range cgroupRoots() {
		var folders []string
		err := filepath.WalkDir(filepath.Join(root, name), func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				folders = append(folders, path)
			}
			return err
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, folder := range slices.Backward(folders) {
			if err := os.Remove(folder); err != nil {
				return err
			}
		}
	}
	return nil
}
