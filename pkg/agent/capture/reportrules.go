/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// maxRuleNamesBytes keeps ReportRules within 1 KiB as JSON.
const maxRuleNamesBytes = 700

// ReportRules are the rules in force. Other teams can receive reports, so what may be a secret is only counted.
type ReportRules struct {
	Payload         agentconfig.Payload      `json:"payload"`
	Mode            agentconfig.Mode         `json:"mode"`
	UsageEvents     bool                     `json:"usageEvents"`
	SamplingPercent float64                  `json:"samplingPercent"`
	SamplingOf      agentconfig.SamplingUnit `json:"samplingOf"`
	Unconfirmed     bool                     `json:"unconfirmed"`
	// Redact has the names of the rules by type, as in the metrics. Truncated counts those that do not fit.
	Redact    map[redaction.RuleType][]string `json:"redact"`
	Truncated int                             `json:"truncated,omitempty"`

	Patterns       int `json:"patterns"`
	Keep           int `json:"keep"`
	OptOutHeaders  int `json:"optOutHeaders"`
	SamplingBy     int `json:"samplingBy"`
	SamplingAlways int `json:"samplingAlways"`
}

func newReportRules(settings agentconfig.State, rules []redaction.Rule) ReportRules {
	r := ReportRules{
		Payload: settings.Payload, Mode: cmp.Or(settings.Mode, agentconfig.ModeAll), UsageEvents: settings.UsageEvents,
		SamplingPercent: cmp.Or(settings.Sampling.Percent, 100),
		SamplingOf:      cmp.Or(settings.Sampling.Of, agentconfig.SampleExchanges),
		Unconfirmed:     settings.IsUnconfirmed,
		Redact:          make(map[redaction.RuleType][]string),
		Patterns:        len(settings.Redact.Merged().Patterns),
		OptOutHeaders:   len(settings.OptOutHeaders),
		SamplingBy:      min(len(settings.Sampling.By), 1),
		SamplingAlways:  len(settings.Sampling.Always),
	}
	if r.Payload != agentconfig.PayloadAll && r.Payload != agentconfig.PayloadUnconfirmed {
		r.Payload = agentconfig.PayloadNone // An unknown value has that effect, and may have any length.
	}
	for _, source := range settings.Restrictions().Redact {
		r.Keep += len(source.Keep)
	}

	// Fields come after the owner's other rules, because a long list of them would leave no room for those.
	slices.SortStableFunc(rules, func(a, b redaction.Rule) int { return cmp.Compare(b.Type, a.Type) })
	size := 0
	for _, rule := range rules {
		name, _ := json.Marshal(rule.Name) // A string always encodes.
		switch {
		case rule.Type == redaction.TypePattern:
		case size+len(name) < maxRuleNamesBytes:
			r.Redact[rule.Type], size = append(r.Redact[rule.Type], rule.Name), size+len(name)+len(",")
		default:
			r.Truncated++
		}
	}
	return r
}

// switchDelivery gives new settings to the sender and the reports. builder is nil if they have no reports. A sink gets a
// report of each set of rules under which it gets events.
func (c *Capture) switchDelivery(settings agentconfig.Settings, builder *event.Builder, rules ReportRules) {
	// The first settings of a new pod change nothing, because its events have waited for them.
	isWaiting := c.recorder.Unbuilt().Cause == event.BacklogSettings
	isRunning := c.reportBuilder != nil && (!isWaiting || c.areRulesReported)
	isNewSink, hasNewRules := settings.Sink.URL != c.sinkURL, !reflect.DeepEqual(rules, c.rules)
	needsReport := hasNewRules
	switch {
	case !isRunning || isWaiting || c.isFinalReportSent():
	case isNewSink && c.sender.IsSinkResolved():
		c.reportToReplacedSink()
		// The new sink's subscribers may get that final report too, and must not take it for the end of the events.
		needsReport = true
	case hasNewRules && !c.areRulesReported && c.sender.Stats().Numbered > 0:
		c.sendPeriodicReport()
	}

	c.sender.Configure(c.deliveryConfig())
	c.setReportBuilder(builder)
	c.sinkURL, c.rules, c.areRulesReported = settings.Sink.URL, rules, c.areRulesReported && !isNewSink && !hasNewRules
	if isRunning && needsReport {
		c.sendPeriodicReport()
	}
}

// reportToReplacedSink sends a final report to a sink that is about to be replaced.
func (c *Capture) reportToReplacedSink() {
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	c.hasSentFinalReport = true
	c.sender.SendToCurrentSink(c.newReportLocked(c.sender.Stats()), c.limiter.Reserve(reportBytes))
}
