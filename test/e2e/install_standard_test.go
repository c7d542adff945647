//go:build e2e && kserve && standard

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"strings"
	"testing"
)

func TestStandardKServePage(t *testing.T) {
	cluster := &testNamespace{t: t}
	if versions := cluster.kubectl("api-versions"); strings.Contains(versions, "knative.dev") {
		t.Fatal("the cluster has Knative, so it cannot show that the page needs none")
	}
	runKServePage(t, kservePage+"#without-knative", withoutCheckSteps(t, kservePage, "broker", "trigger")...)
}
