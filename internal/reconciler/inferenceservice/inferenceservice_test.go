/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package inferenceservice

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/ptr"
	"knative.dev/pkg/tracker"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/internal/agentconfig"
	"github.com/sidenote-dev/sidenote/internal/knativeconfig"
	"github.com/sidenote-dev/sidenote/internal/logger"
	. "github.com/sidenote-dev/sidenote/internal/testing/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

const (
	isTrue    = corev1.ConditionTrue
	isFalse   = corev1.ConditionFalse
	isUnknown = corev1.ConditionUnknown
)

// running is a world where the seed's example serves and its events go to the
// default Broker.
func running(t *testing.T, options ...Option) *world {
	t.Helper()
	w := newWorld(t, Seed(options...))
	w.appear(brokers, "default", ingress("default"))
	w.settle()
	w.serve()
	w.settle()
	w.events()
	return w
}

func TestTheSeedsExampleIsCreatedAndServes(t *testing.T) {
	w := newWorld(t, Seed())
	w.appear(brokers, "default", ingress("default"))
	w.assertWritten(w.settle(), "create Knative Service", "status")
	w.assertEvents("Normal Created")
	w.assertSaid(apis.ConditionReady, isUnknown, "OutOfDate", "")
	w.serve()
	w.assertWritten(w.settle(), "status")
	w.assertEvents()

	is := w.is()
	if !is.IsReady() {
		t.Errorf("not ready: %+v", is.Status.Conditions)
	}
	for _, condition := range []apis.ConditionType{v1beta1.SinkResolved, v1beta1.LoggerReady, v1beta1.MetadataReady, v1beta1.AgentCurrent} {
		w.assertSaid(condition, isTrue, "", "")
	}
	want := &v1beta1.LoggerStatus{
		Mode: agentconfig.ModeAll, Sink: &duckv1.Addressable{URL: ingress("default").URL}, Attributes: []string{"owner", "team"}, AgentImage: "agent:v1",
	}
	if diff := cmp.Diff(want, is.Status.Logger); diff != "" {
		t.Errorf("status.logger (-want, +got): %s", diff)
	}
	if got, want := is.Status.URL.String(), "http://my-model-predictor-default.models.example.com"; got != want {
		t.Errorf("the URL is %s, want %s", got, want)
	}
	if got, want := is.Status.Components[v1beta1.PredictorComponent].LatestReadyRevision, "my-model-predictor-default-00001"; got != want {
		t.Errorf("the latest ready Revision is %s, want %s", got, want)
	}
	if diff := cmp.Diff(map[string]string{"owner": "ml-ops", "team": "ai-platform"}, w.latest().Metadata); diff != "" {
		t.Errorf("metadata (-want, +got): %s", diff)
	}
	if w.sink() != ingress("default").URL.String() {
		t.Errorf("events go to %q", w.sink())
	}
	if !slices.ContainsFunc(w.tracker.References(), func(r tracker.Reference) bool {
		return r.Kind == "Broker" && r.Name == "default" && r.Namespace == Namespace
	}) {
		t.Errorf("the Broker isn't tracked: %v", w.tracker.References())
	}
}

func TestNothingIsWrittenWhereNothingChanged(t *testing.T) {
	for what, options := range map[string][]Option{
		"with a logger":         nil,
		"without a logger":      {WithoutLogger()},
		"with a pattern":        {WithLogger(WithMetadataAnnotations("example.com/*"))},
		"with a sink by url":    {WithLogger(WithURL("http://collector.example"))},
		"with a missing Broker": {WithLogger(WithBroker("gone"))},
		"with a missing value":  {WithoutAnnotation("team")},
		"with probes": {WithModel(func(c *corev1.Container) {
			c.ReadinessProbe = &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/"}}}
		})},
	} {
		t.Run(what, func(t *testing.T) {
			w := running(t, options...)
			for range 10 {
				if err := w.reconcile(); err != nil && !isRequeue(err) {
					t.Fatal(err)
				}
				w.assertWritten(w.writes)
			}
			w.assertEvents()
			if w.revisions() != 1 {
				t.Errorf("%d Revisions, want 1", w.revisions())
			}
		})
	}
}

// An object that no webhook saw may say anything: agents keep what held before, and a
// condition names what is wrong.
func TestUnvalidatedFieldsAreReported(t *testing.T) {
	w := running(t)
	w.assertSaid(v1beta1.LoggerValid, isTrue, "", "")
	before := w.latest()
	unseen := w.is().DeepCopy()
	unseen.Generation++
	unseen.Spec.Predictor.Logger.Mode = "everything"
	w.put(w.inferenceServices, unseen)
	w.settle()
	w.assertSaid(v1beta1.LoggerValid, isFalse, "Ignored", "mode: ")
	if diff := cmp.Diff(before, w.latest()); diff != "" {
		t.Errorf("(-before, +after): %s", diff)
	}

	unseen = w.is().DeepCopy()
	unseen.Generation++
	unseen.Spec.Predictor.Logger.Mode = ""
	unseen.Annotations["owner"] = "a\nb"
	w.put(w.inferenceServices, unseen)
	w.settle()
	w.assertSaid(v1beta1.MetadataReady, isFalse, "AttributeMissing", `attribute "owner": the value contains the control character U+000A`)
	if diff := cmp.Diff([]string{"team"}, w.is().Status.Logger.Attributes); diff != "" {
		t.Errorf("attributes (-want, +got): %s", diff)
	}

	// The model serves alone where the agent can't be.
	w.owner(WithPort("", v1beta1.AgentPort))
	w.settle()
	w.assertSaid(v1beta1.LoggerReady, isFalse, "NoAgent", "a port of the agent")
	if containers := w.service().Spec.Template.Spec.Containers; len(containers) != 1 {
		t.Errorf("containers: %v", containers)
	}
}

// Running agents follow the logger and the cluster, without a new Revision.
func TestRunningAgentsFollow(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*world)
		holds  func(agentconfig.Settings) bool
	}{
		"a mode": {
			func(w *world) { w.owner(WithLogger(WithMode(agentconfig.ModeRequest))) },
			func(s agentconfig.Settings) bool { return s.Mode == agentconfig.ModeRequest },
		},
		"a sampling rate": {
			func(w *world) {
				w.owner(WithLogger(func(spec *v1beta1.LoggerSpec) { spec.Sampling = &logger.Sampling{Percent: "0.5"} }))
			},
			func(s agentconfig.Settings) bool { return s.Sampling.Percent == .5 },
		},
		"another sink": {
			func(w *world) { w.owner(WithLogger(WithURL("http://collector.example"))) },
			func(s agentconfig.Settings) bool { return s.Sink.URL == "http://collector.example" },
		},
		"a sink that moves": {
			func(w *world) { w.appear(brokers, "default", ingress("elsewhere")) },
			func(s agentconfig.Settings) bool { return s.Sink.URL == ingress("elsewhere").URL.String() },
		},
		"another default sink": {
			func(w *world) {
				w.appear(brokers, "other", ingress("other"))
				w.config.Logger.DefaultSink.Ref.Name = "other"
			},
			func(s agentconfig.Settings) bool { return s.Sink.URL == ingress("other").URL.String() },
		},
		"a denied annotation": {
			func(w *world) { w.config.Logger.DeniedAnnotations = []string{"team"} },
			func(s agentconfig.Settings) bool { return maps.Equal(s.Metadata, map[string]string{"owner": "ml-ops"}) },
		},
		"a denied value": {
			func(w *world) { w.config.Logger.DeniedValues = metadata.DeniedValues{regexp.MustCompile("ml-")} },
			func(s agentconfig.Settings) bool {
				return maps.Equal(s.Metadata, map[string]string{"team": "ai-platform"})
			},
		},
		"a sink that the cluster forbids": {
			func(w *world) {
				w.owner(WithLogger(WithSinkRef("eventing.knative.dev/v1", "Broker", "elsewhere", "default")))
				w.config.Logger.CrossNamespaceSinks = config.CrossNamespaceDenied
			},
			func(s agentconfig.Settings) bool { return s.Off },
		},
	} {
		t.Run(what, func(t *testing.T) {
			w := running(t)
			test.change(w)
			w.settle()
			if settings := w.latest(); !test.holds(settings) {
				t.Errorf("agents have %+v", settings)
			}
			if w.revisions() != 1 {
				t.Errorf("%d Revisions, want 1", w.revisions())
			}
		})
	}
}

// A canary's events never have the metadata of the other model.
func TestMetadataBelongToTheirRevision(t *testing.T) {
	w := running(t)
	first := w.service().Status.LatestCreatedRevisionName
	started, _ := agentconfig.Parse(w.agent().Args)
	of := func(revision string) string { return started.SettingsFor(revision, w.document()).Metadata["team"] }
	w.owner(WithAnnotation("team", "research"), WithImage("model:v2"))
	w.settle()
	if got := of(first); got != "ai-platform" {
		t.Errorf("before the new Revision the first one says %q", got)
	}
	w.serve()
	w.settle()
	if of(first) != "ai-platform" || w.latest().Metadata["team"] != "research" {
		t.Errorf("the first Revision says %q and the second one %q", of(first), w.latest().Metadata["team"])
	}
}

func TestPlatformChangeCreatesNoRevision(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*world)
		behind string
	}{
		"a new agent image": {func(w *world) { w.config.Agent.Image = "agent:v2" }, "agent image"},
		"a sink that asks for another token": {func(w *world) {
			address := ingress("default")
			address.Audience = ptr.String("theirs")
			w.config.Logger.AllowedAudiences = []string{"theirs"}
			w.appear(brokers, "default", address)
		}, "token for the sink"},
	} {
		t.Run(what, func(t *testing.T) {
			w := running(t)
			before := w.service()
			test.change(w)
			w.settle()
			if w.service() != before {
				t.Error("the Knative Service was written")
			}
			w.assertSaid(v1beta1.AgentCurrent, isFalse, "Behind", test.behind)
			w.assertSaid(apis.ConditionReady, isTrue, "", "")
			if got := w.is().Status.Logger.AgentImage; got != "agent:v1" {
				t.Errorf("the status says that %s runs", got)
			}

			// The owner's own change brings it.
			w.owner(WithImage("model:v2"))
			w.settle()
			w.assertSaid(v1beta1.AgentCurrent, isTrue, "", "")
			if w.revisions() != 2 {
				t.Errorf("%d Revisions, want 2", w.revisions())
			}
		})
	}
}

func TestAKnativeServiceOfSomebodyElseStaysTheirs(t *testing.T) {
	w := newWorld(t, Seed())
	theirs := &servingv1.Service{ObjectMeta: metav1.ObjectMeta{Name: "my-model-predictor-default", Namespace: Namespace}}
	w.put(w.services, theirs)
	if err := w.reconcile(); err == nil {
		t.Error("no error")
	}
	w.assertWritten(w.writes, "status")
	w.assertSaid(apis.ConditionReady, isFalse, "NotOwned", "delete it, or rename the InferenceService")
	if w.service() != theirs {
		t.Error("it was written")
	}
}

func TestServingsRefusalIsReported(t *testing.T) {
	const message = `admission webhook "validation.webhook.serving.knative.dev" denied the request: 100% no`
	w := newWorld(t, Seed())
	w.appear(brokers, "default", ingress("default"))
	w.refusal = apierrors.NewBadRequest(message)
	if err := w.reconcile(); err == nil || !strings.Contains(err.Error(), message) {
		t.Errorf("the error is %v", err)
	}
	w.assertSaid(apis.ConditionReady, isFalse, "ServiceNotWritten", message)
	w.refusal = nil
	w.settle()
	w.serve()
	w.settle()
	w.assertSaid(apis.ConditionReady, isTrue, "", "")

	w.owner(WithImage("model:v2"))
	w.refusal = apierrors.NewBadRequest(message)
	if err := w.reconcile(); err == nil {
		t.Error("no error")
	}
	w.assertSaid(apis.ConditionReady, isFalse, "ServiceNotWritten", message)
}

// Serving takes some probes of a model behind an agent only with a feature, which may be
// switched off again.
func TestAProbeThatNobodyRunsIsReported(t *testing.T) {
	probe := &corev1.Probe{ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{}}}
	w := newWorld(t, Seed(WithModel(func(c *corev1.Container) { c.LivenessProbe = probe })))
	w.appear(brokers, "default", ingress("default"))
	w.multiContainerProbing(servingconfig.Enabled)
	w.settle()
	w.serve()
	w.settle()
	w.assertSaid(v1beta1.LoggerValid, isTrue, "", "")

	w.multiContainerProbing(servingconfig.Disabled)
	w.settle()
	if w.revisions() != 1 {
		t.Errorf("%d Revisions, want 1", w.revisions())
	}
	w.owner(WithImage("model:v2"))
	w.settle()
	w.serve()
	w.settle()
	w.assertSaid(v1beta1.LoggerValid, isFalse, "Ignored", "livenessProbe of the container kfserving-container")
	w.assertSaid(apis.ConditionReady, isTrue, "", "")
}

func TestTheStatusSaysWhereTheAgentRuns(t *testing.T) {
	// A model may be on a port that the agent's container has.
	for port, without := range map[int32]string{8080: "queue-sidecar-image: ours:v1", v1beta1.AgentPort: "9081"} {
		w := newWorld(t, Seed(WithModel(func(c *corev1.Container) { c.Ports = []corev1.ContainerPort{{ContainerPort: port}} })))
		w.appear(brokers, "default", ingress("default"))
		w.config.Agent.QueueProxyImage = "ours:v1"
		serving := servingconfig.FromContextOrDefaults(t.Context())
		serving.Features.QueueProxyMountPodInfo = servingconfig.Allowed
		w.ctx = knativeconfig.WithQueueProxyImage(servingconfig.ToContext(w.ctx, serving), "ours:v2")
		w.settle()
		w.serve()
		w.settle()
		w.assertSaid(v1beta1.LoggerReady, isTrue, "", "")
		if place := w.is().Status.Logger.AgentPlace; !strings.Contains(place, "queue-proxy") {
			t.Errorf("the agent runs %s", place)
		}

		w.ctx = knativeconfig.WithQueueProxyImage(w.ctx, "knatives")
		w.settle()
		w.assertSaid(v1beta1.LoggerReady, isFalse, "NoAgent", without)
		w.assertSaid(apis.ConditionReady, isTrue, "", "")
		if w.revisions() != 1 {
			t.Errorf("%d Revisions, want 1", w.revisions())
		}
	}
}

func TestAConflictIsTriedAgainAndNotSaid(t *testing.T) {
	w := running(t)
	w.owner(WithImage("model:v2"))
	w.refusal = conflict()
	if err := w.reconcile(); !apierrors.IsConflict(err) {
		t.Errorf("the error is %v, want the conflict", err)
	}
	if got := w.is().Status.GetCondition(v1beta1.PredictorReady); got.Reason == "ServiceNotWritten" {
		t.Errorf("a conflict is said: %+v", got)
	}
	w.refusal = nil
	w.settle()
	if w.revisions() != 2 {
		t.Errorf("%d Revisions, want 2", w.revisions())
	}
}

func TestTheModelServesWithoutItsSink(t *testing.T) {
	for what, options := range map[string][]Option{
		"the default Broker": nil,
		"a named Broker":     {WithLogger(WithBroker("default"))},
	} {
		t.Run(what, func(t *testing.T) {
			w := newWorld(t, Seed(options...))
			w.settle()
			w.assertEvents("Normal Created", "Warning NotResolved")
			if err := w.reconcile(); !isRequeue(err) {
				t.Errorf("it isn't looked at again: %v", err)
			}
			w.serve()
			w.settle()
			w.assertSaid(apis.ConditionReady, isTrue, "", "")
			w.assertSaid(v1beta1.SinkResolved, isFalse, "NotResolved", "Broker models/default, has no address")
			w.assertSaid(v1beta1.LoggerReady, isFalse, "NoSink", "no event is sent")
			if got := w.is().Status.Logger.Sink; got != nil || w.sink() != "" {
				t.Errorf("events go to %v by the status, and to %q", got, w.sink())
			}
			w.assertEvents()

			w.appear(brokers, "default", ingress("default"))
			w.settle()
			w.assertEvents("Normal SinkResolved")
			w.assertSaid(v1beta1.SinkResolved, isTrue, "", "")
			w.assertSaid(v1beta1.LoggerReady, isTrue, "", "")
			if w.revisions() != 1 || w.sink() != ingress("default").URL.String() {
				t.Errorf("%d Revisions and sink %q, want 1 and the Broker", w.revisions(), w.sink())
			}

			// Its last address holds while it has none.
			w.disappear(brokers, "default")
			w.settle()
			w.assertEvents("Warning NotResolved")
			w.assertSaid(v1beta1.SinkResolved, isFalse, "NotResolved", "")
			w.assertSaid(v1beta1.LoggerReady, isTrue, "", "")
			if w.sink() != ingress("default").URL.String() {
				t.Errorf("the sink is %q, want the last one resolved", w.sink())
			}
		})
	}
}

func TestReplacedSinkGetsNothing(t *testing.T) {
	w := running(t)
	w.owner(WithLogger(WithBroker("missing")))
	w.settle()
	if w.sink() != "" {
		t.Errorf("events still go to %s", w.sink())
	}
	w.assertSaid(v1beta1.LoggerReady, isFalse, "NoSink", "")
	w.assertSaid(v1beta1.SinkResolved, isFalse, "NotResolved", "create it, or name another")
	w.owner(WithLogger(WithURL("https://collector.example/in"), func(logger *v1beta1.LoggerSpec) { logger.Sink = nil }))
	w.settle()
	if w.sink() != "https://collector.example/in" {
		t.Errorf("events go to %q", w.sink())
	}
	w.assertSaid(v1beta1.LoggerReady, isTrue, "", "")
}

func TestAnAddressThatTheAgentCannotUseGetsNothingAndTheModelServes(t *testing.T) {
	for what, address := range map[string]duckv1.Addressable{
		"another scheme":  {URL: &apis.URL{Scheme: "ftp", Host: "broker"}},
		"a fragment":      {URL: &apis.URL{Scheme: "http", Host: "broker", Fragment: "x"}},
		"no certificates": {URL: apis.HTTPS("broker"), CACerts: ptr.String("not PEM")},
	} {
		t.Run(what, func(t *testing.T) {
			w := newWorld(t, Seed())
			w.appear(brokers, "default", address)
			w.settle()
			w.assertSaid(v1beta1.SinkResolved, isFalse, "SinkUnusable", "that the agent can't use")
			if w.sink() != "" {
				t.Errorf("events go to %s", w.sink())
			}
		})
	}
}

// To switch the logger off costs nothing: agents send nothing any more, and leave with the owner's next Revision.
func TestWithoutTheLoggerNothingIsSent(t *testing.T) {
	w := running(t)
	w.owner(WithoutLogger())
	w.assertWritten(w.settle(), "status")
	if !w.latest().Off || w.agent() == nil || w.revisions() != 1 {
		t.Errorf("agents have %+v, and there are %d Revisions", w.latest(), w.revisions())
	}
	status := w.is().Status
	if status.Logger != nil {
		t.Errorf("the status still speaks of a logger: %+v", status.Logger)
	}
	for _, condition := range append(v1beta1.LoggerConditions(), v1beta1.LoggerReady) {
		if got := status.GetCondition(condition); got != nil {
			t.Errorf("%s stays: %+v", condition, got)
		}
	}
	w.owner(WithLogger(WithMetadataAnnotations("team")))
	w.settle()
	if w.sink() != ingress("default").URL.String() || w.revisions() != 1 {
		t.Errorf("switched on again, agents send to %q, and there are %d Revisions", w.sink(), w.revisions())
	}

	w.owner(WithoutLogger(), WithImage("model:v2"))
	w.settle()
	if w.agent() != nil {
		t.Error("the new template has the agent")
	}
	w.serve()
	w.settle()
	// A rollback leads to pods that have the agent.
	if document := w.document(); document == nil || !document.Off {
		t.Errorf("agents of the earlier Revision would follow %v", document)
	}
}

// While the API server refuses a new model, pods of the present one keep their metadata.
func TestARefusedModelGivesNoMetadata(t *testing.T) {
	w := running(t)
	w.refusal = apierrors.NewForbidden(servingv1.Resource("services"), "", errors.New("quota"))
	w.owner(WithAnnotation("team", "other"), WithImage("model:v2"))
	if err := w.reconcile(); err == nil {
		t.Error("the refusal isn't tried again")
	}
	if got := w.latest().Metadata["team"]; got == "other" {
		t.Error("the events of the present model have the team of the next one")
	}
}

// With payload None no body is sent, also if something else of the logger is wrong.
func TestNoPayloadHoldsWithAnInvalidLogger(t *testing.T) {
	w := running(t)
	w.owner(WithLogger(func(l *v1beta1.LoggerSpec) { l.Paths, l.Payload = []string{"predict"}, agentconfig.PayloadNone }))
	w.settle()
	if got := w.latest(); !got.Off && got.Payload != agentconfig.PayloadNone {
		t.Errorf("agents follow %+v", got)
	}
}

// After an upgrade the informer may be behind, and show a Knative Service from before a canary.
func TestAnInformerThatIsBehindMovesNoTraffic(t *testing.T) {
	w := running(t)
	before := w.service()
	w.owner(WithImage("model:v2"), WithPredictor(func(p *v1beta1.PredictorSpec) { p.CanaryTrafficPercent = new(int64(10)) }))
	w.settle()
	w.serve()
	w.settle()
	current := w.service()
	w.behind = before
	w.owner(WithLabel("app", "x"))
	if err := w.reconcile(); err != nil && !isRequeue(err) {
		t.Fatal(err)
	}
	w.behind = nil
	if diff := cmp.Diff(current.Spec, w.service().Spec); diff != "" {
		t.Errorf("(-before, +after): %s", diff)
	}
}

func TestMissingAnnotationIsReportedOnce(t *testing.T) {
	w := running(t)
	w.owner(WithoutAnnotation("team"))
	w.settle()
	w.assertSaid(v1beta1.MetadataReady, isFalse, "AttributeMissing", "team")
	w.assertEvents("Warning AttributeMissing")
	if got := w.is().Status.Logger; !slices.Equal(got.Attributes, []string{"owner"}) {
		t.Errorf("status.logger is %+v", got)
	}
	w.settle()
	w.assertEvents()
	w.owner(WithAnnotation("team", "back"))
	w.settle()
	w.assertSaid(v1beta1.MetadataReady, isTrue, "", "")
	w.assertEvents("Normal MetadataReady")
}

func TestDeletedObjectIsLeftAlone(t *testing.T) {
	w := running(t)
	w.owner(WithDeletion(), WithImage("model:v2"))
	w.assertWritten(w.settle())
}

// Its own events would go round without end. internal/attach says which hosts lead back.
func TestASinkThatIsTheServiceItselfGetsNothing(t *testing.T) {
	for sink, options := range map[string][]Option{
		"the sink":                   {WithLogger(WithURL("http://my-model-predictor-default.models"))},
		"the cluster's default sink": nil,
	} {
		w := newWorld(t, Seed(options...))
		w.config.Logger.DefaultSink = duckv1.Destination{URI: apis.HTTP("my-model-predictor-default.models.svc.cluster.local")}
		w.settle()
		w.assertSaid(v1beta1.SinkResolved, isFalse, "SinkIsSelf", sink+" is this service itself")
		w.assertSaid(v1beta1.LoggerReady, isFalse, "NoSink", "")
		if w.sink() != "" {
			t.Errorf("events go to %s", w.sink())
		}
	}
}
