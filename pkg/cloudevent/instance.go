/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudevent

import (
	"crypto/sha256"
	"encoding/hex"
)

// InstanceDigest returns 32 hexadecimal digits that identify a value of the attribute [AgentInstance]. Whoever knows the
// value can forge that sidecar's events, so a sidecar's status shows only the digest.
func InstanceDigest(instance string) string {
	checksum := sha256.Sum256([]byte(instance))
	return hex.EncodeToString(checksum[:16])
}
