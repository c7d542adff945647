/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package chart

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
)

func TestTablePrices(t *testing.T) {
	objects := renderTable(t, "prices: {models: [{model: llama, from: 2026-12-01, request: 0.0000001}]}")
	file := fmt.Sprint(nestedField(objects["ConfigMap /sidenote-table-prices"], "data", "prices.yaml"))
	prices, err := usage.ParsePrices([]byte(file))
	if err != nil || len(prices.Models) != 1 || prices.Models[0].Request.Decimal.String() != "0.0000001" {
		t.Errorf("got %+v and error %v for:\n%s", prices, err, file)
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
