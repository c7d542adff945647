//go:build !unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spool

import "os"

// claimDirectory does nothing. On these platforms, the agent runs only in "sidenote dev", which has no spool.
func claimDirectory(string, *os.File) error { return nil }
