//go:build e2e && tls

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// TestStrictTLS verifies delivery to a Broker that accepts only HTTPS and OIDC tokens for its own audience. It requires
// Knative Eventing with strict transport encryption and OIDC authentication, which hack/e2e-tls.sh sets up.
func TestStrictTLS(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")

	model := ns.deployInferenceService(inferenceServiceOptions{name: "my-model", predictor: "logger: {}"})
	model.predictUntilReceived("all")

	sinkURL := nestedString(model.getObject(), "status", "logger", "sink", "url")
	if !strings.HasPrefix(sinkURL, "https://") {
		t.Errorf("got sink URL %q, want an https URL", sinkURL)
	}
}

// TestStrictTLSMissingToken moves a running sidecar to a sink that requires a token.
func TestStrictTLSMissingToken(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	ns.applyLoggerBinding("")
	ns.kubectl("patch", payloadsBinding, "--type=merge", "--patch", "spec: {logger: {url: 'http://all'}}")
	ns.kubectl("wait", payloadsBinding, "--for=jsonpath={.status.sinkUri}=http://all", "--timeout=4m")
	model := ns.applyKnativeService(knativeServiceOptions{name: "fraud", templateAnnotations: minScaleOne})
	model.waitUntilServing()
	in := &installation{testNamespace: ns, model: model}

	ns.kubectl("patch", payloadsBinding, "--type=merge", "--patch", "spec: {logger: {url: null}}")
	in.waitForUnreadyBinding("do not have the OIDC token", "rollout: Now")
	model.waitForAgent("a 401", func(s admin.Status) bool { return s.Sink.LastError.Status == http.StatusUnauthorized })

	in.rollOut("fraud")
	ns.waitForReady(payloadsBinding)
	model.sendUntilReceived("all", []string{"request", "response"}, model.tryPrediction)
	model.assertRevisionCount(2)
}

// TestStrictTLSEventPolicy applies the EventPolicy of docs/guides/brokers.md.
func TestStrictTLSEventPolicy(t *testing.T) {
	in := newInstallation(t)
	example := regexp.MustCompile("apiVersion: .*\nkind: EventPolicy\n[^`]*")
	policy := strings.ReplaceAll(example.FindString(readPage(t, "docs/guides/brokers.md")), "team-a", in.name)

	in.apply(strings.Replace(policy, in.name+":default", in.name+":someone-else", 1))
	in.model.waitForAgent("a 403", func(s admin.Status) bool { return s.Sink.LastError.Status == http.StatusForbidden })

	in.apply(policy)
	in.model.predictUntilReceived("risk")
}

// TestStrictTLSFilteredEventPolicy admits only responses, so the Broker answers 403 to each request event.
func TestStrictTLSFilteredEventPolicy(t *testing.T) {
	in := newInstallation(t)
	in.apply(`
apiVersion: eventing.knative.dev/v1alpha1
kind: EventPolicy
metadata: {name: responses}
spec:
  to: [{ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}}]
  from: [{sub: "system:serviceaccount:` + in.name + `:default"}]
  filters: [{suffix: {type: .response}}]
`)
	var before admin.Status
	in.model.waitForAgent("a final 403", func(s admin.Status) bool {
		before = s
		return s.Events.Lost["rejected"] > 0
	})

	const count = 50
	requestIDs := in.model.predictTimes(count)
	in.waitFor("each admitted event", func() error {
		for _, event := range in.receivedEvents("risk") {
			requestIDs = slices.DeleteFunc(requestIDs, func(id string) bool { return id == event.Attribute("requestid") })
		}
		if len(requestIDs) > 0 {
			return fmt.Errorf("%d responses are missing", len(requestIDs))
		}
		return nil
	})
	in.model.waitForAgent("the refusal of each request event", func(s admin.Status) bool {
		return len(s.Events.Lost) == 1 && s.Events.Lost["rejected"] >= before.Events.Lost["rejected"]+count
	})
}

// TestStrictTLSTable verifies --issuer and --sender with the tokens that Knative Eventing sends for a Trigger.
func TestStrictTLSTable(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
	model := ns.deployInferenceService(inferenceServiceOptions{name: "my-model", predictor: "logger: {}"})

	var discovery struct{ Issuer string }
	document := ns.kubectl("get", "--raw", "/.well-known/openid-configuration")
	if err := json.Unmarshal([]byte(document), &discovery); err != nil {
		t.Fatalf("decode the OIDC discovery document: %v", err)
	}
	subject := "system:serviceaccount:" + ns.name + ":sidenote-table-oidc-eventing.knative.dev-trigger"

	ns.installTable("{audience: sidenote-table}", "issuer="+discovery.Issuer, "sender="+subject)
	model.predictUntilStored()

	ns.configureTable(fmt.Sprintf("{sender: %q}", subject+"=team-b"))
	model.predictUntilRefused(subject + " may not carry the namespace " + ns.name)

	ns.configureTable(fmt.Sprintf("{sender: %q}", "system:serviceaccount:"+ns.name+":someone-else"))
	model.predictUntilRefused(subject + " may not send events")
}
