/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"errors"

	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// reloadKey reads the key for pseudonyms, and reports whether it has changed. The file is missing until somebody creates
// the Secret.
func (c *Capture) reloadKey() bool {
	pod := &c.env.Pod
	previous := pod.PseudonymKey
	pod.PseudonymKey, c.keyErr = nil, errors.New("--pseudonym-key-file is not set")
	if c.config.PseudonymKeyFile != "" {
		pod.PseudonymKey, c.keyErr = pseudonym.ReadKey(c.config.PseudonymKeyFile)
	}
	if previous == nil || pod.PseudonymKey == nil {
		return previous != pod.PseudonymKey
	}
	return previous.ID() != pod.PseudonymKey.ID()
}
