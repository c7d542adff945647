/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// The delays follow Knative Eventing's DeliverySpec.
func TestBackoff(t *testing.T) {
	tests := map[agentconfig.BackoffPolicy][]time.Duration{
		agentconfig.BackoffLinear:      {time.Second, 2 * time.Second, 3 * time.Second, 4 * time.Second},
		agentconfig.BackoffExponential: {time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second},
	}
	for backoffPolicy, wantDelays := range tests {
		policy := newRetryPolicy(agentconfig.Delivery{BackoffPolicy: backoffPolicy, BackoffDelay: new(time.Second)})

		for i, want := range wantDelays {
			if got := policy.backoff(i + 1); got != want {
				t.Errorf("%s backoff after %d failures: got %s, want %s", backoffPolicy, i+1, got, want)
			}
		}
		if got := policy.backoff(1000); got != maxBackoff {
			t.Errorf("%s backoff after 1000 failures: got %s, want %s", backoffPolicy, got, maxBackoff)
		}
	}
}
