/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// driftInterval is the time between drift checks. It is shorter than on a cluster, because dev is used interactively.
const driftInterval = time.Minute

// printDrift prints a summary such as:
//
//	14:03:07  drift in my-model
//	  feature   income
//	  reason    missing
//	  metadata  team=risk
//	  triggers  risk-drift
func (p *eventPrinter) printDrift(event *cloudevents.Event) {
	var data monitor.EventData
	_ = json.Unmarshal(event.Data(), &data) // A subscriber's reply can have this type with any data.

	label := "feature"
	if data.Output {
		label = "output"
	}
	reason := strings.ReplaceAll(string(data.Reason), "_", " ")
	if reason != "" && !data.VariationKnown {
		reason += " (too few days of history to know the ordinary variation)"
	}
	service := cmp.Or(extension(event, cloudevent.InferenceServiceName), event.Source())

	var summary strings.Builder
	writeRow(&summary, label, strutil.Preview(data.Feature))
	writeRow(&summary, "reason", reason)
	writeRow(&summary, "metadata", formatMetadata(event))
	if m := p.topology.findModel(extension(event, cloudevent.Namespace), event.Source()); m != nil {
		writeRow(&summary, "triggers", strings.Join(p.topology.matchingTriggers(m, event), ", "))
	}
	p.printSummary(terminal.Red, event.Time().Local().Format(time.TimeOnly)+"  drift in "+service, summary.String())
}
