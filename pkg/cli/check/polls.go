/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"net/http"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// checkKeys warns of each Revision that can run pods, and whose sidecars poll without a key. The controller must then
// answer every pod that asks for the service's settings.
func (m *managedModel) checkKeys(s *Snapshot) (results []Result) {
	if m.service == nil {
		return nil
	}
	for i := range s.Revisions.Items {
		revision := &s.Revisions.Items[i]
		index := slices.IndexFunc(m.routes, func(r route) bool { return r.RevisionName == revision.Name })
		if index < 0 && revision.Labels[serviceLabelKey] != m.service.Name {
			continue
		}
		_, args := findAgent(revision)
		if config, _ := agentconfig.Parse(args); !m.lacksKey(config) {
			continue
		}

		r := route{Route: selection.Route{RevisionName: revision.Name}}
		if index >= 0 {
			r = m.routes[index]
		}
		results = append(results, warningf("any pod can read the settings of %s, because the sidecar of %s has no key",
			m.service.Name, revision.Name).withRemedy("%s", m.newRevisionRemedy(r, "gets one")))
	}
	return results
}

// lacksKey reports whether a sidecar with this configuration polls for the model's settings without a key.
func (m *managedModel) lacksKey(config agentconfig.Config) bool {
	return config.PollsWithoutKey(m.service.Namespace + "/" + m.service.Name)
}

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
