/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spool

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestEmptyDirIsRecognized(t *testing.T) {
	const mountInfo = `1 0 0:50 / / ro - overlay overlay rw
2 1 8:1 /var/lib/kubelet/pods/1f0c/volumes/kubernetes.io~empty-dir/spool /spool rw - ext4 /dev/sda1 rw
3 2 8:16 / /spool/claim rw - ext4 /dev/sdb rw
4 1 8:32 / /spool2 rw - ext4 /dev/sdc rw
`
	for directory, want := range map[string]bool{
		"/spool": true, "/spool/": true, "/spool/a": true, "/spool/claim/a": false, "/spool2": false, "/other": false,
	} {
		if got := isEmptyDir(mountInfo, directory); got != want {
			t.Errorf("%s: got %t, want %t", directory, got, want)
		}
	}
	if IsPersistent(agentconfig.InjectedSpoolDir) {
		t.Error("an injected sidecar's spool counts as persistent")
	}
}
