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
)

// TestAuditAndTeamBan backs up the audit of the guide and a team's ban, and restores them in either order. The audit
// gets the bodies of the service that it selects, and the service that has opted out sends none. The test is not
// parallel, because the backup holds the ClusterLoggerBindings of all tests.
func TestAuditAndTeamBan(t *testing.T) {
	const (
		audit       = "clusterloggerbinding/audit"
		annotations = "team: care, owner: ada"
	)
	old := newTestNamespace(t)
	deleteAudit := func(ns *testNamespace) { ns.kubectl("delete", audit, "--ignore-not-found") }
	t.Cleanup(func() { deleteAudit(old) })
	old.kubectl("label", "namespace", old.name, "stage=production")
	old.createBroker()
	old.subscribe("all", "")
	// Without its namespace, the audit's sink is the Broker of whichever namespace the backup is restored to.
	old.apply(strings.Replace(findBlock(t, "docs/guides/audit.md", "no-audit"), ", namespace: compliance", "", 1))
	old.apply(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: quiet}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {payload: None, metadataAnnotations: [team]}
`)
	old.waitForReady(audit)
	old.waitForReady("loggerbinding/quiet")
	old.applyKnativeService(knativeServiceOptions{name: "audited", annotations: annotations})
	old.applyKnativeService(knativeServiceOptions{
		name: "private", annotations: annotations, labels: "example.com/no-audit: 'true'",
	})

	steps := parseSection(t, deployToolsPage, "Restore a cluster")
	if len(steps) != 5 {
		t.Fatalf("got %d steps, want 5", len(steps))
	}
	backup := newCheckoutShell(t)
	backup.mustRun(strings.ReplaceAll(steps[0].commands, "team-a", old.name))
	old.kubectl("delete", "ksvc", "--all", "--wait=false") // Makes room for the restored models.

	// Step 2 restores the audit, and step 3 the team's binding.
	for name, order := range map[string][]int{"audit first": {2, 3}, "ban first": {3, 2}} {
		t.Run(name, func(t *testing.T) {
			ns := reserveNamespace(t)
			deleteAudit(ns)
			shell := newCheckoutShell(t)
			shell.mustRun(fmt.Sprintf(`cp %[1]s/cluster.json .
				sed s/%[2]s/%[3]s/g %[1]s/bindings.json >bindings.json
				sed s/%[2]s/%[3]s/g %[1]s/models.json >models.json`, backup.dir, old.name, ns.name))
			restore := func(step int) { shell.mustRun(strings.ReplaceAll(steps[step-1].commands, "team-a", ns.name)) }
			restore(order[0])
			restore(order[1])
			ns.kubectl("wait", audit, "--for=condition=SinkResolved", "--timeout=4m")
			ns.createSubscriber("all")
			restore(4)

			predict := func(name string) eventsByKind {
				model := &testModel{t: t, ns: ns, gvr: knativeServiceGVR, name: name, serviceName: name}
				model.waitUntilServing()
				return model.predictUntilReceived("all")
			}
			for kind, event := range predict("audited") {
				if len(event.Data()) == 0 || event.Attribute("owner") != "ada" {
					t.Errorf("got the %s event %v, want the audit's attribute and a body", kind, event)
				}
			}
			assertAttributes(t, predict("private")["response"], map[string]string{"team": "care", "omitted": "policy"})
			for _, event := range ns.receivedEvents("all") {
				if event.Source() == "private" && event.Kind() != "report" && len(event.Data()) > 0 {
					t.Errorf("got the event %v, want no body", event)
				}
			}

			ns.waitFor("the team's binding to say that the audit logs its bodies", func() error {
				message := ns.kubectl("get", "loggerbinding/quiet",
					`--output=jsonpath={.status.subjects[?(@.name=="audited")].message}`)
				if !strings.Contains(message, `"audit" takes precedence, and logs the bodies`) {
					return fmt.Errorf("got the message %q", message)
				}
				return nil
			})
		})
	}
}
