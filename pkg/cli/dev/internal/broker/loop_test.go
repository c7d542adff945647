/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package broker_test

import (
	"context"
	"slices"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
)

func TestOnlyLoopingTriggersAreReportedOnce(t *testing.T) {
	// replies maps the types that a Trigger receives to the type of its reply, or to "" for none.
	type replies map[string]string
	tests := map[string]struct {
		triggers map[string]replies
		want     []string
	}{
		"own replies": {
			triggers: map[string]replies{"detector": {"original": "outlier", "outlier": "outlier"}},
			want:     []string{"detector: outlier"},
		},
		"bystanders": {
			triggers: map[string]replies{
				"starter":  {"original": "ping"},
				"looper":   {"ping": "ping"},
				"listener": {"original": "", "ping": "", "note": ""},
				"replier":  {"ping": "note"},
			},
			want: []string{"looper: ping"},
		},
		"through another Trigger": {
			triggers: map[string]replies{"a": {"original": "ping", "pong": "ping"}, "b": {"ping": "pong"}},
			want:     []string{"a: ping", "b: pong"},
		},
		"two echoes that multiply": {
			triggers: map[string]replies{"a": {"original": "original"}, "b": {"original": "original"}},
			want:     []string{"a: original", "b: original"},
		},
		"own replies that end": {
			triggers: map[string]replies{"steps": {"original": "first", "first": "second", "second": ""}},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var got []string
			var triggers []broker.Trigger
			for triggerName, replyTypes := range test.triggers {
				triggers = append(triggers, broker.Trigger{
					BrokerPath: brokerPath,
					Filter: func(event *cloudevents.Event) bool {
						_, isReceived := replyTypes[event.Type()]
						return isReceived
					},
					Deliver: func(_ context.Context, event *cloudevents.Event) (reply *cloudevents.Event, _ error) {
						if replyType := replyTypes[event.Type()]; replyType != "" {
							reply = new(event.Clone())
							reply.SetType(replyType)
						}
						return reply, nil
					},
					OnLoop: func(replyType string) { got = append(got, triggerName+": "+replyType) },
				})
			}

			b, _ := runBroker(t, triggers...)
			for range 2 {
				sendEvent(b)
				b.Drain()
			}
			slices.Sort(got)
			if !slices.Equal(got, test.want) {
				t.Errorf("got the loops %q, want %q", got, test.want)
			}
		})
	}
}
