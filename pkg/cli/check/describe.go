/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// describeEvents returns a suffix with the format of the events and the requests that get none, such as
// "; Sidenote's format; samples 10%".
func describeEvents(settings agentconfig.Settings) string {
	description := "; Sidenote's format"
	if settings.Profile == agentconfig.ProfileKServe {
		description = "; KServe's format"
	}
	if percent := settings.Sampling.Percent; percent > 0 && percent < 100 {
		description += fmt.Sprintf("; samples %g%%", percent)
		if settings.Sampling.Of == agentconfig.SampleBodies {
			description += " of the bodies"
		}
		if settings.Sampling.By != "" {
			description += " by " + settings.Sampling.By
		}
		if count := len(settings.Sampling.Always); count > 0 {
			description += ", and the matches of " + strutil.Count(count, "condition")
		}
	}
	if settings.UsageEvents {
		description += "; usage events"
	}
	if len(settings.Paths) > 0 {
		description += "; paths " + strings.Join(settings.Paths, " ")
	}
	if headers := settings.OptOutHeaders; len(headers) > 0 {
		description += "; the header " + strings.Join(headers, " or ") + " omits bodies"
	}
	if rules := strings.Join(settings.Redact.Merged().Names(), ", "); rules != "" && settings.Payload != agentconfig.PayloadNone {
		description += "; redacts " + rules
	}
	if names := settings.Redact.Pseudonyms(); len(names) > 0 {
		description += "; pseudonyms for " + strings.Join(names, ", ")
	}
	return description
}

// describeExpected is describeSettings for the settings that the agent should follow.
func (m *Model) describeExpected() string {
	attributes := slices.Concat(slices.Sorted(maps.Keys(m.Settings.Metadata)), m.Settings.SentAttributeNames())
	return describeSettings(m.Settings.Mode, m.Settings.Payload, attributes)
}

// describeSettings returns a phrase such as "requests and responses, with the attributes owner, team".
func describeSettings(mode agentconfig.Mode, payload agentconfig.Payload, attributes []string) string {
	description := "requests and responses"
	if mode == agentconfig.ModeRequest || mode == agentconfig.ModeResponse {
		description = "only " + string(mode) + "s"
	}
	if cmp.Or(payload, agentconfig.PayloadAll) != agentconfig.PayloadAll {
		description += " without bodies"
	}
	switch len(attributes) {
	case 0:
		return description
	case 1:
		return description + ", with the attribute " + attributes[0]
	default:
		return description + ", with the attributes " + strings.Join(attributes, ", ")
	}
}
