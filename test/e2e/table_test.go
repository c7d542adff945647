//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// TestTable has the inference table of config/table keep every exchange once, though its pod is killed.
func TestTable(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addBroker()
	m := n.serve(inferenceService{name: "remembered", annotations: "team: risk", predictor: "logger: {metadataAnnotations: [team]}"})
	if _, err := n.run("", "ko", "apply", "--sbom=none", "-f", "config/table", "--", "--namespace", n.name); err != nil {
		t.Fatal(err)
	}
	n.kubectl("rollout", "status", "deployment/sidenote-table", "--timeout=4m")
	// From the first exchange in the table on, the Trigger loses nothing.
	n.await("an exchange in the table", func() error {
		m.predict()
		if rows, err := n.exchanges(); err != nil || len(rows) == 0 {
			return fmt.Errorf("there is none: %w", err)
		}
		return nil
	})
	var made []string
	for i := range 60 {
		if i == 20 {
			n.kubectl("delete", "pod", "--selector=app=sidenote-table", "--force", "--grace-period=0")
		}
		made = append(made, m.predict())
	}
	n.await("all exchanges in the table", func() error {
		rows, err := n.exchanges()
		for _, id := range made {
			if found := rows[id]; err == nil && (len(found) != 1 || found[0].Request != request || found[0].Metadata["team"] != "risk") {
				err = fmt.Errorf("%s has the rows %+v", id, found)
			}
		}
		return err
	})
	report := n.kubectl("exec", "deployment/sidenote-table", "--", "/ko-app/sidenote", "replay", "--where", "service=remembered", "--to-same-model", "--to", "http://"+m.service+"."+n.name)
	if !strings.Contains(report, " the same, 0 changed") || strings.Contains(report, " 0 the same") {
		t.Errorf("a replay to the same model says %s", report)
	}
}

// exchanges asks the table's page, as kubectl port-forward brings it, and returns its rows by the clients' request
// ids.
func (n *namespace) exchanges() (map[string][]table.Exchange, error) {
	forward := exec.Command("kubectl", "--namespace", n.name, "port-forward", "deployment/sidenote-table", ":9080")
	output, err := forward.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := forward.Start(); err != nil {
		return nil, err
	}
	defer func() {
		_ = forward.Process.Kill()
		_ = forward.Wait()
	}()
	var port int
	if _, err := fmt.Fscanf(output, "Forwarding from 127.0.0.1:%d -> 9080", &port); err != nil {
		return nil, fmt.Errorf("the table's port isn't there: %w", err)
	}
	response, err := http.Get(fmt.Sprintf("http://localhost:%d/exchanges.jsonl?_limit=0", port))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	rows := make(map[string][]table.Exchange)
	for decoder := json.NewDecoder(response.Body); decoder.More(); {
		var x table.Exchange
		if err := decoder.Decode(&x); err != nil {
			return nil, err
		}
		rows[x.RequestID] = append(rows[x.RequestID], x)
	}
	return rows, nil
}
