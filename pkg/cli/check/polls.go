/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// isRootMismatch reports whether a poll has failed because the sidecar and the controller have different root keys.
func isRootMismatch(failure egress.Failure) bool {
	return failure.Reason == egress.ReasonUntrusted || failure.Status == http.StatusUnauthorized
}

// isWaitOverdue reports whether a sidecar has waited too long for its first settings to blame a controller's restart.
func isWaitOverdue(settings admin.SettingsStatus) bool {
	return seconds(settings.WaitingSeconds) >= time.Minute
}

// lacksBodies reports whether a sidecar has given up waiting for its first settings, and omits bodies for that reason.
func lacksBodies(settings admin.SettingsStatus) bool {
	return settings.Payload == agentconfig.PayloadUnconfirmed && !settings.Waiting && !settings.Off
}
