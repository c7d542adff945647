//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const payloadsBinding = "loggerbinding/payloads"

// TestCheckQueueProxy changes Knative's queue-proxy image, so it must not run in parallel.
func TestCheckQueueProxy(t *testing.T) {
	ns := newTestNamespace(t)
	knativeImage := ns.kubectlIn(servingNamespace, "get", "configmap", "config-deployment",
		"--output=jsonpath={.data.queue-sidecar-image}")
	sidenoteImage := ns.agentConfigMapValue("queue-proxy-image")
	ns.overrideServingConfig("config-features", "queueproxy.mount-podinfo", "allowed")
	ns.overrideServingConfig("config-deployment", "queue-sidecar-image", sidenoteImage)

	in := newInstallation(t)
	in.model.waitForQueueProxy(sidenoteImage)
	in.waitUntilHealthy()

	// The API server connects to the pod's IP address, as another pod would.
	_, err := in.getFromPod(in.model.podName(), 8013, "/status")
	if err == nil || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("/status on the pod's IP address: got error %v, want it to listen only on localhost", err)
	}

	in.testFaults(fault{
		name: "sink that answers 403",
		inject: func(in *installation) {
			in.createSubscriberFromImage(recorderName, "recorder")
			in.setSink("{ref: {apiVersion: v1, kind: Service, name: recorder}, uri: /forbidden}")
			in.waitForReport(func(report *checkReport) error {
				in.model.tryPrediction()
				return report.expectResult("delivery", "failure", "403")
			})
		},
		want: cause{step: "delivery", message: []string{"403"}},
	}, fault{
		name: "Knative's image put back by an upgrade",
		inject: func(in *installation) {
			in.overrideServingConfig("config-deployment", "queue-sidecar-image", knativeImage)
			in.model.waitForQueueProxy(knativeImage)
		},
		want: cause{step: "agent", message: []string{"queue-proxy"}, remedy: []string{"queue-sidecar-image"}},
	})
}

// TestCheckControlPlane stops parts of Sidenote, so it must not run in parallel.
func TestCheckControlPlane(t *testing.T) {
	newInstallation(t).testFaults(fault{
		name: "stopped controller",
		inject: func(in *installation) {
			in.stopUntilRepair(systemNamespace, "controller")
			in.model.waitForAgent("a failed poll", func(s admin.Status) bool { return s.Settings.Polls.IsFailing() })
		},
		want: cause{step: "controller", message: []string{"controller is scaled to zero"}, remedy: []string{"scale"}},
	}, fault{
		name: "webhook down",
		inject: func(in *installation) {
			// The API server reaches a new pod a moment after the pod is ready, and the next test needs it at once.
			in.t.Cleanup(func() { in.waitFor("the webhook", in.callWebhook) })
			in.stopUntilRepair(systemNamespace, "webhook")
		},
		want: cause{step: "webhook", message: []string{"webhook is scaled to zero"}, remedy: []string{"scale"}},
	})
}

// callWebhook makes a request that Sidenote's webhook must admit, and that changes nothing.
func (in *installation) callWebhook() error {
	_, err := runCommand("", "kubectl", "--namespace", in.name, "annotate", payloadsBinding, "a=b", "--dry-run=server")
	return err
}

// TestCheckBinding breaks the steps from the namespace to the agent.
func TestCheckBinding(t *testing.T) {
	t.Parallel()
	isOff := func(s admin.Status) bool { return s.Settings.Off }

	newInstallation(t).testFaults(fault{
		name: "missing opt-in",
		inject: func(in *installation) {
			in.patchUntilRepair("namespace/"+in.name,
				"metadata: {labels: {bindings.sidenote.dev/include: null}}",
				"metadata: {labels: {bindings.sidenote.dev/include: 'true'}}")
			in.model.waitForAgent("that it is off", isOff)
		},
		want: cause{step: "opt-in", remedy: []string{"kubectl label namespace", "bindings.sidenote.dev/include=true"}},
	}, fault{
		name: "selector that matches nothing",
		inject: func(in *installation) {
			in.patchUntilRepair(payloadsBinding,
				"spec: {subject: {selector: {matchLabels: {logged: 'true'}}}}",
				"spec: {subject: {selector: {matchLabels: {logged: 'yes'}}}}")
			in.model.waitForAgent("that it is off", isOff)
		},
		want: cause{step: "logger", message: []string{"no LoggerBinding selects"}},
	})
}

// TestCheckRevision breaks the injection of the agent, for services that ran before the binding selected them.
func TestCheckRevision(t *testing.T) {
	t.Parallel()
	newInstallation(t).testFaults(fault{
		name: "Revision that is older than the binding",
		inject: func(in *installation) {
			in.deployUnbound("older")
			in.t.Cleanup(func() { in.rollOut("older") })
			in.kubectl("label", "ksvc/older", "logged=yes")
			in.waitForState("older", "Waiting")
		},
		want: cause{step: "agent", message: []string{"Revision has no sidecar"}, remedy: []string{"rollout: Now"}},
	}, fault{
		name: "rollback to a Revision without the sidecar",
		inject: func(in *installation) {
			in.deployUnbound("pinned")
			in.kubectl("label", "ksvc/pinned", "logged=yes")
			in.rollOut("pinned")
			in.patchUntilRepair("ksvc/pinned",
				"spec: {traffic: [{revisionName: pinned-00001, percent: 100}]}",
				"spec: {traffic: [{latestRevision: true, percent: 100}]}")
			in.kubectl("wait", "ksvc/pinned", "--for=jsonpath={.status.traffic[0].revisionName}=pinned-00001",
				"--timeout=4m")
		},
		want: cause{step: "agent", message: []string{"without the sidecar: pinned-00001"}, remedy: []string{"again"}},
	}, fault{
		name: "quota that the sidecar does not meet",
		inject: func(in *installation) {
			in.deployUnbound("limited")
			in.kubectl("create", "quota", "compute", "--hard=limits.cpu=10")
			in.t.Cleanup(func() {
				in.kubectl("delete", "quota", "compute")
				in.rollOut("limited")
			})
			in.kubectl("label", "ksvc/limited", "logged=yes")
			in.waitForState("limited", "NotBound")
		},
		want: cause{step: "agent", message: []string{"ResourceQuota compute", "limits.cpu"}},
	})
}

// deployUnbound deploys a Knative Service that the binding does not select yet.
func (in *installation) deployUnbound(name string) {
	in.t.Helper()
	in.applyKnativeService(knativeServiceOptions{
		name:                name,
		annotations:         "team: risk",
		templateAnnotations: minScaleOne,
	}).waitUntilServing()
}

// rollOut has the binding inject the agent into a running service.
func (in *installation) rollOut(service string) {
	in.t.Helper()
	in.kubectl("patch", payloadsBinding, "--type=merge", "--patch", "spec: {rollout: Now}")
	in.waitForState(service, "Bound")
	in.kubectl("patch", payloadsBinding, "--type=merge", "--patch", "spec: {rollout: OnNextChange}")
}

// waitForState waits until the binding's status has a state for a service.
func (in *installation) waitForState(service, state string) {
	in.t.Helper()
	condition := fmt.Sprintf(`--for=jsonpath={.status.subjects[?(@.name==%q)].state}=%s`, service, state)
	in.kubectl("wait", payloadsBinding, condition, "--timeout=4m")
}

// TestCheckSink breaks the step from the agent to its sink.
func TestCheckSink(t *testing.T) {
	t.Parallel()
	newInstallation(t).testFaults(fault{
		name: "sink that does not exist",
		inject: func(in *installation) {
			in.setSink("{ref: {apiVersion: v1, kind: Service, name: absent}}")
			in.kubectl("wait", payloadsBinding, "--for=condition=SinkResolved=false", "--timeout=4m")
		},
		want: cause{step: "sink", message: []string{"Service absent does not exist"}},
	}, fault{
		name: "host name that does not resolve",
		inject: func(in *installation) {
			in.setSink("{uri: 'http://events.example.invalid'}")
			in.model.waitForAgent("a DNS error", func(s admin.Status) bool { return s.Sink.LastError.Reason == "dns" })
		},
		want: cause{step: "delivery", message: []string{"resolve"}},
	}, fault{
		name: "sink that answers 403",
		inject: func(in *installation) {
			in.createSubscriberFromImage(recorderName, "recorder")
			in.setSink("{ref: {apiVersion: v1, kind: Service, name: recorder}, uri: /forbidden}")
			in.model.waitForAgent("a 403", func(s admin.Status) bool {
				return s.Sink.LastError.Status == http.StatusForbidden
			})
		},
		want: cause{step: "delivery", message: []string{"403"}},
	})
}

// setSink changes the binding's sink until the test ends.
func (in *installation) setSink(sink string) {
	in.t.Helper()
	in.patchUntilRepair(payloadsBinding, "spec: {logger: {sink: "+sink+"}}", "spec: {logger: {sink: null}}")
}

func isFailing(status admin.Status) bool {
	return status.Sink.IsFailing()
}

// TestCheckBroker breaks the Broker and what follows it. If the agent fails to deliver too, that is not the cause.
func TestCheckBroker(t *testing.T) {
	t.Parallel()
	newInstallation(t).testFaults(fault{
		name: "deleted Broker",
		inject: func(in *installation) {
			in.t.Cleanup(in.createAsyncBroker)
			in.kubectl("delete", "broker/default")
			in.model.waitForAgent("an error", isFailing)
		},
		want: cause{step: "broker", message: []string{"Broker default does not exist"}},
	}, fault{
		name: "subscriber down",
		inject: func(in *installation) {
			in.stopUntilRepair(in.name, "risk")
		},
		want: cause{step: "subscriber", message: []string{"Service risk has no ready endpoint"}},
	})
}

// TestCheckTrigger breaks the match between the model's attributes and the only Trigger.
func TestCheckTrigger(t *testing.T) {
	t.Parallel()
	newInstallation(t).testFaults(fault{
		name: "typo in a filter's value",
		inject: func(in *installation) {
			in.setFilter("{exact: {team: rsik}}")
		},
		want: cause{step: "trigger", message: []string{`{"team":"rsik"}`, `team is "risk"`}},
	}, fault{
		name: "typo in a filter's attribute",
		inject: func(in *installation) {
			in.setFilter("{exact: {taem: risk}}")
		},
		want: cause{step: "trigger", message: []string{`{"taem":"risk"}`, "the events have no taem"}},
	}, fault{
		name: "annotation that is not listed",
		inject: func(in *installation) {
			in.patchUntilRepair(payloadsBinding,
				"spec: {logger: {metadataAnnotations: null}}",
				"spec: {logger: {metadataAnnotations: [team]}}")
			in.model.waitForAgent("no attribute", func(s admin.Status) bool { return len(s.Settings.Metadata) == 0 })
		},
		want: cause{
			step:    "trigger",
			message: []string{"the events have no team"},
			remedy:  []string{"LoggerBinding payloads"},
		},
	}, fault{
		name: "Trigger on another Broker",
		inject: func(in *installation) {
			in.apply("{apiVersion: eventing.knative.dev/v1, kind: Broker, metadata: {name: other}}")
			in.t.Cleanup(func() { in.replaceTrigger("default") })
			in.replaceTrigger("other")
		},
		want: cause{step: "trigger", message: []string{"Broker default has no Trigger", "risk", "Broker other"}},
	})
}

// setFilter changes the Trigger's filter until the test ends.
func (in *installation) setFilter(filter string) {
	in.t.Helper()
	in.patchUntilRepair("trigger/risk", "spec: {filters: ["+filter+"]}", "spec: {filters: [{exact: {team: risk}}]}")
}

// replaceTrigger recreates the Trigger, because its Broker is immutable.
func (in *installation) replaceTrigger(broker string) {
	in.t.Helper()
	in.kubectl("delete", "trigger/risk")
	in.apply(fmt.Sprintf(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: risk}
spec:
  broker: %s
  filters: [{exact: {team: risk}}]
  subscriber: {ref: {apiVersion: v1, kind: Service, name: risk}}
`, broker))
	in.waitForReady("trigger/risk")
}

// TestCheckTable breaks an installation with a table, whose Trigger matches every event.
func TestCheckTable(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.applyTable()
	in.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
	in.waitForReady("trigger/sidenote-table")
	in.waitForReport(func(r *checkReport) error { return r.expectResult("table", "ok") })

	in.testFaults(fault{
		name: "typo in the Trigger that --trigger names",
		inject: func(in *installation) {
			in.setFilter("{exact: {team: rsik}}")
			// Without the flag it is information, because another Trigger matches.
			in.waitForReport(func(r *checkReport) error {
				return errors.Join(r.expectNoProblem(), r.expectResult("trigger", "info", "team", "rsik"))
			})
		},
		args: []string{"--trigger", "risk"},
		want: cause{step: "trigger", message: []string{"team", "rsik"}},
	}, fault{
		name:   "--trigger that does not exist",
		inject: func(*installation) {},
		args:   []string{"--trigger", "absent"},
		want:   cause{step: "trigger", message: []string{"absent"}},
	}, fault{
		name: "table down",
		inject: func(in *installation) {
			in.stopUntilRepair(in.name, "sidenote-table")
		},
		want: cause{step: "table", message: []string{"sidenote-table is scaled to zero"}},
	})
}

// TestCheckFilters compares what "sidenote check" predicts for a filter with what the Broker delivers.
func TestCheckFilters(t *testing.T) {
	t.Parallel()
	const matches, differs, depends = "matches", "differs", "depends"
	tests := []struct {
		filter string
		want   string
		// isDelivered tells whether a filter that depends on the request passes an event of this test's requests.
		isDelivered bool
	}{
		{filter: "", want: matches},
		{filter: "{exact: {source: fraud, inferenceservicename: fraud, component: predictor}}", want: matches},
		{filter: "{exact: {team: Risk}}", want: differs},
		{filter: "{exact: {team: risk, source: churn}}", want: differs},
		{filter: "{exact: {team: risk}}, {exact: {component: transformer}}", want: differs},
		{filter: "{exact: {type: io.kubeflow.serving.inference.response}}", want: matches},
		{filter: "{exact: {type: com.example.inference.response}}", want: differs},
		{filter: "{prefix: {namespace: e2e-}}, {suffix: {team: isk}}", want: matches},
		{filter: "{prefix: {team: isk}}", want: differs},
		{filter: "{any: [{exact: {team: ads}}, {exact: {team: risk}}]}", want: matches},
		{filter: "{not: {exact: {owner: ada}}}", want: matches},
		{filter: "{not: {exact: {team: risk}}}", want: differs},
		{filter: `{cesql: "team LIKE 'r%' AND source IN ('fraud', 'churn')"}`, want: matches},
		{filter: `{cesql: "owner != 'ada'"}`, want: differs},
		{filter: `{cesql: "NOT team = 'ads'"}`, want: differs},
		{filter: `{cesql: "team = 'ads' AND source = 'churn' OR source = 'fraud'"}`, want: differs},
		{filter: `{cesql: "statuscode < 300"}`, want: depends, isDelivered: true},
		{filter: `{cesql: "statuscode >= 500"}`, want: depends},
		{filter: "{exact: {tenant: acme}}", want: depends},
		{filter: "{exact: {tenant: acme, team: ads}}", want: differs},
	}

	in := newInstallation(t)
	var filters []string
	for _, test := range tests {
		filters = append(filters, test.filter)
	}
	in.createRecorder(filters)
	in.kubectl("wait", "trigger", "--all", "--for=condition=Ready", "--timeout=5m")

	// A prediction is about exchanges. The agent's reports, which come at any time, have other attributes.
	hasDelivered := func(trigger int) bool {
		events := clusterEnvironment{model: in.model}.ReceivedBy(trigger)
		return slices.ContainsFunc(events, func(event agenttest.Event) bool { return event.Kind() != "report" })
	}
	// A new Trigger drops events at first.
	in.waitFor("each matching Trigger to deliver", func() error {
		in.model.tryPrediction()
		for i, test := range tests {
			if (test.want == matches || test.isDelivered) && !hasDelivered(i) {
				return fmt.Errorf("filter %s has delivered no event", test.filter)
			}
		}
		return nil
	})
	in.waitUntilHealthy()

	for i, test := range tests {
		if test.want != matches && !test.isDelivered && hasDelivered(i) {
			t.Errorf("filter %s has delivered an event, want none", test.filter)
		}

		name := fmt.Sprint("trigger-", i)
		in.waitForReport(func(r *checkReport) error {
			index := slices.IndexFunc(r.Results, func(result checkResult) bool {
				return result.Step == "trigger" && result.Subject == name
			})
			if index < 0 {
				return errors.New("want a result for the Trigger")
			}

			got := matches
			if result := r.Results[index]; strings.Contains(result.Message, "depends on the request") {
				got = depends
			} else if result.Status != "ok" {
				got = differs
			}
			if got != test.want || (r.exitCode == 1) != (got == differs) {
				return fmt.Errorf("%s: got %s, exit code %d, want %s", test.filter, got, r.exitCode, test.want)
			}
			return nil
		}, "--trigger", name)
	}
}

// TestCheckOnlyReads verifies that "sidenote check" changes nothing, calls no model, and works with few rights.
func TestCheckOnlyReads(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	// The service is a model and a subscriber. It gets no request, so it scales to zero.
	idle := in.applyKnativeService(knativeServiceOptions{
		name:                "idle",
		labels:              `logged: "yes"`,
		annotations:         "team: idle",
		templateAnnotations: "autoscaling.knative.dev/window: 6s",
	})
	in.waitForReady("ksvc/idle")
	in.apply(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: idle}
spec:
  broker: default
  filters: [{exact: {team: idle}}]
  subscriber: {ref: {apiVersion: serving.knative.dev/v1, kind: Service, name: idle}}
`)
	in.waitForReady("trigger/idle")
	in.waitUntilHealthy()

	t.Run("without the right to forward ports", func(t *testing.T) {
		in := in.forTest(t)
		in.kubectl("create", "rolebinding", "viewer", "--clusterrole=view", "--user=viewer")
		kubeconfig, _ := startAPIProxy(t, "viewer")
		in.waitForReport(func(r *checkReport) error {
			if r.exitCode != 2 {
				return fmt.Errorf("got exit code %d, want 2", r.exitCode)
			}
			return errors.Join(
				r.expectNoProblem(),
				r.expectResult("delivery", "skipped", "pods/portforward"),
				r.expectResult("controller", "skipped"),
				r.expectResult("agent", "ok"),
				r.expectResult("trigger", "ok"),
			)
		}, "fraud", "--kubeconfig", kubeconfig)
	})

	t.Run("with a model at zero", func(t *testing.T) {
		in := in.forTest(t)
		in.waitForNoPods(in.name, idle.serviceSelector())
		// Each change of the number of replicas is a new generation.
		generation := func() string {
			return in.kubectl("get", "deployment/idle-00001-deployment", "--output=jsonpath={.metadata.generation}")
		}
		before := generation()

		kubeconfig, requests := startAPIProxy(t, "")
		in.waitForReport(func(r *checkReport) error {
			return errors.Join(r.expectNoProblem(), r.expectResult("agent", "info", "scaled to zero"))
		}, "--kubeconfig", kubeconfig)

		if after := generation(); after != before {
			t.Errorf("the model was woken: got generation %s of its Deployment, want %s", after, before)
		}
		isForward := func(request string) bool { return strings.HasSuffix(request, "/portforward") }
		if !slices.ContainsFunc(requests(), isForward) {
			t.Errorf("got the requests %q, want a port forward among them", requests())
		}
		for _, request := range requests() {
			isRead := strings.HasPrefix(request, "GET ") && !strings.Contains(request, "/proxy")
			if (!isRead && !isForward(request)) || strings.Contains(request, "/secrets") {
				t.Errorf("got the request %s, want only port forwards, and reads of anything but Secrets", request)
			}
		}
	})
}

// startAPIProxy starts a proxy for the API server that impersonates a user, unless user is empty. It returns the path
// of a kubeconfig for the proxy, and a function that returns the method and the path of each request so far.
func startAPIProxy(t *testing.T, user string) (kubeconfig string, requests func() []string) {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatalf("load kubeconfig: %v", err)
	}
	config.Impersonate.UserName = user
	config.NextProtos = []string{"http/1.1"} // A port forward upgrades its connection.
	transport, err := rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}
	target, err := url.Parse(config.Host)
	if err != nil {
		t.Fatal(err)
	}

	var mu sync.Mutex
	var seen []string
	server := httptest.NewServer(&httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, r.In.Method+" "+r.In.URL.Path)
			r.SetURL(target)
		},
	})
	t.Cleanup(server.Close)

	kubeconfig = filepath.Join(t.TempDir(), "kubeconfig")
	content := fmt.Sprintf(`
current-context: proxy
contexts: [{name: proxy, context: {cluster: proxy}}]
clusters: [{name: proxy, cluster: {server: %q}}]
`, server.URL)
	if err := os.WriteFile(kubeconfig, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return kubeconfig, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(seen)
	}
}
