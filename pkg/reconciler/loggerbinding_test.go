/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

// Patches of a binding, and of a namespace.
const (
	now, later  = "spec: {rollout: Now}", "spec: {rollout: OnNextChange}"
	older       = "metadata: {creationTimestamp: 2020-01-01T00:00:00Z}"
	notIncluded = "metadata: {labels: null}"
)

// loggerBinding selects every Knative Service of the namespace.
func loggerBinding(name string, patches ...string) *v1alpha1.LoggerBinding {
	return Patched(FromYAML[v1alpha1.LoggerBinding](`
metadata: {name: `+name+`, uid: `+name+`, namespace: models, generation: 1, creationTimestamp: 2025-01-01T00:00:00Z}
spec: {subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}, logger: {metadataAnnotations: [team]}}`), patches...)
}

// clusterBinding selects everything, and is younger than the others.
func clusterBinding(name string, patches ...string) *v1alpha1.ClusterLoggerBinding {
	return Patched(FromYAML[v1alpha1.ClusterLoggerBinding](`{metadata: {name: `+name+`, uid: `+name+`, generation: 1, creationTimestamp: 2026-01-01T00:00:00Z}, spec: {logger: {}}}`), patches...)
}

func knativeService(name string, patches ...string) *servingv1.Service {
	return Patched(FromYAML[servingv1.Service](`
metadata: {name: `+name+`, namespace: models, generation: 1, annotations: {team: ai}}
spec: {template: {spec: {containers: [{image: model:v1}]}}}`), patches...)
}

func (w *world) bind(name string, patches ...string)        { w.put(loggerBinding(name, patches...)) }
func (w *world) bindCluster(name string, patches ...string) { w.put(clusterBinding(name, patches...)) }

// rebind has the owner of a binding patch it.
func (w *world) rebind(name string, patches ...string) {
	if b, isNamespaced := w.named(name).(*v1alpha1.LoggerBinding); isNamespaced {
		w.put(Patched(b, patches...))
	} else {
		w.put(Patched(w.named(name).(*v1alpha1.ClusterLoggerBinding), patches...))
	}
}

func (w *world) status(name string) v1alpha1.LoggerBindingStatus {
	if b, isNamespaced := w.named(name).(*v1alpha1.LoggerBinding); isNamespaced {
		return b.Status
	}
	return w.named(name).(*v1alpha1.ClusterLoggerBinding).Status
}

// create has a user create a Knative Service where there is no admission of ours yet. It becomes ready.
func (w *world) create(name string, patches ...string) {
	w.Helper()
	w.must(w.store(knativeService(name, patches...)))
	w.ready(name)
}

// send has a client send a Knative Service with a template, which passes admission.
func (w *world) send(name string, template *sidecar.Template) {
	w.Helper()
	stored, sent := w.services[name], w.services[name].DeepCopy()
	sent.Spec.Template = *template.DeepCopy()
	sent.SetDefaults(apis.WithinUpdate(w.ctx, stored))
	sent.Spec.Template = *sidecar.Admit(apis.WithinParent(w.ctx, sent.ObjectMeta), &stored.Spec.Template, &sent.Spec.Template, func(*sidecar.Template) *sidecar.Agent {
		if bound, _ := w.bindings.Resolve(stored); bound != nil {
			return bound.DesiredAgent(w.ctx, w.config)
		}
		return nil
	})
	w.must(w.store(sent))
}

// deploy has the owner give the stored template another image, and returns what is stored then.
func (w *world) deploy(name string) *sidecar.Template {
	w.Helper()
	template := w.services[name].Spec.Template.DeepCopy()
	template.Spec.Containers[0].Image += "1"
	w.send(name, template)
	return &w.services[name].Spec.Template
}

func (w *world) assertStates(name, want string) {
	w.Helper()
	var states []string
	for _, subject := range w.status(name).Subjects {
		states = append(states, subject.FullName()+" "+string(subject.State))
	}
	w.assert(fmt.Sprint(w.status(name).Subjects), strings.Join(states, ", "), want)
}

// unbound returns a world with Knative Services that serve.
func unbound(t *testing.T, names ...string) *world {
	w := newWorld(t)
	for _, name := range names {
		w.create(name)
	}
	return w
}

// bound returns a world in which the binding payloads binds Knative Services.
func bound(t *testing.T, names ...string) *world {
	t.Helper()
	w := unbound(t, names...)
	w.bind("payloads", now)
	for range names {
		w.serve(names...)
	}
	w.assertRevisions(2, names...)
	return w
}

// Before anything happens, the status says of which Knative Services a rollout creates a Revision.
func TestThePreview(t *testing.T) {
	w := unbound(t, "a", "b")
	w.bind("payloads")
	w.settle()
	w.assertStates("payloads", "a Waiting, b Waiting")
	w.assertSaid("payloads", v1alpha1.SubjectsBound, "True", "rollout: Now")
	w.assert("new Revisions", w.status("payloads").NewRevisions, []string{"a", "b"})
	w.assertRevisions(1, "a", "b")

	// Admission adds the agent, and reads in the stored status where its events go.
	w.rebind("payloads", now)
	w.must(w.reconcile())
	w.assertRevisions(1, "a", "b")
	w.serve("a", "b")
	w.assertRevisions(2, "a", "b")
	w.assertStates("payloads", "a Bound, b Bound")
	w.assertSaid("payloads", apis.ConditionReady, "True")
	w.assert("new Revisions", len(w.status("payloads").NewRevisions), 0)
	w.assert("the sink", w.status("payloads").Sink.URL.String(), broker)
}

// Whatever happens to the platform, there is no Revision beyond the owner's own and the announced rollout.
func TestSituationsWithoutARevision(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	for what, happens := range map[string]func(w *world){
		"a new agent": func(w *world) { w.config.Agent.Image = "agent:v2" },
		"models that aren't ready, and a new agent": func(w *world) { w.fail(names...); w.config.Agent.Image = "agent:v2" },
		"a sink that moves":                         func(w *world) { w.broker("default", "url: http://elsewhere") },
		"a Broker that goes":                        func(w *world) { w.remove("default") },
		"another mode":                              func(w *world) { w.rebind("payloads", "spec: {logger: {mode: request}}") },
		"other defaults for agents":                 func(w *world) { w.config.Agent.Resources.Limits["memory"] = resource.MustParse("1Gi") },
		"the end of the binding":                    func(w *world) { w.remove("payloads") },
		"the same, while the controller restarts":   func(w *world) { w.remove("payloads"); w.restart() },
		"a binding that selects others":             func(w *world) { w.rebind("payloads", "spec: {subject: {selector: {matchLabels: {app: x}}}}") },
		"a namespace that isn't included any more":  func(w *world) { w.include(namespace, notIncluded) },
		"another value of an annotation":            func(w *world) { w.change("a", Annotations("team: other")) },
		"an older binding":                          func(w *world) { w.bind("older", older, now) },
		"a binding without a rollout":               func(w *world) { w.rebind("payloads", "spec: {rollout: null}") },
	} {
		t.Run(what, func(t *testing.T) {
			w := bound(t, names...)
			owners := sidecar.Remove(w.ctx, nil, &w.services["a"].Spec.Template)
			happens(w)
			for range 3 {
				w.settle()
				w.restart()
				for _, name := range names {
					// KServe's controller and GitOps tools send the owner's template again and again.
					w.send(name, owners)
					w.send(name, &w.services[name].Spec.Template)
				}
			}
			w.assertRevisions(2, names...)
		})
	}
}

// To switch the logger off costs nothing: running agents send nothing any more, and leave with the owner's next
// Revision.
func TestWithoutABindingNothingIsSent(t *testing.T) {
	w := bound(t, "iris")
	w.remove("payloads")
	w.assertSink("iris", "")
	w.bind("payloads")
	w.settle()
	w.assertSink("iris", broker)
	w.assertRevisions(2, "iris")

	w.remove("payloads")
	if template := w.deploy("iris"); sidecar.HasAgent(template) || template.Annotations[bindings.RecordAnnotationKey] != "" || template.Spec.Containers[0].Image != "model:v11" {
		t.Errorf("the template is %+v", template)
	}
	// Pods still have the agent, and a rollback leads to such pods.
	w.assertSink("iris", "")
	w.serve("iris")
	w.assertSink("iris", "")
}

// What only a container can have needs a Revision, as the owner of the binding asks.
func TestAnotherContainerIsRolledOut(t *testing.T) {
	w := bound(t, "iris")
	w.rebind("payloads", later, "spec: {logger: {resources: {limits: {memory: 1Gi}}}}")
	w.settle()
	w.assertRevisions(2, "iris")
	w.assertStates("payloads", "iris Waiting")
	w.rebind("payloads", now)
	w.settle()
	w.assertRevisions(3, "iris")
}

// An upgrade of Knative brings its own queue-proxy back. What was in ours sends nothing, and its owner's next Revision
// gets a container.
func TestKnativesQueueProxyReturns(t *testing.T) {
	w := unbound(t, "iris")
	w.queueProxy("ours:v1")
	w.bind("payloads", now)
	w.serve("iris")
	w.assertStates("payloads", "iris Bound")
	w.assert("containers", len(w.services["iris"].Spec.Template.Spec.Containers), 1)

	w.queueProxy("knatives")
	w.settle()
	w.assertStates("payloads", "iris NotBound")
	w.assertSaid("payloads", v1alpha1.SubjectsBound, "False", "queue-sidecar-image: ours:v1")
	w.assertRevisions(2, "iris")

	w.assert("containers", len(w.deploy("iris").Spec.Containers), 2)
	w.serve("iris")
	w.assertStates("payloads", "iris Bound")
}

// updated settles, and returns the Knative Services that get a Revision by that.
func (w *world) updated() (names string) {
	w.Helper()
	return strings.ReplaceAll(strings.Join(slices.DeleteFunc(w.settle(), func(write string) bool { return write == "status" }), " "), "update ", "")
}

// A rollout changes a few at a time, and stops if one of them doesn't become ready. OnNextChange pauses it.
func TestARolloutIsStaged(t *testing.T) {
	w := unbound(t, "a", "b", "c", "d", "e", "f")
	w.fail("a")
	w.bind("payloads", now)
	w.assert("another Revision doesn't help one that isn't ready", w.updated(), "b c d")
	w.assert("while they start", w.updated(), "")
	w.ready("c")
	w.assert("when one is ready", w.updated(), "e")
	w.rebind("payloads", later)
	w.ready("b", "d")
	w.assert("in a pause", w.updated(), "")
	w.rebind("payloads", now)
	w.assert("after it", w.updated(), "f")
	w.ready("a")
	w.assert("what was repaired", w.updated(), "a")
	w.ready("a", "e")
	w.fail("f")
	w.create("g")
	w.assert("when one doesn't become ready", w.updated(), "")
	w.assertSaid("payloads", v1alpha1.SubjectsBound, "Unknown", "no such image")
}

// Ten thousand Knative Services mustn't take weeks.
func TestARolloutThatGoesWellIsFaster(t *testing.T) {
	w := unbound(t, strings.Fields("a b c d e f g h i j")...)
	w.bind("payloads")
	for i := range 50 {
		name := fmt.Sprint("bound-", i)
		w.create(name)
		w.deploy(name)
		w.ready(name)
	}
	w.rebind("payloads", now)
	w.assert("beside 50 that serve with the agent", w.updated(), "a b c d e")
}

func TestWhatABindingSays(t *testing.T) {
	quota := func(memory string) func(*world) {
		return func(w *world) {
			w.put(FromYAML[corev1.ResourceQuota](`{metadata: {name: small, namespace: models}, spec: {hard: {requests.memory: ` + memory + `}}}`))
		}
	}
	for what, test := range map[string]struct {
		service, binding string
		platform         func(w *world)
		states           string
		condition        apis.ConditionType
		status, message  string
	}{
		"no Knative Service":     {"", "spec: {subject: {name: absent, selector: null}}", nil, "", v1alpha1.SubjectsBound, "False", "absent"},
		"one by its name":        {"", "spec: {subject: {name: a, selector: null}}", nil, "a Waiting", v1alpha1.SubjectsBound, "True", "a: "},
		"no included namespace":  {"", "", func(w *world) { w.include(namespace, notIncluded) }, "", v1alpha1.SubjectsBound, "False", "include=true"},
		"one that KServe logs":   {`spec: {template: {metadata: {annotations: {internal.serving.kserve.io/logger: "true"}}}}`, now, nil, "a NotBound", v1alpha1.SubjectsBound, "False", "KServe"},
		"a port of the agent":    {listensOn(9081), now, nil, "a NotBound", v1alpha1.SubjectsBound, "False", "9081"},
		"a Revision with a name": {"spec: {template: {metadata: {name: a-v1}}}", now, nil, "a Waiting", v1alpha1.SubjectsBound, "True", "a-v1"},
		"a pinned Revision":      {"spec: {traffic: [{revisionName: a-00001, percent: 100}]}", now, nil, "a Waiting", v1alpha1.SubjectsBound, "True", "spec.traffic"},
		"one of KServe's":        {"metadata: {labels: {serving.kserve.io/inferenceservice: a}}", "", nil, "a Waiting", v1alpha1.SubjectsBound, "True", "KServe"},
		"an older binding":       {"", now, func(w *world) { w.bind("older", older) }, "a NotBound", v1alpha1.SubjectsBound, "False", `"older"`},
		"a missing annotation":   {Annotations("team: null"), "", nil, "a Waiting", v1beta1.MetadataReady, "False", "team"},
		"a missing Broker":       {"", now, func(w *world) { w.remove("default") }, "a RollingOut", v1beta1.SinkResolved, "False", "Broker models/default"},
		"a quota without room":   {"", now, quota("1Mi"), "a NotBound", v1alpha1.SubjectsBound, "False", "ResourceQuota small"},
		"room for one more pod":  {"", now, quota("100Mi"), "a RollingOut", v1beta1.SinkResolved, "True", ""},
		"one that is the sink":   {"", "spec: {rollout: Now, logger: {url: http://a.models}}", nil, "a NotBound", v1alpha1.SubjectsBound, "False", "itself"},
	} {
		t.Run(what, func(t *testing.T) {
			w := newWorld(t)
			w.create("a", test.service)
			if test.platform != nil {
				test.platform(w)
			}
			w.bind("payloads", test.binding)
			w.assert("it gets a Revision", w.updated() == "a", test.states == "a RollingOut")
			w.assertStates("payloads", test.states)
			w.assertSaid("payloads", test.condition, test.status, test.message)
		})
	}
}

func listensOn(port int) string {
	return fmt.Sprintf("spec: {template: {spec: {containers: [{image: model:v1, ports: [{containerPort: %d}]}]}}}", port)
}

// The agents that there are stop sending when the sink becomes their own service, so nobody may call them bound.
func TestASinkThatBecomesTheServiceItselfIsTold(t *testing.T) {
	w := bound(t, "a")
	w.rebind("payloads", "spec: {logger: {delivery: {deadLetterSink: {uri: http://a.models}}}}")
	w.settle()
	w.assertSaid("payloads", v1beta1.LoggerValid, "False SinkIsSelf")
	w.rebind("payloads", "spec: {logger: {url: http://a.models}}")
	w.settle()
	w.assertStates("payloads", "a NotBound")
	w.assertSaid("payloads", v1alpha1.SubjectsBound, "False", "itself")
	w.assertSink("a", "")
	w.assertRevisions(2, "a")
}

// Tools that deploy a binding wait until it is ready. That must not depend on what owners deploy later.
func TestABindingIsReadyWithoutItsOwnersNextDeployment(t *testing.T) {
	w := newWorld(t)
	w.bind("payloads")
	w.bindCluster("every", "spec: {selector: {matchLabels: {absent: x}}}")
	assertReady := func(want string) {
		t.Helper()
		w.settle()
		w.assertSaid("payloads", apis.ConditionReady, want)
	}
	assertReady("True")
	w.assertSaid("every", apis.ConditionReady, "True")
	w.create("a")
	assertReady("True")
	w.rebind("payloads", now)
	assertReady("Unknown")
	w.ready("a")
	assertReady("True")
	// Its Revision served before it failed, so the agent isn't the cause.
	w.fail("a")
	assertReady("True")
	w.assertRevisions(2, "a")
}

const starting = `status: {latestReadyRevisionName: null, conditions: [{type: Ready, status: Unknown}]}`

// Helm and Argo CD create a Knative Service before its binding.
func TestWhatIsAppliedTogetherHasTheAgentAtOnce(t *testing.T) {
	w := unbound(t, "old", "new", "serves")
	// However long this test takes, it is new.
	isNew := "metadata: {creationTimestamp: " + time.Now().Add(time.Hour).Format(time.RFC3339) + "}"
	w.change("old", starting)
	w.change("new", starting, isNew)
	w.change("serves", isNew)
	w.bind("payloads")
	w.assert("it changes", w.updated(), "new")

	// Its first Revision goes once there is another one, which Knative Serving has to make first.
	w.assert("deleted", w.deleted, []string(nil))
	w.change("new", "status: {observedGeneration: 2, latestCreatedRevisionName: new-00002}")
	w.serve("new")
	w.assert("deleted", w.deleted, []string{"new-00001"})
	w.assertStates("payloads", "new Bound, old Waiting, serves Waiting")
	w.assertRevisions(2, "new")
}

// The model comes first, with or without an agent.
func TestTheFirstRevisionStaysUnlessAnotherOneStarts(t *testing.T) {
	for what, patch := range map[string]string{
		"somebody copied the Knative Service with its annotations": "{metadata: {generation: 1}, status: {observedGeneration: 1}}",
		"Knative Serving can't create the second one":              "status: {observedGeneration: 2}",
		"the second one failed":                                    `status: {observedGeneration: 2, latestCreatedRevisionName: iris-00002, conditions: [{type: ConfigurationsReady, status: "False"}]}`,
	} {
		w := unbound(t, "iris")
		w.bind("payloads", now)
		w.assert("it changes", w.updated(), "iris")
		w.change("iris", starting, patch)
		w.settle()
		w.assert(what, w.deleted, []string(nil))
	}
}

// Bound means that the agent serves.
func TestBoundIsTrue(t *testing.T) {
	w := bound(t, "iris")
	w.change("iris", "status: {traffic: [{revisionName: iris-00001, percent: 100}]}")
	w.settle()
	w.assertStates("payloads", "iris Waiting")
	w.assertSaid("payloads", v1alpha1.SubjectsBound, "True", "iris-00001")
	w.deploy("iris")
	w.fail("iris")
	w.config.Agent.Image = "agent:v2"
	w.settle()
	w.assertSaid("payloads", v1alpha1.SubjectsBound, "True", "no such image")
	w.assertSaid("payloads", v1beta1.AgentCurrent, "False Behind", "iris", "agent image")
}

func TestAMissingBrokerGetsEventsOnceItExists(t *testing.T) {
	w := unbound(t, "iris")
	w.remove("default")
	w.bind("payloads", now)
	w.serve("iris")
	w.assertSink("iris", "")
	w.broker("default", "url: http://at-last")
	w.settle()
	w.assertSink("iris", "http://at-last")
	// Its last address holds while it has none.
	w.remove("default")
	w.settle()
	w.assertSink("iris", "http://at-last")
	w.assertRevisions(2, "iris")
}

// Kubernetes events say what turns bad, and when it is well again.
func TestWhatTurnsBadIsAnEvent(t *testing.T) {
	w := unbound(t, "a", "b")
	w.bind("payloads")
	for _, step := range []struct {
		happens func()
		want    string
	}{
		{func() {}, ""},
		{func() { w.change("a", listensOn(9081)) }, "Warning NotBound"},
		{w.restart, ""},
		{func() { w.change("a", listensOn(8080)) }, "Normal SubjectsBound"},
		{func() { w.remove("default") }, "Warning NotResolved"},
		{w.restart, ""},
		{func() { w.include(namespace) }, "Normal SinkResolved"},
	} {
		step.happens()
		w.serve()
		w.assert("events", w.events(), step.want)
	}
}

// Each namespace has its own Broker.
func TestAClusterLoggerBinding(t *testing.T) {
	w := unbound(t, "a")
	w.include("team-b", "metadata: {labels: {stage: prod}}")
	w.include("team-c")
	w.create("b", "metadata: {namespace: team-b}")
	w.create("c", "metadata: {namespace: team-c}")
	w.bindCluster("every", now)
	w.serve("a", "b", "c")
	w.assertStates("every", "models/a Bound, team-b/b Bound, team-c/c Bound")
	w.assertSink("a", broker)
	w.assertSink("b", "http://broker.team-b")

	w.rebind("every", "spec: {logger: {payload: None}, namespaceSelector: {matchExpressions: [{key: stage, operator: DoesNotExist}]}}")
	w.settle()
	w.assert("the payload", w.document("a").Payload, agentconfig.PayloadNone)
	w.assertSink("b", "")
	w.assertRevisions(2, "a", "b", "c")
}

// The token for a namespace's own Broker is the same from a rollout and from the owner's next deployment: admission
// refuses the controller another one.
func TestAClusterLoggerBindingBringsTokens(t *testing.T) {
	const audience = "eventing.knative.dev/broker/models/default"
	w := unbound(t, "iris")
	w.broker("default", "url: http://broker, audience: "+audience)
	w.bindCluster("every", now)
	w.settle()
	w.assert("from the rollout", sidecar.GetInjectionRecord(&w.services["iris"].Spec.Template).Agent.Audience, audience)
	w.assert("from the next deployment", sidecar.GetInjectionRecord(w.deploy("iris")).Agent.Audience, audience)
}

// An audit that the cluster asks for happens, whatever a team binds, and everybody can read whose settings hold.
func TestTheClusterComesFirst(t *testing.T) {
	w := bound(t, "a", "b")
	w.rebind("payloads", "spec: {logger: {mode: request}}")
	w.bindCluster("audit", older)
	w.bindCluster("younger", "spec: {logger: {payload: None}}")
	w.settle()
	w.assertStates("audit", "models/a Bound, models/b Bound")
	w.assertStates("younger", "models/a NotBound, models/b NotBound")
	w.assertStates("payloads", "a NotBound, b NotBound")
	w.assertSaid("payloads", v1alpha1.SubjectsBound, "False", `ClusterLoggerBinding "audit"`)
	w.assert("settings", []any{w.document("a").Mode, w.document("a").Payload}, []any{agentconfig.ModeAll, agentconfig.PayloadNone})

	for _, name := range []string{"audit", "younger"} {
		w.rebind(name, "spec: {namespaceSelector: {matchLabels: {stage: prod}}}")
	}
	w.settle()
	w.assertStates("payloads", "a Bound, b Bound")
	w.assert("left to their team", w.document("a").Mode, agentconfig.ModeRequest)
	w.assertRevisions(2, "a", "b")
}
