/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"fmt"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// lossWindow is how long after the latest loss events still count as being lost.
const lossWindow = time.Minute

// losses are the lost events of all sidecars of a model that have answered.
type losses struct {
	byReason map[string]uint64
	// losing is a sidecar that is losing events at present, or nil.
	losing *Agent
}

func countLosses(m *Model) losses {
	l := losses{byReason: make(map[string]uint64)}
	for _, agent := range m.senders() {
		if agent.Status == nil {
			continue
		}
		addCounts(l.byReason, agent.Status.Events.Lost)
		if l.losing == nil && isLosing(agent.Status) {
			l.losing = agent
		}
	}
	return l
}

func isLosing(status *admin.Status) bool {
	return status.Shedding || (!status.LastLoss.IsZero() && status.Time.Sub(status.LastLoss) < lossWindow)
}

// String returns a phrase such as "516 lost (shed)", or "" if no event was lost.
func (l losses) String() string {
	count := sum(l.byReason)
	switch {
	case count == 0:
		return ""
	case l.losing == nil:
		return fmt.Sprintf("%d lost earlier (%s)", count, joinReasons(l.byReason))
	default:
		return fmt.Sprintf("%d lost (%s)", count, joinReasons(l.byReason))
	}
}

// mention adds the losses to the message of a result.
func (l losses) mention(result Result) Result {
	if phrase := l.String(); phrase != "" {
		result.Message += "; " + phrase
	}
	return result
}

// rate makes a result a failure while events are being lost.
func (l losses) rate(result Result) Result {
	if l.losing == nil {
		return result
	}
	result.Status = Failure
	if result.Remedy == "" {
		return result.withRemedy("The sidecar's log says why events are lost:\n%s", l.losing.logCommand())
	}
	return result
}

// checkOnlyLosses stands in for the step delivery if an earlier step has ended the model's check. It returns nil if no
// event was lost or is about to be.
func checkOnlyLosses(s *Snapshot, m *Model) (results []Result) {
	if l := countLosses(m); l.String() != "" {
		results = append(results, l.rate(infof("%s", l)).at(StepDelivery, m))
	}
	for _, deadline := range describeDeadlines(s, m) {
		results = append(results, deadline.at(StepDelivery, m))
	}
	return results
}
