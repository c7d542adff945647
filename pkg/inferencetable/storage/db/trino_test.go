/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestGuideStatesTheThresholdForTrino(t *testing.T) {
	const bytesPerChat = 539 // From docs/reference/benchmarks.md.
	guide, err := os.ReadFile("../../../../docs/table/scale-out.md")
	check(t, err)
	specification, err := os.ReadFile("../../server/api/openapi.yaml")
	check(t, err)
	if want := fmt.Sprintf(" %d GiB", DefaultTrinoMinBytes>>30); !strings.Contains(string(specification), want) {
		t.Errorf("openapi.yaml does not say %q", want)
	}
	millions := (DefaultTrinoMinBytes/bytesPerChat + 500_000) / 1_000_000
	for _, want := range []string{
		fmt.Sprintf("at least %d GiB", DefaultTrinoMinBytes>>30),
		fmt.Sprintf("does not pay off below about %d million requests", millions),
	} {
		if !strings.Contains(string(guide), want) {
			t.Errorf("the guide does not say %q", want)
		}
	}
}
