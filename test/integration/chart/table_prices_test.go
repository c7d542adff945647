/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package chart

import (
	"fmt"
	"strings"
	"testing"
)

func TestTablePrices(t *testing.T) {
	objects := renderTable(t, "prices: {models: [{model: llama, from: 2026-12-01, request: 0.0000001}]}")
	file := fmt.Sprint(nestedField(objects["ConfigMap /sidenote-table-prices"], "data", "prices.yaml"))
	if want := "models:\n- from: \"2026-12-01\"\n  model: llama\n  request: 1e-07"; file != want {
		t.Errorf("got the file %q, want %q", file, want)
	}

	pod := fmt.Sprint(nestedField(objects["Deployment /sidenote-table"], "spec", "template"))
	for _, part := range []string{
		"--prices=/etc/sidenote/prices/prices.yaml", "mountPath:/etc/sidenote/prices ", ":sidenote-table-prices]",
		"checksum/prices:", "checksum/routes:",
	} {
		if !strings.Contains(pod, part) {
			t.Errorf("the pod lacks %q: %s", part, pod)
		}
	}
}
