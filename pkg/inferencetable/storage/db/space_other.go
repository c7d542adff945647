//go:build !linux && !darwin

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

func measureVolume(string) VolumeSpace {
	return VolumeSpace{}
}
