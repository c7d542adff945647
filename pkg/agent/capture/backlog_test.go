/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
)

func TestBacklogCause(t *testing.T) {
	tests := map[string]struct {
		unbuilt       exchange.Unbuilt
		senderSeconds float64
		isShedding    bool
		want          string
	}{
		"short queues":    {unbuilt: exchange.Unbuilt{Cause: "redaction", OldestAge: 59 * time.Second}, senderSeconds: 59},
		"slow redaction":  {unbuilt: exchange.Unbuilt{Cause: "redaction", OldestAge: time.Minute}, want: "redaction"},
		"slow sink":       {unbuilt: exchange.Unbuilt{Cause: "redaction", Events: 9}, senderSeconds: 60, want: "sink"},
		"idle new pod":    {unbuilt: exchange.Unbuilt{Cause: "settings", PausedFor: time.Minute}, want: "settings"},
		"recovered spool": {unbuilt: exchange.Unbuilt{Cause: "settings"}, senderSeconds: 600, want: "settings"},
		"shedding":        {senderSeconds: 600, isShedding: true, want: "cpu"},
	}
	for name, test := range tests {
		stats := delivery.Stats{OldestPendingSeconds: test.senderSeconds}
		if got := backlogCause(test.unbuilt, stats, test.isShedding, event.BacklogCPU); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestEveryBacklogCauseIsExplained(t *testing.T) {
	for _, cause := range event.BacklogCauses {
		if backlogExplanations[cause] == "" {
			t.Errorf("got no explanation for %s", cause)
		}
	}
}
