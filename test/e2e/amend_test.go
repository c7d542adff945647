//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"uuid"
)

// TestAmendment demands redaction and a cost centre of two teams with their own bindings, and of an InferenceService in
// a namespace that has not opted in. The test is not parallel, because other tests back up all ClusterLoggerBindings.
func TestAmendment(t *testing.T) {
	const (
		salary  = "81234.56"
		bonus   = "7654.32"
		address = "ada@example.com"
	)
	request := strings.Replace(predictRequest, "{",
		`{"salary":`+salary+`,"bonus":`+bonus+`,"note":"from `+address+`",`, 1)

	people, ads, quotes := newTestNamespace(t), newTestNamespace(t), reserveNamespace(t)
	quotes.kubectl("create", "namespace", quotes.name)
	amendment := "clusterloggerbinding/" + people.name
	for _, ns := range []*testNamespace{people, ads, quotes} {
		ns.kubectl("label", "namespace", ns.name, "example.com/company="+people.name, "example.com/cost-center="+ns.name)
		ns.createSubscriber("all")
	}
	// One team has the default sink, and the others name theirs.
	people.createBroker()
	people.subscribe("all", "")
	const ownSink = "sink: {ref: {apiVersion: v1, kind: Service, name: all}}"
	for ns, logger := range map[*testNamespace]string{
		people: "metadataAnnotations: [team], redact: {fields: [bonus]}",
		ads:    "metadataAnnotations: [team, cost-center], " + ownSink,
	} {
		ns.apply(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {matchLabels: {logged: "yes"}}}
  logger: {` + logger + "}")
		ns.waitForReady(payloadsBinding)
	}
	deploy := func(ns *testNamespace, name, labels string) *testModel {
		return ns.applyKnativeService(knativeServiceOptions{
			name: name, labels: labels, annotations: "team: " + name + ", cost-center: claimed", templateAnnotations: minScaleOne,
		})
	}
	payroll, medical := deploy(people, "payroll", `logged: "yes"`), deploy(people, "medical", "")
	logged := []*testModel{payroll, deploy(ads, "clicks", `logged: "yes"`), quotes.deployInferenceService(inferenceServiceOptions{
		name: "quote", annotations: "team: quote", predictor: "minReplicas: 1, logger: {metadataAnnotations: [team], " + ownSink + "}",
	})}
	for _, model := range logged {
		model.waitUntilServing()
		model.predictUntilReceived("all")
	}
	medical.waitUntilServing()

	t.Cleanup(func() { people.kubectl("delete", amendment, "--ignore-not-found") })
	people.runKubectl(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: %[1]s}
spec:
  effect: Amend
  namespaceSelector: {matchLabels: {example.com/company: %[1]s}}
  logger:
    redact: {fields: [salary], values: [email]}
    metadata: [{attribute: costcenter, namespaceLabel: example.com/cost-center}]
`, people.name), "apply", "--warnings-as-errors", "-f", "-")
	people.waitFor("the amendment's status", func() error {
		return expectText(people.kubectl("get", amendment, "--output=jsonpath={.status.conditions}"), "amends 3 of 4")
	})
	people.waitForReady(amendment)

	if err := medical.sendBody(uuid.New().String(), request); err != nil {
		t.Fatal(err)
	}
	for _, model := range logged {
		ns := model.ns
		// The rules arrive together with the attribute.
		ns.waitFor("the cost centre of "+model.name, func() error {
			return expectText(model.predictUntilReceived("all")["request"].Attribute("costcenter"), ns.name)
		})
		requestID := uuid.New().String()
		if err := model.sendBody(requestID, request); err != nil {
			t.Fatal(err)
		}
		exchange := ns.waitForExchanges("all", []string{requestID})[requestID]
		for _, event := range exchange {
			assertAttributes(t, event, map[string]string{"team": model.name, "costcenter": ns.name})
		}
		body := string(exchange["request"].Data())
		if !containsAll(body, []string{"instances", "<EMAIL_ADDRESS>"}) || strings.Contains(body, bonus) == (model == payroll) {
			t.Errorf("%s: got the body %s, want the amendment's rules and only its own team's", model.name, body)
		}
		for _, event := range ns.receivedEvents("all") {
			if text := event.String(); strings.Contains(text, salary) || strings.Contains(text, address) {
				t.Errorf("a subscriber has seen a redacted value: %s", text)
			}
			if event.Source() != model.serviceName {
				t.Errorf("the sink of %s got an event of %s", model.name, event.Source())
			}
		}
		model.assertRevisionCount(1)
	}
	medical.assertRevisionCount(1)

	cli, err := buildCLI()
	if err != nil {
		t.Fatal(err)
	}
	list, _ := runCommand("", cli, "list", "-n", quotes.name)
	if err := expectText(list, "redact in ClusterLoggerBinding "+people.name); err != nil {
		t.Errorf("sidenote list: %v", err)
	}
	quotes.waitForReport(func(report *checkReport) error {
		return report.expectResult("logger", "ok", "attributes from ClusterLoggerBinding "+people.name)
	})

	// The unlogged model gets no sidecar with its next deployment either.
	people.applyKnativeService(knativeServiceOptions{name: "medical", container: "env: [{name: VERSION, value: v2}]"})
	containers := people.kubectl("get", medical.kubectlName(), "--output=jsonpath={.spec.template.spec.containers[*].image}")
	if len(strings.Fields(containers)) != 1 {
		t.Errorf("got the images %s, want only the model's", containers)
	}
}
