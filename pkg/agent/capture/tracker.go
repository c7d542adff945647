/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// settingsTracker maintains the settings part of the agent's status. It is safe for concurrent use.
type settingsTracker struct {
	mu     sync.Mutex
	status admin.SettingsStatus
	// isTooLarge is true while the settings file cannot be read for its size.
	isTooLarge bool
}

func (t *settingsTracker) snapshot() admin.SettingsStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	status := t.status
	status.Invalid = status.Invalid || t.isTooLarge
	return status
}

func (t *settingsTracker) recordApplied(
	now time.Time, settings agentconfig.State, source admin.SettingsSource, lacksKey bool,
) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.Source = source
	t.status.AppliedAt = now
	t.status.Off = settings.Off
	t.status.Mode = cmp.Or(settings.Mode, agentconfig.ModeAll)
	t.status.Payload = settings.Payload
	t.status.Profile = cmp.Or(settings.Profile, agentconfig.ProfileSidenote)
	t.status.AllowsOptOut = len(settings.OptOutHeaders) > 0
	t.status.Redacts = !settings.Redact.IsZero()
	t.status.LacksPseudonymKey = lacksKey
	t.status.UnknownFields = settings.UnknownFields
	// An attribute without a value is not sent.
	isEmpty := func(name string) bool { return settings.Metadata[name] == "" }
	t.status.Metadata = slices.DeleteFunc(slices.Sorted(maps.Keys(settings.Metadata)), isEmpty)
	t.status.RequestAttributes = settings.SentAttributeNames()
}

func (t *settingsTracker) setInvalid(isInvalid bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.Invalid = isInvalid
}

func (t *settingsTracker) setTooLarge(isTooLarge bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isTooLarge = isTooLarge
}

func (t *settingsTracker) recordPoll(now time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	polls := &t.status.Polls
	status, hasStatus := errors.AsType[statusError](err)
	switch {
	case err == nil:
		polls.RecordSuccess(now)
	case hasStatus:
		polls.RecordFailure(egress.Failure{Time: now, Reason: egress.ReasonStatus, Status: int(status)})
	case errors.Is(err, errRejected):
		polls.RecordFailure(egress.Failure{Time: now, Reason: egress.ReasonUntrusted})
	default:
		polls.RecordFailure(egress.Failure{Time: now, Reason: egress.Classify(err)})
	}
}
