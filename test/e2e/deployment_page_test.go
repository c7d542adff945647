//go:build e2e && standard

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

const deploymentPage = "docs/install/deployment.md"

// TestStandardDeploymentPage follows the installation, the steps for production that continue it, and the removal of
// the sidecar.
func TestStandardDeploymentPage(t *testing.T) {
	shell := newCheckoutShell(t)
	ns := shell.follow(deploymentPage + "#log-a-sample-model")

	// The cluster has neither a bucket nor the Prometheus operator. "make stores" and "make alerts" cover those.
	shell.mustRun("export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test")
	page := readSteps(t,
		productionPage+"#in-a-plain-deployment",
		productionPage+"#store-the-rows-in-a-bucket",
		productionPage+"#install-the-alerts",
		networkPoliciesPage+"#keep-clients-from-bypassing-the-sidecar",
		productionPage+"#rehearse-an-outage",
	)
	page = replaceEach(t, page,
		"team-a", ns.name,
		`, bucket: "s3://my-bucket?region=eu-central-1"`, "",
		"kubectl apply -f monitoring.yaml", "test -s monitoring.yaml",
	)

	const rehearsedRequests = 10
	for _, step := range parsePage(page) {
		if strings.Contains(step.commands, "--replicas=1") {
			ns.waitForSpooledEvents(2 * rehearsedRequests)
		}
		if step.output == "" {
			shell.mustRun(step.commands)
		} else {
			ns.waitFor("the output that the page shows", func() error { return shell.run(step) })
		}
	}
	// The comparison with the page ignores numbers.
	ns.waitFor("each request of the rehearsal once", func() error {
		rows, err := shell.execute("sidenote find rehearsal -o json -n " + ns.name)
		if count := strings.Count(rows, "\n"); err == nil && count != rehearsedRequests {
			return fmt.Errorf("got %d rows, want %d", count, rehearsedRequests)
		}
		return err
	})

	predict := func(requestID string) error {
		return ns.predictThroughProxy("services", "client:80", requestID, strings.NewReader(predictRequest))
	}
	ns.kubectl("patch", "service/my-model", "--patch", "spec: {ports: [{port: 80, targetPort: 8000}]}")
	ns.createKeepAliveClient("my-model")
	// The client answers 502 if it cannot reach the model. Any other error says nothing about the NetworkPolicy.
	ns.waitFor("the client to fail at the model's own port", func() error {
		err := predict("bypassing")
		if err == nil {
			t.Fatal("the NetworkPolicy admits a client to the model's own port")
		}
		if status, ok := errors.AsType[*apierrors.StatusError](err); ok && status.Status().Code == http.StatusBadGateway {
			return nil
		}
		return err
	})
	ns.kubectl("patch", "service/my-model", "--patch", "spec: {ports: [{port: 80, targetPort: 9081}]}")
	ns.waitFor("a response through the NetworkPolicy", func() error { return predict("admitted") })

	stopLoad := startSequentialLoad(t, predict)
	for _, step := range parseSection(t, deploymentPage, "Remove the sidecar") {
		shell.mustRun(strings.ReplaceAll(step.commands, "team-a", ns.name))
	}
	ns.waitFor("the last sidecar to exit", func() error {
		names := ns.kubectl("get", "pods", "--output=jsonpath={.items[*].spec.initContainers[*].name}")
		if names != "" {
			return fmt.Errorf("got the containers %s", names)
		}
		return nil
	})
	stopLoad()
}

// waitForSpooledEvents waits until the sidecar of samples/deployment has at least that many events on disk.
func (ns *testNamespace) waitForSpooledEvents(want uint64) {
	ns.t.Helper()
	ns.waitFor("the events to reach the spool", func() error {
		pod := ns.kubectl("get", "pods", "--selector=app=my-model", "--output=jsonpath={.items[0].metadata.name}")
		body, err := ns.getFromPod(pod, 9082, "/status")
		if err != nil {
			return err
		}
		var status admin.Status
		if err := json.Unmarshal(body, &status); err != nil {
			return err
		}
		if status.Events.Spooled < want {
			return fmt.Errorf("got %d spooled events, want %d", status.Events.Spooled, want)
		}
		return nil
	})
}
