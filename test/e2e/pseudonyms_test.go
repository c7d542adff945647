//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

const (
	pseudonymSecret = "made-up-key-of-at-least-32-bytes-0123"
	// usersDomain is a part of every user's address, and of nothing else.
	usersDomain = "users.example"
	adaAddress  = "ada@" + usersDomain
	bobAddress  = "bob@" + usersDomain
)

// TestPseudonyms follows docs/guides/pseudonyms.md: one amendment demands pseudonyms of two teams, of which one has a
// table and the other a spool. The test is not parallel, because it changes config-agent, and other tests back up all
// ClusterLoggerBindings.
func TestPseudonyms(t *testing.T) {
	keyFile := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, []byte(pseudonymSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := pseudonym.ReadKey(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	ada, bob := key.Pseudonym(adaAddress), key.Pseudonym(bobAddress)

	support, sales := newTestNamespace(t), newTestNamespace(t)
	setMount := func(value string) {
		support.kubectlIn(systemNamespace, "patch", "configmap", "config-agent",
			`--patch={"data": {"mount-pseudonym-key": `+value+`}}`)
	}
	t.Cleanup(func() { setMount("null") })
	setMount(`"true"`)

	for ns, logger := range map[*testNamespace]string{
		support: "usageEvents: true",
		sales:   "spool: {sizeLimit: 64Mi}, sink: {ref: {apiVersion: v1, kind: Service, name: all}}",
	} {
		ns.kubectl("label", "namespace", ns.name, "example.com/company="+support.name)
		ns.kubectl("create", "secret", "generic", "sidenote-pseudonyms", "--from-file=key="+keyFile)
		ns.apply(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {metadata: [{attribute: userid, field: user}], ` + logger + "}")
	}
	sales.createSubscriber("all")
	support.createAsyncBroker()
	support.subscribe("all", "")
	support.installTableWithRoute()

	var models []*testModel
	for _, ns := range []*testNamespace{support, sales} {
		ns.waitForReady(payloadsBinding)
		models = append(models, ns.applyKnativeService(knativeServiceOptions{
			name: "assistant", templateAnnotations: minScaleOne + `, autoscaling.knative.dev/max-scale: "1"`,
		}))
	}
	for _, model := range models {
		// Send no request yet: an anonymous row would make the erasure exit with 1.
		model.ns.waitForReady(model.kubectlName())
	}

	amendment := "clusterloggerbinding/" + support.name
	t.Cleanup(func() { support.kubectl("delete", amendment, "--ignore-not-found") })
	support.runKubectl(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: %[1]s}
spec:
  effect: Amend
  namespaceSelector: {matchLabels: {example.com/company: %[1]s}}
  logger: {redact: {pseudonyms: [userid, sessionid]}}
`, support.name), "apply", "--warnings-as-errors", "-f", "-")
	support.waitFor("the amendment's status", func() error {
		return expectText(support.kubectl("get", amendment, "--output=jsonpath={.status.conditions}"), "amends 2 of 2")
	})
	support.waitForReady(amendment)

	for _, model := range models {
		model.ns.waitFor("the rule in the sidecar", func() error {
			status, err := model.agentStatus()
			if settings := status.Settings; err == nil && (settings.Source != admin.SourceDynamic || !settings.Redacts) {
				err = fmt.Errorf("got the settings %+v", settings)
			}
			return err
		})
		model.ns.waitFor("a response", func() error { return model.sendBody(uuid.New().String(), requestOf(bobAddress)) })
		kinds := []string{"request", "response"}
		if model.ns == support {
			kinds = append(kinds, "usage")
		}
		exchange := model.sendUntilReceived("all", kinds, func() string { return model.predictAs(bobAddress) })
		for _, event := range exchange {
			assertAttributes(t, event, map[string]string{"userid": bob, "sidenoteredacted": ""})
		}
		model.assertRevisionCount(1)
	}
	sales.assertNoAddress("a subscriber", string(sales.subscriberLog("all"))) // The next step replaces its pod.
	models[1].checkSpoolHasOnly(ada)

	// A new Trigger drops events at first.
	support.waitFor("Bob in the table", func() error {
		models[0].predictAs(bobAddress)
		return support.expectUsers(map[string]int{bob: 0})
	})
	adasRequests := []string{models[0].predictAs(adaAddress), models[0].predictAs("Ada@Users.Example")}
	support.waitFor("both users in the table", func() error { return support.expectUsers(map[string]int{ada: 2, bob: 0}) })
	support.waitForExchanges("all", adasRequests)

	for _, model := range models {
		ns := model.ns
		ns.assertNoAddress("a subscriber", string(ns.subscriberLog("all")))
		ns.assertNoAddress("the sidecar's log", ns.kubectl("logs", model.podName(), "--container=sidenote-agent"))
	}
	support.assertNoAddress("the table's log", support.kubectl("logs", tableDeployment))
	for _, name := range []string{"controller", "webhook"} {
		support.assertNoAddress("the log of the "+name, support.kubectlIn(systemNamespace, "logs", "deployment/"+name))
	}
	// A table server that shuts down writes its rows to Parquet, from where the next one reads them.
	support.kubectl("rollout", "restart", tableDeployment)
	support.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
	if rows := support.rowsAsJSON(); !strings.Contains(rows, ada) {
		t.Errorf("got the rows %s, want Ada's among them", rows)
	}

	erase := []string{"erase", "--yes", "user_id=" + adaAddress}
	out, err := support.runCLI("", erase...)
	if exit, isExit := errors.AsType[*exec.ExitError](err); !isExit || exit.ExitCode() != 1 {
		t.Errorf("erase without the key: got %q and %v, want the status 1", out, err)
	}
	if out, err := support.runCLI("", append(erase, "--pseudonym-key-file="+keyFile)...); err != nil {
		t.Errorf("erase with the key: got %q and %v, want the status 0", out, err)
	}
	rows := support.rowsAsJSON()
	if !strings.Contains(rows, bob) || slices.ContainsFunc(append(adasRequests, ada), func(id string) bool {
		return strings.Contains(rows, id)
	}) {
		t.Errorf("got the rows %s, want only Bob's", rows)
	}
}

func requestOf(user string) string {
	return strings.Replace(predictRequest, "{", `{"user":"`+user+`",`, 1)
}

// predictAs sends a prediction that names its user, and returns its request ID.
func (m *testModel) predictAs(user string) string {
	m.t.Helper()
	requestID := uuid.New().String()
	if err := m.sendBody(requestID, requestOf(user)); err != nil {
		m.t.Error(err)
	}
	return requestID
}

func (ns *testNamespace) assertNoAddress(place, text string) {
	ns.t.Helper()
	if strings.Contains(strings.ToLower(text), usersDomain) {
		ns.t.Errorf("%s has a user's address:\n%s", place, text)
	}
}

// checkSpoolHasOnly sends a request as Ada while the sink is down, and expects only her pseudonym in the spool's files.
func (m *testModel) checkSpoolHasOnly(ada string) {
	m.t.Helper()
	ns, pod := m.ns, m.podName()
	ns.stopSubscriber("all")
	requestID := m.predictAs(adaAddress)
	ns.waitFor("the events in the spool", func() error {
		status, err := m.agentStatus()
		if events := status.Events; err == nil && events.Spooled < 2 {
			err = fmt.Errorf("got %+v", events)
		}
		return err
	})

	ns.kubectl("debug", pod, "--container=dump", "--image="+ns.imageRef("dump"), "--target=sidenote-agent")
	var spool string
	ns.waitFor("the files of the spool", func() (err error) {
		spool, err = runCommand("", "kubectl", "--namespace", ns.name, "logs", pod, "--container=dump")
		return errors.Join(err, expectText(spool, "end of the spool"))
	})
	ns.assertNoAddress("the spool", spool)
	if err := expectText(spool, ada); err != nil {
		m.t.Errorf("the spool: %v", err)
	}

	ns.startSubscriber("all")
	for _, event := range ns.waitForExchanges("all", []string{requestID})[requestID] {
		assertAttributes(m.t, event, map[string]string{"userid": ada})
	}
}

// expectUsers compares "sidenote usage --by user_id" with the requests of each user. 0 stands for any number.
func (ns *testNamespace) expectUsers(want map[string]int) error {
	out, err := ns.runCLI("", "usage", "--by", "user_id", "-o", "json")
	if err != nil {
		return err
	}
	var report struct {
		Rows []struct {
			Group    map[string]string
			Requests int
		}
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		return fmt.Errorf("decode %s: %w", out, err)
	}
	got := make(map[string]int)
	for _, row := range report.Rows {
		if user := row.Group["user_id"]; user != "" {
			got[user] += row.Requests
		}
	}
	if !maps.EqualFunc(got, want, func(got, want int) bool { return want == 0 || got == want }) {
		return fmt.Errorf("got the users %v, want %v", got, want)
	}
	return nil
}

// rowsAsJSON returns all columns of the table, in which it expects no address.
func (ns *testNamespace) rowsAsJSON() (text string) {
	ns.t.Helper()
	ns.waitFor("the rows of the table", func() error {
		rows, err := ns.fetchTableRows()
		encoded, encodeErr := json.Marshal(rows)
		text = string(encoded)
		return errors.Join(err, encodeErr)
	})
	ns.assertNoAddress("the table", text)
	return text
}
