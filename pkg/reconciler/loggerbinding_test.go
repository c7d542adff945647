/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	. "github.com/sidenote-dev/sidenote/test/fixture"
)

// bindingName is the name of the LoggerBinding under test.
const bindingName = "payloads"

// Patches for a binding.
const (
	rolloutNow          = "spec: {rollout: Now}"
	rolloutOnNextChange = "spec: {rollout: OnNextChange}"
	createdEarlier      = "metadata: {creationTimestamp: 2020-01-01T00:00:00Z}"
)

// withoutOptIn is a patch that removes the opt-in label from a namespace.
const withoutOptIn = "metadata: {labels: null}"

// withoutReadyRevision is a patch that makes a Knative Service look as if its first Revision were still starting.
const withoutReadyRevision = "status: {latestReadyRevisionName: null, conditions: [{type: Ready, status: Unknown}]}"

// withModelPort returns a patch that sets the container port of a Knative Service.
func withModelPort(port int) string {
	container := fmt.Sprintf("{image: model:v1, ports: [{containerPort: %d}]}", port)
	return "spec: {template: {spec: {containers: [" + container + "]}}}"
}

// newClusterWithServices returns a cluster with ready Knative Services and no binding.
func newClusterWithServices(t *testing.T, serviceNames ...string) *fakeCluster {
	t.Helper()
	c := newFakeCluster(t)
	for _, name := range serviceNames {
		c.createReadyService(name)
	}
	return c
}

// newClusterWithBoundServices returns a cluster in which the LoggerBinding bindingName has rolled out the agent to all
// Knative Services. Each of them has two Revisions.
func newClusterWithBoundServices(t *testing.T, serviceNames ...string) *fakeCluster {
	t.Helper()
	c := newClusterWithServices(t, serviceNames...)
	c.put(NewLoggerBinding(bindingName, rolloutNow))
	// The rollout proceeds in batches, so it needs at most one round per Knative Service.
	for range serviceNames {
		c.convergeUntilReady(serviceNames...)
	}
	c.assertRevisionCount(2, serviceNames...)
	return c
}

// patchBinding patches a LoggerBinding or ClusterLoggerBinding, without reconciling it.
func (c *fakeCluster) patchBinding(name string, patches ...string) {
	object := c.getObject(name)
	if b, ok := object.(*v1alpha1.LoggerBinding); ok {
		c.put(Patched(b, patches...))
		return
	}
	c.put(Patched(object.(*v1alpha1.ClusterLoggerBinding), patches...))
}

func (c *fakeCluster) bindingStatus(name string) v1alpha1.LoggerBindingStatus {
	object := c.getObject(name)
	if b, ok := object.(*v1alpha1.LoggerBinding); ok {
		return b.Status
	}
	return object.(*v1alpha1.ClusterLoggerBinding).Status
}

// submitTemplate updates the template of a Knative Service as a client would, passing through Knative Serving's
// defaulting and sidecar injection.
func (c *fakeCluster) submitTemplate(serviceName string, template *sidecar.Template) {
	c.t.Helper()
	oldService := c.services[serviceName]

	service := oldService.DeepCopy()
	service.Spec.Template = *template.DeepCopy()
	service.SetDefaults(apis.WithinUpdate(c.ctx, oldService))

	desiredAgent := func(*sidecar.Template) *sidecar.Agent {
		match, err := c.bindingResolver.Resolve(oldService)
		c.must(err)
		if match == nil {
			return nil
		}
		return match.DesiredAgent(c.ctx, c.config)
	}
	ctx := apis.WithinParent(c.ctx, service.ObjectMeta)
	service.Spec.Template = *sidecar.Admit(ctx, &oldService.Spec.Template, &service.Spec.Template, desiredAgent)

	c.must(c.admitAndStoreService(service))
}

// deployNewImage appends "1" to the model's image tag, as a change by the user, and returns the stored template.
func (c *fakeCluster) deployNewImage(serviceName string) *sidecar.Template {
	c.t.Helper()
	template := c.services[serviceName].Spec.Template.DeepCopy()
	template.Spec.Containers[0].Image += "1"
	c.submitTemplate(serviceName, template)
	return &c.services[serviceName].Spec.Template
}

// assertSubjects checks status.subjects of a binding. Each entry of want has the form "<Knative Service> <state>".
func (c *fakeCluster) assertSubjects(name string, want ...string) {
	c.t.Helper()
	subjects := c.bindingStatus(name).Subjects

	var got []string
	for _, subject := range subjects {
		got = append(got, subject.FullName()+" "+string(subject.State))
	}
	c.assertEqual(fmt.Sprintf("states in %+v", subjects), got, want)
}

// assertConvergeUpdates converges and checks which Knative Services the controller updates on the way.
func (c *fakeCluster) assertConvergeUpdates(want ...string) {
	c.t.Helper()
	var got []string
	for _, write := range c.converge() {
		if write != statusUpdate {
			got = append(got, strings.TrimPrefix(write, "update "))
		}
	}
	c.assertEqual("updated Knative Services", got, want)
}

func (c *fakeCluster) assertConvergeUpdatesNothing() {
	c.t.Helper()
	c.assertConvergeUpdates()
}

func TestBindingPreviewsRolloutInStatus(t *testing.T) {
	c := newClusterWithServices(t, "a", "b")
	c.put(NewLoggerBinding(bindingName))
	c.converge()
	c.assertSubjects(bindingName, "a Waiting", "b Waiting")
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "True", "rollout: Now")
	c.assertEqual("status.newRevisions", c.bindingStatus(bindingName).NewRevisions, []string{"a", "b"})
	c.assertRevisionCount(1, "a", "b")

	// The first reconcile of a generation only stores the status, from which the webhook reads the sink address.
	c.patchBinding(bindingName, rolloutNow)
	c.must(c.reconcileOnce())
	c.assertRevisionCount(1, "a", "b")

	c.convergeUntilReady("a", "b")
	c.assertRevisionCount(2, "a", "b")
	c.assertSubjects(bindingName, "a Bound", "b Bound")
	c.assertCondition(bindingName, apis.ConditionReady, "True")
	status := c.bindingStatus(bindingName)
	c.assertEqual("length of status.newRevisions", len(status.NewRevisions), 0)
	c.assertEqual("status.sink.url", status.Sink.URL.String(), defaultBrokerURL)
}

// Only the user's own changes and an explicit rollout may create a Revision.
func TestClusterChangesCreateNoRevision(t *testing.T) {
	serviceNames := []string{"a", "b", "c", "d"}
	changes := map[string]func(*fakeCluster){
		"new agent image": func(c *fakeCluster) {
			c.config.Agent.Image = "agent:v2"
		},
		"new agent image while models are not ready": func(c *fakeCluster) {
			c.markFailed(serviceNames...)
			c.config.Agent.Image = "agent:v2"
		},
		"new default agent resources": func(c *fakeCluster) {
			c.config.Agent.Resources.Limits["memory"] = resource.MustParse("1Gi")
		},
		"Broker address changed": func(c *fakeCluster) {
			c.putBroker("default", "url: http://other")
		},
		"Broker deleted": func(c *fakeCluster) {
			c.deleteObject("default")
		},
		"logger mode changed": func(c *fakeCluster) {
			c.patchBinding(bindingName, "spec: {logger: {mode: request}}")
		},
		"binding deleted": func(c *fakeCluster) {
			c.deleteObject(bindingName)
		},
		"binding deleted during a controller restart": func(c *fakeCluster) {
			c.deleteObject(bindingName)
			c.restartControllers()
		},
		"selector no longer matches": func(c *fakeCluster) {
			c.patchBinding(bindingName, "spec: {subject: {selector: {matchLabels: {app: x}}}}")
		},
		"namespace opted out": func(c *fakeCluster) {
			c.putNamespace(testNamespace, withoutOptIn)
		},
		"annotation value changed": func(c *fakeCluster) {
			c.patchService("a", Annotations("team: other"))
		},
		"older binding takes precedence": func(c *fakeCluster) {
			c.put(NewLoggerBinding("older", createdEarlier, rolloutNow))
		},
		"rollout field removed": func(c *fakeCluster) {
			c.patchBinding(bindingName, "spec: {rollout: null}")
		},
	}
	for name, changeCluster := range changes {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, serviceNames...)
			userTemplate := sidecar.ExtractUserTemplate(c.ctx, nil, &c.services["a"].Spec.Template)

			changeCluster(c)
			for range 3 {
				c.converge()
				c.restartControllers()
				for _, serviceName := range serviceNames {
					// KServe's controller and GitOps tools keep resubmitting the user's template.
					c.submitTemplate(serviceName, userTemplate)
					c.submitTemplate(serviceName, &c.services[serviceName].Spec.Template)
				}
			}
			c.assertRevisionCount(2, serviceNames...)
		})
	}
}

// Deleting a binding creates no Revision. The running agents are disabled, and the user's next Revision has no agent.
func TestDeletingBindingDisablesAgents(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.deleteObject(bindingName)
	c.assertLoggingDisabled("iris")

	// Recreating the binding enables the same agents.
	c.put(NewLoggerBinding(bindingName))
	c.converge()
	c.assertSinkURL("iris", defaultBrokerURL)
	c.assertRevisionCount(2, "iris")

	c.deleteObject(bindingName)
	template := c.deployNewImage("iris")
	c.assertEqual("HasAgent() for the new template", sidecar.HasAgent(template), false)
	c.assertEqual("injection record", template.Annotations[bindings.RecordAnnotationKey], "")
	c.assertEqual("model image", template.Spec.Containers[0].Image, "model:v11")

	// The old pods still have the agent, and so would those started by a rollback.
	c.assertLoggingDisabled("iris")
	c.convergeUntilReady("iris")
	c.assertLoggingDisabled("iris")
}

// Resources are part of the pod spec, so changing them needs a Revision. spec.rollout determines when it is created.
func TestAgentResourceChangeFollowsRolloutPolicy(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")

	c.patchBinding(bindingName, rolloutOnNextChange, "spec: {logger: {resources: {limits: {memory: 1Gi}}}}")
	c.converge()
	c.assertRevisionCount(2, "iris")
	c.assertSubjects(bindingName, "iris Waiting")

	c.patchBinding(bindingName, rolloutNow)
	c.converge()
	c.assertRevisionCount(3, "iris")
}

// Upgrading Knative restores its own queue-proxy image. Agents that ran in Sidenote's queue-proxy are then gone, until
// the user's next Revision gets an agent container.
func TestQueueProxyImageReverted(t *testing.T) {
	c := newClusterWithServices(t, "iris")
	c.setQueueProxyImage(sidenoteQueueProxyImage)
	c.put(NewLoggerBinding(bindingName, rolloutNow))
	c.convergeUntilReady("iris")
	c.assertSubjects(bindingName, "iris Bound")
	c.assertEqual("container count", len(c.services["iris"].Spec.Template.Spec.Containers), 1)

	c.setQueueProxyImage(knativeQueueProxyImage)
	c.converge()
	c.assertSubjects(bindingName, "iris NotBound")
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "False", "queue-sidecar-image: "+sidenoteQueueProxyImage)
	c.assertRevisionCount(2, "iris")

	template := c.deployNewImage("iris")
	c.assertEqual("container count", len(template.Spec.Containers), 2)
	c.convergeUntilReady("iris")
	c.assertSubjects(bindingName, "iris Bound")
}

func TestRolloutProceedsInBatches(t *testing.T) {
	c := newClusterWithServices(t, "a", "b", "c", "d", "e", "f")
	c.markFailed("a")

	// The first batch skips "a": a new Revision would not help a Knative Service that is not ready.
	c.put(NewLoggerBinding(bindingName, rolloutNow))
	c.assertConvergeUpdates("b", "c", "d")

	// The next update starts only when a Service of the first batch becomes ready.
	c.assertConvergeUpdatesNothing()
	c.markReady("c")
	c.assertConvergeUpdates("e")

	// OnNextChange pauses the rollout, and Now resumes it.
	c.patchBinding(bindingName, rolloutOnNextChange)
	c.markReady("b", "d")
	c.assertConvergeUpdatesNothing()
	c.patchBinding(bindingName, rolloutNow)
	c.assertConvergeUpdates("f")

	// "a" is updated once it has recovered.
	c.markReady("a")
	c.assertConvergeUpdates("a")

	// A failed update halts the rollout.
	c.markReady("a", "e")
	c.markFailed("f")
	c.createReadyService("g")
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "Unknown", revisionFailureMessage)
}

// An agent without a root key never accepts settings, so each service would need a second Revision.
func TestRolloutWaitsForRootKey(t *testing.T) {
	c := newClusterWithServices(t, "a")
	c.ctx = settingsroot.ToContext(c.ctx, settingsroot.Root{Err: errors.New("the Secret is missing")})
	c.put(NewLoggerBinding(bindingName, rolloutNow))
	c.assertConvergeUpdatesNothing()
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "True", "the Secret is missing")

	c.ctx = settingsroot.ToContext(c.ctx, settingsroot.Root{PublicKey: "root"})
	c.assertConvergeUpdates("a")
}

// With a fixed batch size, a rollout to 10,000 Knative Services would take weeks.
func TestRolloutConcurrencyGrowsWithBoundServices(t *testing.T) {
	c := newClusterWithServices(t, "a", "b", "c", "d", "e", "f", "g", "h", "i", "j")
	c.put(NewLoggerBinding(bindingName))
	for i := range 50 {
		name := fmt.Sprintf("bound-%d", i)
		c.createReadyService(name)
		c.deployNewImage(name)
		c.markReady(name)
	}

	// 50 bound Knative Services allow 5 concurrent updates.
	c.patchBinding(bindingName, rolloutNow)
	c.assertConvergeUpdates("a", "b", "c", "d", "e")
}

func newMemoryQuota(requests string) *corev1.ResourceQuota {
	return FromYAML[corev1.ResourceQuota](
		"metadata: {name: small, namespace: models}",
		"spec: {hard: {requests.memory: "+requests+"}}",
	)
}

func TestBindingStatus(t *testing.T) {
	tests := []struct {
		name         string
		servicePatch string
		bindingPatch string
		setUpCluster func(*fakeCluster)
		// wantState is the state of the only Knative Service, "a". It is empty if the status must not list that
		// Service.
		wantState     v1alpha1.SubjectState
		conditionType apis.ConditionType
		wantStatus    string
		wantInMessage string
	}{{
		name:          "named subject does not exist",
		bindingPatch:  "spec: {subject: {name: absent, selector: null}}",
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "False",
		wantInMessage: "absent",
	}, {
		name:          "named subject exists",
		bindingPatch:  "spec: {subject: {name: a, selector: null}}",
		wantState:     v1alpha1.SubjectWaiting,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "True",
		wantInMessage: "a: ",
	}, {
		name:          "namespace has not opted in",
		setUpCluster:  func(c *fakeCluster) { c.putNamespace(testNamespace, withoutOptIn) },
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "False",
		wantInMessage: "include=true",
	}, {
		name:          "KServe logger is enabled",
		servicePatch:  `spec: {template: {metadata: {annotations: {internal.serving.kserve.io/logger: "true"}}}}`,
		bindingPatch:  rolloutNow,
		wantState:     v1alpha1.SubjectNotBound,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "False",
		wantInMessage: "KServe",
	}, {
		name:          "port conflicts with the agent",
		servicePatch:  withModelPort(9081),
		bindingPatch:  rolloutNow,
		wantState:     v1alpha1.SubjectNotBound,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "False",
		wantInMessage: "9081",
	}, {
		name:          "template has a fixed Revision name",
		servicePatch:  "spec: {template: {metadata: {name: a-v1}}}",
		bindingPatch:  rolloutNow,
		wantState:     v1alpha1.SubjectWaiting,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "True",
		wantInMessage: "a-v1",
	}, {
		name:          "traffic is pinned to a Revision",
		servicePatch:  "spec: {traffic: [{revisionName: a-00001, percent: 100}]}",
		bindingPatch:  rolloutNow,
		wantState:     v1alpha1.SubjectWaiting,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "True",
		wantInMessage: "spec.traffic",
	}, {
		name:          "subject is owned by KServe",
		servicePatch:  "metadata: {labels: {serving.kserve.io/inferenceservice: a}}",
		wantState:     v1alpha1.SubjectWaiting,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "True",
		wantInMessage: "KServe",
	}, {
		name:          "older binding takes precedence",
		bindingPatch:  rolloutNow,
		setUpCluster:  func(c *fakeCluster) { c.put(NewLoggerBinding("older", createdEarlier)) },
		wantState:     v1alpha1.SubjectNotBound,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "False",
		wantInMessage: `"older"`,
	}, {
		name:          "annotation is missing",
		servicePatch:  Annotations("team: null"),
		wantState:     v1alpha1.SubjectWaiting,
		conditionType: v1beta1.MetadataReady,
		wantStatus:    "False",
		wantInMessage: "team",
	}, {
		name:          "Broker is missing",
		bindingPatch:  rolloutNow,
		setUpCluster:  func(c *fakeCluster) { c.deleteObject("default") },
		wantState:     v1alpha1.SubjectRollingOut,
		conditionType: v1beta1.SinkResolved,
		wantStatus:    "False",
		wantInMessage: "Broker models/default",
	}, {
		name:          "quota is too small",
		bindingPatch:  rolloutNow,
		setUpCluster:  func(c *fakeCluster) { c.put(newMemoryQuota("1Mi")) },
		wantState:     v1alpha1.SubjectNotBound,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "False",
		wantInMessage: "ResourceQuota small",
	}, {
		name:          "quota allows one more pod",
		bindingPatch:  rolloutNow,
		setUpCluster:  func(c *fakeCluster) { c.put(newMemoryQuota("100Mi")) },
		wantState:     v1alpha1.SubjectRollingOut,
		conditionType: v1beta1.SinkResolved,
		wantStatus:    "True",
	}, {
		name:          "subject is its own sink",
		bindingPatch:  "spec: {rollout: Now, logger: {url: http://a.models}}",
		wantState:     v1alpha1.SubjectNotBound,
		conditionType: v1alpha1.SubjectsBound,
		wantStatus:    "False",
		wantInMessage: v1beta1.SinkLoopMessage,
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var wantUpdates, wantSubjects []string
			if test.wantState == v1alpha1.SubjectRollingOut {
				wantUpdates = []string{"a"}
			}
			if test.wantState != "" {
				wantSubjects = []string{"a " + string(test.wantState)}
			}

			c := newFakeCluster(t)
			c.createReadyService("a", test.servicePatch)
			if test.setUpCluster != nil {
				test.setUpCluster(c)
			}
			c.put(NewLoggerBinding(bindingName, test.bindingPatch))

			c.assertConvergeUpdates(wantUpdates...)
			c.assertSubjects(bindingName, wantSubjects...)
			c.assertCondition(bindingName, test.conditionType, test.wantStatus, test.wantInMessage)
		})
	}
}

// Running agents are disabled when the sink is changed to their own Knative Service, so that Service must no longer be
// reported as bound.
func TestSinkLoopOnBoundServiceIsReported(t *testing.T) {
	c := newClusterWithBoundServices(t, "a")

	c.patchBinding(bindingName, "spec: {logger: {delivery: {deadLetterSink: {uri: http://a.models}}}}")
	c.converge()
	c.assertCondition(bindingName, v1beta1.LoggerValid, "False/SinkIsSelf")

	c.patchBinding(bindingName, "spec: {logger: {url: http://a.models}}")
	c.converge()
	c.assertSubjects(bindingName, "a NotBound")
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "False", v1beta1.SinkLoopMessage)
	c.assertLoggingDisabled("a")
	c.assertRevisionCount(2, "a")
}

// Deployment tools wait for a binding to become ready, so readiness must not depend on what users deploy later.
func TestBindingReadiness(t *testing.T) {
	c := newFakeCluster(t)
	convergeAndCheck := func(wantReady string) {
		t.Helper()
		c.converge()
		c.assertCondition(bindingName, apis.ConditionReady, wantReady)
	}

	// Bindings that select nothing are ready.
	c.put(NewLoggerBinding(bindingName))
	c.put(NewClusterBinding("audit", "spec: {selector: {matchLabels: {absent: x}}}"))
	convergeAndCheck("True")
	c.assertCondition("audit", apis.ConditionReady, "True")

	// A binding is also ready if it waits for the user's next change.
	c.createReadyService("a")
	convergeAndCheck("True")

	// Only a rollout in progress delays readiness.
	c.patchBinding(bindingName, rolloutNow)
	convergeAndCheck("Unknown")
	c.markReady("a")
	convergeAndCheck("True")

	// The Revision was ready before it failed, so the agent is not the cause.
	c.markFailed("a")
	convergeAndCheck("True")
	c.assertRevisionCount(2, "a")
}

// Helm and Argo CD create a Knative Service before its binding. Such a Knative Service gets the agent without rollout:
// Now, provided that it is new and not serving yet.
func TestNewServiceIsInjectedImmediately(t *testing.T) {
	// A timestamp in the future stays recent however long the test takes.
	createdRecently := "metadata: {creationTimestamp: " + time.Now().Add(time.Hour).Format(time.RFC3339) + "}"
	c := newClusterWithServices(t, "old", "new", "serving")
	c.patchService("old", withoutReadyRevision)
	c.patchService("new", withoutReadyRevision, createdRecently)
	c.patchService("serving", createdRecently)

	c.put(NewLoggerBinding(bindingName))
	c.assertConvergeUpdates("new")

	// The first Revision is deleted only after Knative Serving has created the second one.
	c.assertEqual("deleted Revisions", c.deletedRevisions, []string(nil))
	c.patchService("new", "status: {observedGeneration: 2, latestCreatedRevisionName: new-00002}")
	c.convergeUntilReady("new")
	c.assertEqual("deleted Revisions", c.deletedRevisions, []string{"new-00001"})
	c.assertSubjects(bindingName, "new Bound", "old Waiting", "serving Waiting")
	c.assertRevisionCount(2, "new")
}

// The first Revision is deleted only if a working replacement exists, because serving takes priority over logging.
func TestFirstRevisionIsKeptWithoutReplacement(t *testing.T) {
	patches := map[string]string{
		"Service was copied with its annotations": "{metadata: {generation: 1}, status: {observedGeneration: 1}}",
		"second Revision was not created":         "status: {observedGeneration: 2}",
		"second Revision failed": `
status:
  observedGeneration: 2
  latestCreatedRevisionName: iris-00002
  conditions: [{type: ConfigurationsReady, status: "False"}]`,
	}
	for name, patch := range patches {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithServices(t, "iris")
			c.put(NewLoggerBinding(bindingName, rolloutNow))
			c.assertConvergeUpdates("iris")

			c.patchService("iris", withoutReadyRevision, patch)
			c.converge()
			c.assertEqual("deleted Revisions", c.deletedRevisions, []string(nil))
		})
	}
}

func TestSubjectIsBoundOnlyWhenServingWithAgent(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")

	// The traffic goes to the Revision without the agent.
	c.patchService("iris", "status: {traffic: [{revisionName: iris-00001, percent: 100}]}")
	c.converge()
	c.assertSubjects(bindingName, "iris Waiting")
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "True", "iris-00001")

	// The latest Revision fails. An outdated agent is still reported.
	c.deployNewImage("iris")
	c.markFailed("iris")
	c.config.Agent.Image = "agent:v2"
	c.converge()
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "True", revisionFailureMessage)
	c.assertCondition(bindingName, v1beta1.AgentCurrent, "False/Behind", "iris", "agent image")
}

func TestBindingResolvesBrokerCreatedLater(t *testing.T) {
	const brokerURL = "http://late-broker"
	c := newClusterWithServices(t, "iris")
	c.deleteObject("default")
	c.put(NewLoggerBinding(bindingName, rolloutNow))
	c.convergeUntilReady("iris")
	c.assertLoggingDisabled("iris")

	c.putBroker("default", "url: "+brokerURL)
	c.converge()
	c.assertSinkURL("iris", brokerURL)

	// When the Broker is deleted, its last known address stays in use.
	c.deleteObject("default")
	c.converge()
	c.assertSinkURL("iris", brokerURL)
	c.assertRevisionCount(2, "iris")
}

func TestBindingRecordsEventsOnConditionTransitions(t *testing.T) {
	c := newClusterWithServices(t, "a", "b")
	c.put(NewLoggerBinding(bindingName))
	c.converge()
	c.assertNoEvents()

	c.patchService("a", withModelPort(9081))
	c.converge()
	c.assertEvents("Warning NotBound")

	// A restart does not repeat the event.
	c.restartControllers()
	c.converge()
	c.assertNoEvents()

	c.patchService("a", withModelPort(8080))
	c.converge()
	c.assertEvents("Normal SubjectsBound")

	c.deleteObject("default")
	c.converge()
	c.assertEvents("Warning NotResolved")

	c.restartControllers()
	c.converge()
	c.assertNoEvents()

	c.putBroker("default", "url: "+defaultBrokerURL)
	c.converge()
	c.assertEvents("Normal SinkResolved")
}

func TestClusterBindingAcrossNamespaces(t *testing.T) {
	c := newClusterWithServices(t, "a")
	c.putNamespace("team-b", "metadata: {labels: {stage: prod}}")
	c.putNamespace("team-c")
	c.createReadyService("b", "metadata: {namespace: team-b}")
	c.createReadyService("c", "metadata: {namespace: team-c}")

	// Each namespace logs to its own default Broker.
	c.put(NewClusterBinding("audit", rolloutNow))
	c.convergeUntilReady("a", "b", "c")
	c.assertSubjects("audit", "models/a Bound", "team-b/b Bound", "team-c/c Bound")
	c.assertSinkURL("a", defaultBrokerURL)
	c.assertSinkURL("b", "http://broker.team-b")

	c.patchBinding("audit",
		"spec: {logger: {payload: None}}",
		"spec: {namespaceSelector: {matchExpressions: [{key: stage, operator: DoesNotExist}]}}",
	)
	c.converge()
	c.assertEqual("payload", c.pollSettings("a").Payload, agentconfig.PayloadNone)
	c.assertLoggingDisabled("b")
	c.assertRevisionCount(2, "a", "b", "c")
}

// The controller and the webhook must derive the same token audience for a per-namespace Broker. Otherwise the webhook
// would reject the controller's update.
func TestClusterBindingTokenAudienceIsConsistent(t *testing.T) {
	const audience = "eventing.knative.dev/broker/models/default"
	c := newClusterWithServices(t, "iris")
	c.putBroker("default", "url: http://broker, audience: "+audience)

	c.put(NewClusterBinding("audit", rolloutNow))
	c.converge()
	record := sidecar.GetInjectionRecord(&c.services["iris"].Spec.Template)
	c.assertEqual("audience after the rollout", record.Agent.Audience, audience)

	record = sidecar.GetInjectionRecord(c.deployNewImage("iris"))
	c.assertEqual("audience after the user's next change", record.Agent.Audience, audience)
}

// A team's LoggerBinding cannot override a cluster-wide audit, and its status names the binding that applies instead.
func TestClusterBindingTakesPrecedence(t *testing.T) {
	c := newClusterWithBoundServices(t, "a", "b")
	c.patchBinding(bindingName, "spec: {logger: {mode: request}}")
	c.put(NewClusterBinding("audit", createdEarlier))
	c.put(NewClusterBinding("newer", "spec: {logger: {payload: None}}"))
	c.converge()

	c.assertSubjects("audit", "models/a Bound", "models/b Bound")
	c.assertSubjects("newer", "models/a NotBound", "models/b NotBound")
	c.assertSubjects(bindingName, "a NotBound", "b NotBound")
	c.assertCondition(bindingName, v1alpha1.SubjectsBound, "False", `ClusterLoggerBinding "audit"`)
	// payload: None applies even from a ClusterLoggerBinding that does not take precedence.
	settings := c.pollSettings("a")
	c.assertEqual("mode", settings.Mode, agentconfig.ModeAll)
	c.assertEqual("payload", settings.Payload, agentconfig.PayloadNone)

	// The LoggerBinding applies again once no ClusterLoggerBinding selects the namespace.
	for _, name := range []string{"audit", "newer"} {
		c.patchBinding(name, "spec: {namespaceSelector: {matchLabels: {stage: prod}}}")
	}
	c.converge()
	c.assertSubjects(bindingName, "a Bound", "b Bound")
	c.assertEqual("mode", c.pollSettings("a").Mode, agentconfig.ModeRequest)
	c.assertRevisionCount(2, "a", "b")
}
