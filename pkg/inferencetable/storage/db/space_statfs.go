//go:build linux || darwin

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import "syscall"

func measureVolume(dir string) VolumeSpace {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return VolumeSpace{}
	}
	bytes := func(blocks uint64) int64 { return int64(blocks * uint64(stat.Bsize)) }
	return VolumeSpace{Free: bytes(stat.Bavail), Capacity: bytes(stat.Blocks)}
}
