//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/drifttest"
)

const tableDeployment = "deployment/sidenote-table"

// TestInferenceTable verifies that the table server in config/table stores every exchange exactly once, even if its pod
// is killed, that the CLI reaches it, that the stored requests can be replayed, and that a Trigger routes its drift
// events.
func TestInferenceTable(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: risk",
		predictor:   "logger: {metadataAnnotations: [team]}",
	})

	route := ns.installTableWithRoute()

	// A new Trigger drops events at first. After the first exchange has arrived, no later exchange may be lost.
	model.predictUntilStored()

	// Both have to find the pod that replaces the killed one.
	readTail := ns.startCLI("Waiting for requests", "tail", "-o", "json")
	readUI := ns.startCLI("Press Ctrl-C", "ui")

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

	ns.waitForPredictions(requestIDs)

	model.checkTailFollows(readTail)
	ns.checkUIShows(readUI(), "team=risk")
	ns.checkFindAndErase(requestIDs[0])

	report := ns.kubectl("exec", tableDeployment, "--", "/ko-app/sidenote-table", "replay",
		"--where", "service="+model.name, "--to-same-model", "--to", "http://"+model.serviceName+"."+ns.name)
	noneChanged := strings.Contains(report, " unchanged, 0 changed")
	noneUnchanged := strings.Contains(report, " 0 unchanged")
	if !noneChanged || noneUnchanged {
		t.Errorf("replay to the same model: got report %q, want only unchanged responses", report)
	}

	ns.checkDriftEvents(route)

	// The route works no longer once it is meant for another namespace.
	ns.kubectl("patch", "secret", "sidenote-table-routes", "--patch",
		fmt.Sprintf(`{"stringData": {"routes": "other %s team-b"}}`, route))
	ns.kubectl("rollout", "restart", tableDeployment)
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
	model.predictUntilRefused("the route other may not carry the namespace " + ns.name)
}

// TestPodEndsWhileTableIsDown deletes a model's pod under load, as a node drain does together with the table's pod.
// Every answered request must be stored.
func TestPodEndsWhileTableIsDown(t *testing.T) {
	t.Parallel()
	for name, createBroker := range map[string]func(*testNamespace){
		"the Broker retries": (*testNamespace).createAsyncBroker,
		// This Broker keeps no event whose sender has left.
		"the agent retries": (*testNamespace).createBroker,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newTestNamespace(t)
			createBroker(ns)
			ns.checkPodEndsWhileTableIsDown()
		})
	}
}

// deployStoredModel deploys a table server and a model with one pod, and waits until the table has an exchange.
func (ns *testNamespace) deployStoredModel() *testModel {
	ns.t.Helper()
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: risk",
		predictor:   "minReplicas: 1, maxReplicas: 1, logger: {metadataAnnotations: [team]}",
	})
	ns.installTableWithRoute()
	model.predictUntilStored()
	return model
}

func (ns *testNamespace) checkPodEndsWhileTableIsDown() {
	// This is well beyond the 30 s for which queue-proxy drains, plus the 30 s for which the agent waits for any sink.
	const outageAfterDeletion = 75 * time.Second

	model := ns.deployStoredModel()
	ns.kubectl("scale", tableDeployment, "--replicas=0")
	ns.kubectl("wait", "pods", "--selector=app=sidenote-table", "--for=delete", "--timeout=4m")
	stopLoad := model.startLoad(2, 200*time.Millisecond)
	defer stopLoad()
	model.waitForAgent("200 events", func(status admin.Status) bool { return status.Events.Numbered >= 200 })

	pod := model.podName()
	ns.kubectl("delete", "pod", pod, "--wait=false")
	time.Sleep(outageAfterDeletion)
	requestIDs := stopLoad()
	ns.kubectl("scale", tableDeployment, "--replicas=1")

	ns.kubectl("wait", "pod/"+pod, "--for=delete", "--timeout=4m")
	ns.waitForPredictions(requestIDs)
	ns.t.Logf("all %d answered requests are stored", len(requestIDs))
}

// checkDriftEvents posts a week of traffic to a route of the table server, and expects an alarm through the Broker.
func (ns *testNamespace) checkDriftEvents(route string) {
	ns.t.Helper()
	ns.subscribe("risk-drift", fmt.Sprintf("exact: {type: %s, team: risk}", monitor.EventType))
	brokerURL := ns.kubectl("get", "broker/default", "--output=jsonpath={.status.address.url}")
	sinkURL := strings.Replace(strings.TrimSpace(brokerURL), ns.name, "{namespace}", 1)
	ns.configureTable(fmt.Sprintf("{drift-interval: 2s, sink: %q}", sinkURL))

	// Each model causes one event, which a new Trigger can drop and midnight can prevent. So further models follow.
	const modelInterval = 20 * time.Second
	var postedAt time.Time
	var events []agenttest.Event
	ns.waitFor("a drift event", func() error {
		if events = ns.receivedEvents("risk-drift"); len(events) > 0 {
			return nil
		}
		if time.Since(postedAt) > modelInterval {
			if err := ns.postBrokenTraffic(route); err != nil {
				return err
			}
			postedAt = time.Now()
		}
		return errors.New("none has arrived")
	})

	var data monitor.EventData
	if err := json.Unmarshal(events[0].DataEncoded, &data); err != nil || data.Feature != "income" {
		ns.t.Errorf("got the data %s and the error %v, want the feature income", events[0].DataEncoded, err)
	}
}

// postBrokenTraffic stores the exchanges of a new model, whose feature income is stuck today.
func (ns *testNamespace) postBrokenTraffic(route string) error {
	address, stop, err := ns.forwardTablePort(8080)
	if err != nil {
		return err
	}
	defer stop()
	httpSink, err := sink.NewHTTP("http://" + address + route)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	traffic := drifttest.Traffic{
		Namespace:   ns.name,
		Name:        strings.ToLower(rand.Text()),
		HistoryDays: 7,
		IsBroken:    true,
		Metadata:    func(int, int) map[string]string { return map[string]string{"team": "risk"} },
	}
	for _, event := range traffic.Events(time.Now().UTC().Truncate(24 * time.Hour)) {
		if err := httpSink.Send(ctx, event); err != nil {
			return fmt.Errorf("post an event: %w", err)
		}
	}
	return nil
}

// applyTable installs a table server with its claim and its Trigger. It does not wait for the pod.
func (ns *testNamespace) applyTable() {
	ns.t.Helper()
	for _, file := range []string{"table-volume.yaml", "table-server.yaml", "sample-table-trigger.yaml"} {
		ns.applyManifest(file)
	}
}

// installTable installs a table server with some settings, which are NAME=VALUE, and applies a merge patch to its
// Trigger's subscriber.
func (ns *testNamespace) installTable(subscriberPatch string, settings ...string) {
	ns.t.Helper()
	args := []string{"create", "configmap", "sidenote-table"}
	for _, setting := range settings {
		args = append(args, "--from-literal="+setting)
	}
	ns.kubectl(args...)
	ns.applyTable()
	ns.kubectl("patch", "trigger/sidenote-table", "--type=merge", "--patch", "spec: {subscriber: "+subscriberPatch+"}")
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
}

// installTableWithRoute takes the steps of docs/table/install.md, with the same result as the chart. It adds settings
// to the table server, and returns the path of the route.
func (ns *testNamespace) installTableWithRoute(settings ...string) (route string) {
	ns.t.Helper()
	route = "/" + rand.Text()
	ns.kubectl("create", "secret", "generic", "sidenote-table-routes", "--from-literal=routes=own "+route+" "+ns.name)
	ns.installTable(fmt.Sprintf("{uri: %s}", route), append(settings, "routes=/etc/sidenote/routes/routes")...)
	return route
}

// configureTable merges YAML into the data of the table server's ConfigMap, and waits for a new pod.
func (ns *testNamespace) configureTable(data string) {
	ns.t.Helper()
	ns.kubectl("patch", "configmap/sidenote-table", "--patch", "data: "+data)
	ns.kubectl("rollout", "restart", tableDeployment)
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
}

// patchTable applies a JSON patch to the table server's Deployment, and waits for the new pod.
func (ns *testNamespace) patchTable(patch string) {
	ns.t.Helper()
	ns.kubectl("patch", tableDeployment, "--type=json", "--patch", patch)
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
}

// waitForPredictions waits until the table has exactly one row for each prediction, with both bodies and team=risk.
func (ns *testNamespace) waitForPredictions(requestIDs []string) {
	ns.t.Helper()
	ns.waitFor("all exchanges in the table", func() error {
		rowsByRequestID, err := ns.fetchTableRows()
		if err != nil {
			return err
		}
		for _, requestID := range requestIDs {
			rows := rowsByRequestID[requestID]
			isComplete := len(rows) == 1 && rows[0].Request == predictRequest &&
				strings.TrimSpace(rows[0].Response) == predictResponse
			if !isComplete || rows[0].Metadata["team"] != "risk" {
				return fmt.Errorf("request %s: got rows %+v, want one with its bodies and team=risk", requestID, rows)
			}
		}
		return nil
	})
}

// predictUntilStored sends predictions until the table has an exchange.
func (m *testModel) predictUntilStored() {
	m.ns.t.Helper()
	m.ns.waitFor("the first exchange in the table", func() error {
		m.predict()
		rows, err := m.ns.fetchTableRows()
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			return errors.New("the table is empty")
		}
		return nil
	})
}

// predictUntilRefused sends predictions until the table server logs a refusal.
func (m *testModel) predictUntilRefused(message string) {
	m.ns.t.Helper()
	m.ns.waitFor("a refusal in the table server's log", func() error {
		m.predict()
		log, err := runCommand("", "kubectl", "--namespace", m.ns.name, "logs", tableDeployment)
		if err != nil {
			return err
		}
		if !strings.Contains(log, message) {
			return fmt.Errorf("got log %q, want %q", log, message)
		}
		return nil
	})
}

// forwardTablePort runs kubectl port-forward until stop is called, and returns its local address.
func (ns *testNamespace) forwardTablePort(port int) (address string, stop func(), err error) {
	portForward := exec.Command("kubectl", "--namespace", ns.name, "port-forward", tableDeployment, fmt.Sprint(":", port))
	stdout, err := portForward.StdoutPipe()
	if err != nil {
		return "", nil, err
	}
	if err := portForward.Start(); err != nil {
		return "", nil, fmt.Errorf("start kubectl port-forward: %w", err)
	}
	stop = func() {
		_ = portForward.Process.Kill()
		_ = portForward.Wait()
	}

	var localPort int
	if _, err := fmt.Fscanf(stdout, "Forwarding from 127.0.0.1:%d ->", &localPort); err != nil {
		stop()
		return "", nil, fmt.Errorf("read local port from kubectl port-forward: %w", err)
	}
	return fmt.Sprintf("localhost:%d", localPort), stop, nil
}

// fetchTableRows exports the inference table from its API through kubectl port-forward. It returns the rows grouped
// by client request ID.
func (ns *testNamespace) fetchTableRows() (map[string][]table.Exchange, error) {
	address, stop, err := ns.forwardTablePort(9080)
	if err != nil {
		return nil, err
	}
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client := api.NewClient(&url.URL{Scheme: "http", Host: address})

	rows := make(map[string][]table.Exchange)
	for row, err := range client.Select(ctx, table.Query{}) {
		if err != nil {
			return nil, fmt.Errorf("select rows: %w", err)
		}
		rows[row.RequestID] = append(rows[row.RequestID], *row)
	}
	return rows, nil
}
