/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package completeness

import (
	"strings"
	"testing"
)

func TestUndeliverableBodyHasItsOwnRemedy(t *testing.T) {
	if got := BodyLoss("undeliverable").Explain(); !strings.Contains(got, "dead letter sink") {
		t.Errorf("got the explanation %q, want the remedy for a sink that fails", got)
	}
}
