//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/api"
)

const tableDeployment = "deployment/sidenote-table"

// TestInferenceTable verifies that the table server in config/table stores every exchange exactly once, even if its pod
// is killed, and that the stored requests can be replayed.
func TestInferenceTable(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: risk",
		predictor:   "logger: {metadataAnnotations: [team]}",
	})

	_, err := runCommand("", "ko", "apply", "--sbom=none", "-f", "config/table", "--", "--namespace", ns.name)
	if err != nil {
		t.Fatal(err)
	}
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")

	// A new Trigger drops events at first. After the first exchange has arrived, no later exchange may be lost.
	ns.waitFor("the first exchange in the table", func() error {
		model.predict()
		rows, err := ns.fetchTableRows()
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			return errors.New("the table is empty")
		}
		return nil
	})

	const (
		predictions = 60
		killAfter   = 20
	)
	var requestIDs []string
	for i := range predictions {
		if i == killAfter {
			ns.kubectl("delete", "pod", "--selector=app=sidenote-table", "--force", "--grace-period=0")
		}
		requestIDs = append(requestIDs, model.predict())
	}

	ns.waitFor("all exchanges in the table", func() error {
		rowsByRequestID, err := ns.fetchTableRows()
		if err != nil {
			return err
		}
		for _, requestID := range requestIDs {
			rows := rowsByRequestID[requestID]
			if len(rows) != 1 || rows[0].Request != predictRequest || rows[0].Metadata["team"] != "risk" {
				return fmt.Errorf("request %s: got rows %+v, want one with its body and team=risk", requestID, rows)
			}
		}
		return nil
	})

	report := ns.kubectl("exec", tableDeployment, "--", "/ko-app/sidenote-table", "replay",
		"--where", "service="+model.name, "--to-same-model", "--to", "http://"+model.serviceName+"."+ns.name)
	noneChanged := strings.Contains(report, " unchanged, 0 changed")
	noneUnchanged := strings.Contains(report, " 0 unchanged")
	if !noneChanged || noneUnchanged {
		t.Errorf("replay to the same model: got report %q, want only unchanged responses", report)
	}
}

// fetchTableRows exports the inference table from its API through kubectl port-forward. It returns the rows grouped
// by client request ID.
func (ns *testNamespace) fetchTableRows() (map[string][]table.Exchange, error) {
	portForward := exec.Command("kubectl", "--namespace", ns.name, "port-forward", tableDeployment, ":9080")
	stdout, err := portForward.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := portForward.Start(); err != nil {
		return nil, fmt.Errorf("start kubectl port-forward: %w", err)
	}
	defer func() {
		_ = portForward.Process.Kill()
		_ = portForward.Wait()
	}()

	var localPort int
	if _, err := fmt.Fscanf(stdout, "Forwarding from 127.0.0.1:%d -> 9080", &localPort); err != nil {
		return nil, fmt.Errorf("read local port from kubectl port-forward: %w", err)
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client := api.NewClient(&url.URL{Scheme: "http", Host: fmt.Sprintf("localhost:%d", localPort)})

	rows := make(map[string][]table.Exchange)
	for row, err := range client.Select(ctx, table.Query{}) {
		if err != nil {
			return nil, fmt.Errorf("select rows: %w", err)
		}
		rows[row.RequestID] = append(rows[row.RequestID], *row)
	}
	return rows, nil
}
