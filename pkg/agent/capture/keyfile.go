/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"errors"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// keyFile holds the key for pseudonyms that a file had when it was last read. It is not safe for concurrent use.
type keyFile struct {
	// path is the file to read, or empty. The file is missing until somebody creates the Secret.
	path string
	// key is nil if err says why there is none.
	key *pseudonym.Key
	err error
}

// reload reads the file and reports whether the key has changed.
func (f *keyFile) reload() bool {
	previous := f.key
	f.key, f.err = nil, errors.New("--pseudonym-key-file is not set")
	if f.path != "" {
		f.key, f.err = pseudonym.ReadKey(f.path)
	}
	if previous == nil || f.key == nil {
		return previous != f.key
	}
	return previous.ID() != f.key.ID()
}

// newBuilder returns a builder with the current key.
func (c *Capture) newBuilder(settings agentconfig.Settings) *event.Builder {
	pod := c.env.Pod
	pod.PseudonymKey = c.keyFile.key
	return event.NewBuilder(settings, pod)
}

// checkKey reports in the status and in the log whether settings ask for pseudonyms without a key.
func (c *Capture) checkKey(settings agentconfig.Settings) {
	lacksKey := len(settings.Redact.Pseudonyms) > 0 && c.keyFile.key == nil
	if c.settingsStatus.setLacksKey(lacksKey) && lacksKey {
		c.logger.Error("redact.pseudonyms has no key; dropping those attributes and masking their fields",
			zap.Error(c.keyFile.err))
	}
}
