/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spool

import (
	"os"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// IsPersistent reports whether a spool's directory may outlive the pod. It is false only for a known emptyDir volume,
// because events that are left in any other directory may still be delivered.
func IsPersistent(directory string) bool {
	mountInfo, _ := os.ReadFile("/proc/self/mountinfo") // Only Linux has it.
	return directory != agentconfig.InjectedSpoolDir && !isEmptyDir(string(mountInfo), directory)
}

// isEmptyDir reports whether the innermost mount of directory comes from where the kubelet keeps emptyDir volumes.
// proc_pid_mountinfo(5) has the format.
func isEmptyDir(mountInfo, directory string) bool {
	var root, innermost string
	for line := range strings.Lines(mountInfo) {
		fields := strings.Fields(line)
		if len(fields) > 4 && len(fields[4]) >= len(innermost) && strings.HasPrefix(directory+"/", fields[4]+"/") {
			root, innermost = fields[3], fields[4]
		}
	}
	return strings.Contains(root, "/volumes/kubernetes.io~empty-dir/")
}
