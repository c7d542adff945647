//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

const (
	productionPage      = "docs/install/production.md"
	networkPoliciesPage = "docs/guides/network-policies.md"
)

var policyBlock = regexp.MustCompile("(?s)```yaml\n(apiVersion: networking.k8s.io.*?)```")

// denyByDefault denies all traffic of the namespace, and then applies the policies of networkPoliciesPage.
func (ns *testNamespace) denyByDefault() {
	ns.t.Helper()
	match := policyBlock.FindStringSubmatch(readPage(ns.t, networkPoliciesPage))
	if match == nil {
		ns.t.Fatalf("%s has no NetworkPolicy", networkPoliciesPage)
	}
	ns.apply(`
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
---
` + strings.ReplaceAll(match[1], "team-a", ns.name))
}

// deployOnePod deploys a Knative Service that neither scales out nor in.
func (ns *testNamespace) deployOnePod() *testModel {
	ns.t.Helper()
	model := ns.applyKnativeService(knativeServiceOptions{
		name:                "my-model",
		annotations:         "team: risk",
		templateAnnotations: minScaleOne + ", autoscaling.knative.dev/max-scale: '1'",
	})
	model.waitUntilServing()
	return model
}

// TestProductionPage follows the page's direct path in a default-deny namespace, and stops the table for two minutes.
// The requests of that time are twice the size of the sidecar's buffer.
func TestProductionPage(t *testing.T) {
	const (
		requests = 1200
		interval = 100 * time.Millisecond
	)
	ns := reserveNamespace(t)
	ns.kubectl("create", "namespace", ns.name)
	ns.denyByDefault()
	model := ns.deployOnePod()

	shell := newCheckoutShell(t)
	steps := parsePage(strings.ReplaceAll(readSteps(t, productionPage+"#in-knative-services"), "team-a", ns.name))
	check := steps[len(steps)-1]
	for _, step := range steps[:len(steps)-1] {
		if err := shell.run(step); err != nil {
			t.Fatal(err)
		}
	}
	model.predictUntilStored()
	ns.waitFor("the report that the page shows", func() error { return shell.run(check) })

	ns.kubectl("scale", tableDeployment, "--replicas=0")
	ns.kubectl("wait", "pods", "--selector=app=sidenote-table", "--for=delete", "--timeout=4m")
	var padding strings.Builder
	for padding.Len() < 50_000 {
		padding.WriteString(rand.Text())
	}
	body := fmt.Sprintf(`{"padding":%q,%s`, &padding, predictRequest[1:])
	var clients sync.WaitGroup
	ticks := time.Tick(interval)
	for i := range requests {
		<-ticks
		clients.Go(func() {
			if err := model.sendBody(strconv.Itoa(i), body); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
	ns.kubectl("scale", tableDeployment, "--replicas=1")

	ns.waitFor("all requests in the table", func() error {
		rowsByRequestID, err := ns.fetchTableRows()
		if err != nil {
			return err
		}
		stored := 0
		for i := range requests {
			rows := rowsByRequestID[strconv.Itoa(i)]
			if len(rows) == 1 && rows[0].Request == body && strings.TrimSpace(rows[0].Response) == predictResponse {
				stored++
			}
		}
		if stored != requests {
			return fmt.Errorf("got %d requests once and with both bodies, want %d", stored, requests)
		}
		return nil
	})
	ns.waitForReport((*checkReport).expectNoProblem)
}

// deployBehindBroker deploys a model, a Broker and a table in a default-deny namespace, and waits until events arrive.
func deployBehindBroker(t *testing.T) *testModel {
	t.Helper()
	ns := newTestNamespace(t)
	ns.denyByDefault()
	ns.createAsyncBroker()
	ns.applyTable()
	ns.applyLoggerBinding("")
	ns.waitForReady(payloadsBinding)
	model := ns.deployOnePod()
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
	model.predictUntilStored()
	model.predictUntilReport(expectNoFailure)
	return model
}

// expectNoFailure allows warnings, such as the one about the Broker's failed attempts of the last minute.
func expectNoFailure(report *checkReport) error {
	if report.exitCode == 1 {
		return fmt.Errorf("got exit code %d, want no failure", report.exitCode)
	}
	return report.expectResult("table", "ok")
}

// predictUntilReport sends a prediction after each report of "sidenote check" that verify rejects.
func (m *testModel) predictUntilReport(verify func(*checkReport) error) {
	m.t.Helper()
	m.t.Log(m.ns.waitForReport(func(report *checkReport) error {
		err := verify(report)
		if err != nil {
			m.tryPrediction()
		}
		return err
	}))
}

// TestCheckBlockedBroker lets the table's NetworkPolicy admit another namespace than the Broker delivers from.
func TestCheckBlockedBroker(t *testing.T) {
	t.Parallel()
	model := deployBehindBroker(t)
	ns := model.ns

	ns.kubectl("patch", "networkpolicy/sidenote-table", "--type=json", "--patch",
		`[{"op": "replace", "path": "/spec/ingress/0/from/0", "value": {"podSelector": {}}}]`)
	// A policy does not close the Broker's open connections.
	ns.kubectl("delete", "pod", "--selector=app=sidenote-table")
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
	want := cause{step: "table", message: []string{"have not arrived"}, remedy: []string{"networkpolicies"}}
	model.predictUntilReport(want.verify)

	ns.applyManifest("table-server.yaml")
	model.predictUntilReport(expectNoFailure)
}

// TestCheckBlockedController forbids bodies while the sidecar cannot learn of it.
func TestCheckBlockedController(t *testing.T) {
	t.Parallel()
	model := deployBehindBroker(t)
	ns := model.ns

	ns.kubectl("patch", "networkpolicy/sidenote-models", "--type=json", "--patch", `[
		{"op": "test", "path": "/spec/egress/2/ports/0/port", "value": 8081},
		{"op": "remove", "path": "/spec/egress/2"}
	]`)
	model.waitForAgent("a failed poll", func(s admin.Status) bool { return s.Settings.Polls.IsFailing() })
	ns.kubectl("patch", payloadsBinding, "--type=merge", "--patch", "spec: {logger: {payload: None}}")
	want := cause{step: "settings", message: []string{"cannot get its settings", "bodies"}, remedy: []string{"8081"}}
	model.predictUntilReport(want.verify)

	ns.denyByDefault()
	model.predictUntilReport(func(r *checkReport) error { return r.expectResult("settings", "ok", "without bodies") })
}
