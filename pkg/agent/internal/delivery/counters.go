/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import "time"

func (s *scheduler) countOmission(reason string) {
	if reason != "" {
		s.stats.OmittedLater[reason]++
	}
}

// dateLosses sets Stats.LastLoss to now if events were lost since the previous call.
func (s *scheduler) dateLosses(now time.Time) {
	var total uint64
	for _, count := range s.stats.Lost {
		total += count
	}
	if total > s.datedLosses {
		s.datedLosses, s.stats.LastLoss = total, now
	}
}
