/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const configSource = "ConfigMap " + config.LoggerConfigName

// configRestrictions returns the restrictions that the ConfigMap config-logger is known to have.
func (s *Snapshot) configRestrictions() selection.Restrictions {
	return selection.NewRestrictions(configSource, s.config.Logger.Restrictions())
}

// addedRestrictions returns the restrictions that bindings add to the model's logger, including those that only the
// controller has reported.
func (m *Model) addedRestrictions() selection.Restrictions {
	added := m.restrictions.NotFrom(m.Logger).NotFrom(configSource)
	known := added.Strings()
	for _, reported := range m.reportedRestrictions {
		if !slices.Contains(known, reported) {
			added = append(added, selection.ParseRestriction(reported))
		}
	}
	return added
}

// findIgnoredBan names a setting that a sidecar violates by sending bodies, such as "payload: None in LoggerBinding
// payloads". It returns an empty string if there is none.
func (m *Model) findIgnoredBan(settings admin.SettingsStatus) string {
	if m.controller == "" || settings.Off || cmp.Or(settings.Payload, agentconfig.PayloadAll) != agentconfig.PayloadAll {
		return ""
	}
	if ban := findFunc(m.restrictions, func(r *selection.Restriction) bool { return r.Value.OmitsBodies }); ban != nil {
		return ban.String()
	}
	if mode := cmp.Or(m.mode, agentconfig.ModeAll); mode != agentconfig.ModeAll && mode != settings.Mode {
		return fmt.Sprintf("mode: %s in %s", mode, m.Logger)
	}
	isApplied := map[agentconfig.RestrictionField]bool{
		agentconfig.FieldOptOutHeader: settings.AllowsOptOut, agentconfig.FieldRedact: settings.Redacts,
	}
	for _, restriction := range m.restrictions {
		if !isApplied[restriction.Field] {
			return restriction.String()
		}
	}
	return ""
}

// checkScheme advises a URL with which KServe's own agent sends nothing, if the logger's URL restricts bodies.
func (m *kserveModel) checkScheme() []Result {
	if !loggerspec.IsExposedByKServeAgent(m.logURL) {
		return nil
	}
	return []Result{
		warningf("an upgrade of KServe can restore its own agent, which would ignore the restrictions after #sidenote").
			withRemedy("With the next deployment, begin %s with sidenote+, as in sidenote+http://. KServe's agent "+
				"then sends nothing.", m.urlSource()),
	}
}
