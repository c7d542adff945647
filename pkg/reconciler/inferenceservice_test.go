/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/tracker"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// The names of the InferenceService and of its Knative Services, and the address of the Broker default.
const (
	model       = "my-model"
	predictor   = "my-model-predictor-default"
	transformer = "my-model-transformer-default"
	explainer   = "my-model-explainer-default"
	broker      = "http://broker.models"
)

var nextModel, noLogger = Model("image: model:v2"), Predictor("logger: null")

// described returns a world with the example, of which no controller has heard yet.
func described(t *testing.T, patches ...string) *world {
	w := newWorld(t)
	w.put(InferenceService(patches...))
	return w
}

// running returns a world where the example serves.
func running(t *testing.T, patches ...string) *world {
	t.Helper()
	w := described(t, patches...)
	w.serve(predictor)
	w.events()
	return w
}

func (w *world) is() *v1beta1.InferenceService { return w.named(model).(*v1beta1.InferenceService) }

// owner has the owner patch the InferenceService, and returns what controllers write then.
func (w *world) owner(patches ...string) []string {
	w.Helper()
	w.put(Patched(w.is(), patches...))
	return w.settle()
}

// agent returns the last container of the predictor, and what an agent reads from it.
func (w *world) agent() (corev1.Container, agentconfig.Config) {
	w.Helper()
	containers := w.services[predictor].Spec.Template.Spec.Containers
	config, problems := agentconfig.Parse(containers[len(containers)-1].Args)
	w.must(errors.Join(problems...))
	return containers[len(containers)-1], config
}

// latest returns what holds for the agents of the latest Revision.
func (w *world) latest() agentconfig.Settings {
	w.Helper()
	_, config := w.agent()
	return config.SettingsFor(w.services[predictor].Status.LatestCreatedRevisionName, w.document(predictor))
}

func TestTheExampleIsCreatedAndServes(t *testing.T) {
	w := described(t)
	w.assert("written", w.settle(), []string{"create " + predictor, "status"})
	w.assertSaid(model, apis.ConditionReady, "Unknown OutOfDate")
	w.ready(predictor)
	w.assert("written", w.settle(), []string{"status"})
	w.assert("events", w.events(), "Normal Created")
	for _, condition := range append(v1beta1.LoggerConditions(), v1beta1.LoggerReady) {
		w.assertSaid(model, condition, "True")
	}
	w.assert("it is ready", w.is().IsReady(), true)
	status := w.is().Status
	w.assert("status.logger", status.Logger, FromYAML[v1beta1.LoggerStatus](`{mode: all, sink: {url: "`+broker+`"}, attributes: [owner, team], agentImage: "agent:v1"}`))
	w.assert("the URL", status.URL.Host, predictor+".example.com")
	w.assert("the Revision", status.Components[v1beta1.PredictorComponent].LatestReadyRevision, revision(predictor, 1))
	w.assert("metadata", w.latest().Metadata, map[string]string{"owner": "ml-ops", "team": "ai-platform"})
	w.assertSink(predictor, broker)
	w.assert("tracked", w.tracker.References(), []tracker.Reference{{APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Namespace: namespace, Name: "default"}})
}

func TestNothingIsWrittenWhereNothingChanged(t *testing.T) {
	for _, patch := range []string{
		"", noLogger, Logger("metadataAnnotations: [example.com/*]"), Logger("url: http://collector.example"), Logger("sink: " + Broker("gone")),
		Annotations("team: null"), Model("image: model:v1, readinessProbe: {httpGet: {path: /}}"),
	} {
		w := running(t, patch)
		for range 10 {
			w.assert(patch, strings.Join(w.settle(), "")+w.events(), "")
		}
		w.assertRevisions(1, predictor)
	}
	w := running(t)
	w.assert("written for a deleted one", w.owner("metadata: {deletionTimestamp: 2026-01-01T00:00:00Z}", nextModel), []string(nil))
}

// An object that no webhook saw may say anything: agents keep what held before, and a condition names what is wrong.
func TestUnvalidatedFieldsAreReported(t *testing.T) {
	w := running(t)
	before := w.latest()
	w.owner(Logger("mode: everything"))
	w.assertSaid(model, v1beta1.LoggerValid, "False Ignored", "mode: ")
	w.assert("settings", w.latest(), before)

	w.owner(Logger("mode: null"), Annotations(`owner: "a\nb"`))
	w.assertSaid(model, v1beta1.MetadataReady, "False AttributeMissing", `"owner"`, "U+000A")
	w.assert("attributes", w.is().Status.Logger.Attributes, []string{"team"})

	// With payload None no body is sent, also if something else is wrong.
	w.owner(Logger("paths: [predict], payload: None"))
	w.assert("the payload", w.latest().Payload, agentconfig.PayloadNone)

	// The model serves alone where the agent can't be.
	w.owner(Model("image: model:v1, ports: [{containerPort: 9081}]"))
	w.assertSaid(model, v1beta1.LoggerReady, "False NoAgent", "9081")
	w.assert("containers", len(w.services[predictor].Spec.Template.Spec.Containers), 1)
}

// Running agents follow the logger and the cluster, without a new Revision.
func TestRunningAgentsFollow(t *testing.T) {
	for what, test := range map[string]struct {
		owner    string
		platform func(*world)
		// want is a patch of the settings before.
		want string
	}{
		"a mode":               {Logger("mode: request"), nil, "Mode: request"},
		"a sampling rate":      {Logger(`sampling: {percent: "0.5"}`), nil, "Sampling: {Percent: 0.5}"},
		"another sink":         {Logger("url: http://other"), nil, "Sink: {URL: http://other}"},
		"a sink that moves":    {"", func(w *world) { w.broker("default", "url: http://other") }, "Sink: {URL: http://other}"},
		"another default sink": {"", func(w *world) { w.config.Logger.DefaultSink = duckv1.Destination{URI: apis.HTTP("other")} }, "Sink: {URL: http://other}"},
		"a denied annotation":  {"", func(w *world) { w.config.Logger.DeniedAnnotations = []string{"team"} }, "Metadata: {team: null}"},
		"a denied value": {
			"", func(w *world) { w.config.Logger.DeniedValues = metadata.DeniedValues{regexp.MustCompile("ml-")} }, "{Metadata: {owner: null}, DeniedValues: [ml-]}",
		},
		"a sink that the cluster forbids": {
			Logger("sink: " + Broker("default, namespace: elsewhere")), func(w *world) { w.config.Logger.CrossNamespaceSinks = config.CrossNamespaceDenied }, `"Off": true`,
		},
	} {
		t.Run(what, func(t *testing.T) {
			w := running(t)
			before := w.latest()
			if test.platform != nil {
				test.platform(w)
			}
			w.owner(test.owner)
			w.assert("settings", w.latest(), *Patched(&before, test.want))
			w.assertRevisions(1, predictor)
		})
	}
}

// A ClusterLoggerBinding with payload None holds for the logger of each InferenceService that it selects.
func TestAClusterLoggerBindingKeepsBodiesOut(t *testing.T) {
	for spec, want := range map[string]agentconfig.Payload{
		"": agentconfig.PayloadNone,
		"selector: {matchLabels: {data: personal}}":          agentconfig.PayloadNone,
		"selector: {matchLabels: {data: public}}":            agentconfig.PayloadAll,
		"namespaceSelector: {matchLabels: {data: personal}}": agentconfig.PayloadAll,
		"logger: {payload: All}":                             agentconfig.PayloadAll,
	} {
		w := running(t, "metadata: {labels: {data: personal}}")
		w.bindCluster("without-bodies", "spec: {logger: {payload: None}}", "spec: {"+spec+"}")
		w.settle()
		w.assert(spec, w.latest().Payload, want)
		w.remove("without-bodies")
		w.assert("without the binding", w.latest().Payload, agentconfig.PayloadAll)
		w.assertRevisions(1, predictor)
	}
}

// A canary's events never have the metadata of the other model, nor those of one that the API server refuses.
func TestMetadataBelongToTheirRevision(t *testing.T) {
	w := running(t)
	_, started := w.agent()
	first := func() string {
		return started.SettingsFor(revision(predictor, 1), w.document(predictor)).Metadata["team"]
	}
	w.refusal = apierrors.NewForbidden(servingv1.Resource("services"), "", errors.New("quota"))
	w.put(Patched(w.is(), Annotations("team: research"), nextModel))
	w.assert("the refusal is tried again", w.reconcile() != nil, true)
	w.assert("while it is refused", first(), "ai-platform")
	w.refusal = nil
	w.settle()
	w.assert("before the new Revision", first(), "ai-platform")
	w.serve(predictor)
	w.assert("of both Revisions", []string{first(), w.latest().Metadata["team"]}, []string{"ai-platform", "research"})
}

func TestPlatformChangeCreatesNoRevision(t *testing.T) {
	for behind, change := range map[string]func(*world){
		"agent image": func(w *world) { w.config.Agent.Image = "agent:v2" },
		"token": func(w *world) {
			w.config.Logger.AllowedAudiences = []string{"theirs"}
			w.broker("default", "url: http://broker, audience: theirs")
		},
	} {
		w := running(t)
		change(w)
		w.assert("written", w.settle(), []string{"status"})
		w.assertSaid(model, v1beta1.AgentCurrent, "False Behind", behind)
		w.assertSaid(model, apis.ConditionReady, "True")
		w.assert("the image in the status", w.is().Status.Logger.AgentImage, "agent:v1")

		// The owner's own change brings it.
		w.owner(nextModel)
		w.assertSaid(model, v1beta1.AgentCurrent, "True")
		w.assertRevisions(2, predictor)
	}
}

// A LimitRange that comes later creates no Revision.
func TestTheAgentFitsIntoTheLimitRange(t *testing.T) {
	w := described(t)
	for _, step := range [][3]string{{"100m", "", "100m"}, {"200m", "", "100m"}, {"200m", nextModel, "200m"}} {
		w.put(FromYAML[corev1.LimitRange](`{metadata: {name: limits, namespace: models}, spec: {limits: [{type: Container, min: {cpu: ` + step[0] + `}}]}}`))
		w.owner(step[1])
		agent, _ := w.agent()
		w.assert("the agent's request", agent.Resources.Requests.Cpu().String(), step[2])
	}
}

func TestServingsRefusalIsReportedAndAConflictIsNot(t *testing.T) {
	const message = `admission webhook "validation.webhook.serving.knative.dev" denied the request: 100% no`
	w := described(t)
	for _, patch := range []string{"", nextModel} {
		w.put(Patched(w.is(), patch))
		for _, w.refusal = range []error{errConflict, apierrors.NewBadRequest(message)} {
			w.assert("it is tried again", errors.Is(w.reconcile(), w.refusal), true)
			w.assert("it is said", w.is().Status.GetCondition(v1beta1.PredictorReady).IsFalse(), !apierrors.IsConflict(w.refusal))
		}
		w.assertSaid(model, apis.ConditionReady, "False ServiceNotWritten", message)
		w.refusal = nil
		w.serve(predictor)
		w.assertSaid(model, apis.ConditionReady, "True")
	}
	w.assertRevisions(2, predictor)
}

// Serving takes some probes of a model behind an agent only with a feature, which may be switched off again.
func TestAProbeThatNobodyRunsIsReported(t *testing.T) {
	w := described(t, Model("image: model:v1, livenessProbe: {tcpSocket: {}}"))
	w.serving.Features.MultiContainerProbing = servingconfig.Enabled
	w.serve(predictor)
	w.assertSaid(model, v1beta1.LoggerValid, "True")
	w.serving.Features.MultiContainerProbing = servingconfig.Disabled
	w.settle()
	w.assertRevisions(1, predictor)
	w.owner(Model("image: model:v2, livenessProbe: {tcpSocket: {}}"))
	w.serve(predictor)
	w.assertSaid(model, v1beta1.LoggerValid, "False Ignored", "livenessProbe", "kfserving-container")
	w.assertSaid(model, apis.ConditionReady, "True")
}

func TestTheStatusSaysWhereTheAgentRuns(t *testing.T) {
	// A model may be on a port that the agent's container has.
	for port, without := range map[string]string{"8080": "queue-sidecar-image: ours:v1", "9081": "9081"} {
		w := described(t, Model("image: model:v1, ports: [{containerPort: "+port+"}]"))
		w.queueProxy("ours:v2")
		w.serve(predictor)
		w.assertSaid(model, v1beta1.LoggerReady, "True")
		w.assert("the place is named", strings.Contains(w.is().Status.Logger.AgentPlace, "queue-proxy"), true)

		w.queueProxy("knatives")
		w.settle()
		w.assertSaid(model, v1beta1.LoggerReady, "False NoAgent", without)
		w.assertSaid(model, apis.ConditionReady, "True")
		w.assertRevisions(1, predictor)
	}
}

func TestTheModelServesWithoutItsSink(t *testing.T) {
	for _, patch := range []string{"", Logger("sink: " + Broker("default"))} {
		w := described(t, patch)
		w.remove("default")
		w.serve(predictor)
		w.assert("events", w.events(), "Normal Created, Warning NotResolved")
		w.assert("it is looked at again", isRequeue(w.reconcile()), true)
		w.assertSaid(model, apis.ConditionReady, "True")
		w.assertSaid(model, v1beta1.SinkResolved, "False NotResolved", "Broker models/default")
		w.assertSaid(model, v1beta1.LoggerReady, "False NoSink")
		w.assert("the status has a sink", w.is().Status.Logger.Sink != nil, false)
		w.assertSink(predictor, "")

		w.include(namespace)
		w.settle()
		w.assert("events", w.events(), "Normal SinkResolved")
		w.assertSaid(model, v1beta1.SinkResolved, "True")
		w.assertSink(predictor, broker)

		// Its last address holds while it has none, but not for another sink.
		w.remove("default")
		w.settle()
		w.assert("events", w.events(), "Warning NotResolved")
		w.assertSaid(model, v1beta1.LoggerReady, "True")
		w.assertSink(predictor, broker)
		w.owner(Logger("sink: " + Broker("missing")))
		w.assertSaid(model, v1beta1.LoggerReady, "False NoSink")
		w.assertSink(predictor, "")
		w.owner(Logger("sink: null, url: https://collector.example/in"))
		w.assertSaid(model, v1beta1.LoggerReady, "True")
		w.assertSink(predictor, "https://collector.example/in")
		w.assertRevisions(1, predictor)
	}
}

func TestTheSinkAndTheModelServeWithoutTheDeadLetterSink(t *testing.T) {
	w := running(t, Logger("delivery: {deadLetterSink: "+Broker("letters")+"}"))
	assertLetters := func(want, valid string) {
		t.Helper()
		w.settle()
		if to, said := w.latest().Delivery.DeadLetterSink, w.is().Status.Logger.DeadLetterSink; want == "" && (to != nil || said != nil) || want != "" && (to.URL != want || said.URL.String() != want) {
			t.Errorf("dead letters go to %v, and the status says %v: want %q", to, said, want)
		}
		w.assertSaid(model, v1beta1.LoggerValid, valid)
		for _, condition := range []apis.ConditionType{apis.ConditionReady, v1beta1.SinkResolved, v1beta1.LoggerReady} {
			w.assertSaid(model, condition, "True")
		}
		w.assertSink(predictor, broker)
	}
	assertLetters("", "False NotResolved")
	w.assertSaid(model, v1beta1.LoggerValid, "False", "dead letter sink", "Broker models/letters")
	w.assert("it is looked at again", isRequeue(w.reconcile()), true)
	w.broker("letters", "url: http://letters")
	assertLetters("http://letters", "True")
	// Its last address holds while it has none, but not for another one.
	w.remove("letters")
	assertLetters("http://letters", "False NotResolved")
	w.assert("events", w.events(), "Normal LoggerValid, Warning NotResolved")
	w.owner(Logger("delivery: {deadLetterSink: " + Broker("others") + "}"))
	assertLetters("", "False NotResolved")
	w.owner(Logger("delivery: null"))
	assertLetters("", "True")
	w.assertRevisions(1, predictor)
}

func TestASinkThatIsOfNoUseGetsNothingAndTheModelServes(t *testing.T) {
	for _, test := range []struct{ logger, address, reason string }{
		{"", "url: ftp://broker", "SinkUnusable"},
		{"", `url: "http://broker#x"`, "SinkUnusable"},
		{"", "url: https://broker, CACerts: not PEM", "SinkUnusable"},
		// Its own events would go round without end. pkg/sidecar says which hosts lead back.
		{"url: http://" + predictor + ".models", "", "SinkIsSelf"},
		{"", "url: http://" + predictor + ".models.svc.cluster.local", "SinkIsSelf"},
		// To look one up would list all of the cluster, and tell who exists.
		{"sink: {ref: {apiVersion: v1, kind: ConfigMap, namespace: kube-system, name: coredns}}", "", "SinkNotAddressable"},
	} {
		w := described(t, Logger(test.logger))
		w.broker("default", test.address)
		w.serve(predictor)
		w.assertSaid(model, v1beta1.SinkResolved, "False "+test.reason)
		w.assertSaid(model, v1beta1.LoggerReady, "False NoSink")
		w.assertSaid(model, apis.ConditionReady, "True")
		w.assertSink(predictor, "")
		w.assert("something was looked up", len(w.lookedUp)+len(w.tracker.References()) > 0, test.address != "")
	}
}

// Whoever may write the status of a sink must not get a credential of the model's for another service.
func TestAForeignAudienceGetsNoToken(t *testing.T) {
	const foreign, ofTheSink = "sts.amazonaws.com", "eventing.knative.dev/broker/models/default"
	w := described(t, Logger("delivery: {deadLetterSink: "+Broker("letters")+"}"))
	w.broker("default", "url: http://broker, audience: "+foreign)
	w.broker("letters", "url: http://letters, audience: "+ofTheSink)
	w.serve(predictor)
	w.assert("volumes", len(w.services[predictor].Spec.Template.Spec.Volumes), 0)
	w.assertSaid(model, v1beta1.SinkResolved, "False AudienceRefused", foreign, "allowed-audiences")
	w.assertSaid(model, v1beta1.LoggerValid, "False AudienceRefused", ofTheSink, "allowed-audiences")
	// The events go out nevertheless.
	w.assertSaid(model, v1beta1.LoggerReady, "True")
	w.assertSaid(model, apis.ConditionReady, "True")

	// Once the cluster allows it, a new template has it.
	w.config.Logger.AllowedAudiences = []string{foreign}
	w.owner(nextModel)
	tokens := w.services[predictor].Spec.Template.Spec.Volumes[0].Projected.Sources
	w.assert("tokens", fmt.Sprint(len(tokens), " ", tokens[0].ServiceAccountToken.Audience), "1 "+foreign)
	w.assertSaid(model, v1beta1.SinkResolved, "True")
}

// A bundle or a Broker's authority is renewed now and then, and a Revision can cost a GPU.
func TestAuthoritiesReachRunningAgentsWithoutARevision(t *testing.T) {
	w := described(t)
	authority := func() string {
		_, certificate := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
		return certificate
	}
	assertTrust := func(want string) {
		t.Helper()
		w.serve(predictor)
		w.assert("authorities", w.latest().Sink.CACerts, want)
	}
	first, second, eventing, own := authority(), authority(), authority(), authority()
	for _, certificate := range []string{first, second} {
		w.broker("default", fmt.Sprintf("url: https://broker, CACerts: %q", certificate))
		assertTrust(certificate)
	}
	// Eventing's copies, and what anybody labels, count nowhere.
	for i, bundle := range [][2]string{{"knative-eventing", eventing}, {"knative-eventing", "hello"}, {"sidenote-system", own}, {namespace, authority()}} {
		w.put(FromYAML[corev1.ConfigMap](fmt.Sprintf(`{metadata: {name: ca%d, namespace: %s, labels: {networking.knative.dev/trust-bundle: "true"}}, data: {ca.crt: %q}}`, i, bundle[0], bundle[1])))
	}
	assertTrust(eventing + own + second)
	w.remove("default")
	assertTrust(eventing + own + second)
	// Without TLS there is nobody to trust.
	w.include(namespace)
	assertTrust("")
	w.assertRevisions(1, predictor)
	agent, _ := w.agent()
	w.assert("an argument has a certificate, which can be too long for it", strings.Contains(fmt.Sprint(agent.Args), "CERTIFICATE"), false)
}

// To switch the logger off costs nothing: agents send nothing any more, and leave with the owner's next Revision.
func TestWithoutTheLoggerNothingIsSent(t *testing.T) {
	w := running(t)
	w.assert("written", w.owner(noLogger), []string{"status"})
	w.assertSink(predictor, "")
	w.assert("the status has a logger", w.is().Status.Logger != nil, false)
	for _, condition := range append(v1beta1.LoggerConditions(), v1beta1.LoggerReady) {
		w.assertSaid(model, condition, "absent")
	}
	w.owner(Logger(""))
	w.assertSink(predictor, broker)
	w.assertRevisions(1, predictor)

	w.owner(noLogger, nextModel)
	w.serve(predictor)
	w.assert("the new template has the agent", sidecar.HasAgent(&w.services[predictor].Spec.Template), false)
	// A rollback leads to pods that have the agent.
	w.assertSink(predictor, "")
}

func TestMissingAnnotationIsReportedOnce(t *testing.T) {
	w := running(t)
	w.owner(Annotations("team: null"))
	w.assertSaid(model, v1beta1.MetadataReady, "False AttributeMissing", "team")
	w.assert("attributes", w.is().Status.Logger.Attributes, []string{"owner"})
	w.settle()
	w.owner(Annotations("team: back"))
	w.assertSaid(model, v1beta1.MetadataReady, "True")
	w.assert("events", w.events(), "Warning AttributeMissing, Normal MetadataReady")
}

const withTransformer = "spec: {transformer: {containers: [{image: transformer}], logger: {metadataAnnotations: [version]}}}"

func TestEachComponentIsAKnativeService(t *testing.T) {
	w := described(t, withTransformer, "spec: {explainer: {containers: [{image: explainer}]}}")
	w.serve(predictor, transformer, explainer)
	status := w.is().Status
	for _, component := range v1beta1.ComponentTypes() {
		name, got := w.is().ServiceName(component), status.Components[component]
		if !metav1.IsControlledBy(w.services[name], w.is()) || got.ServiceName != name || got.LatestReadyRevision == "" || got.URL == nil {
			t.Errorf("the %s is owned by %v, and its status is %+v", component, w.services[name].OwnerReferences, got)
		}
		w.assertSaid(model, component.ReadyCondition(), "True")
	}
	w.assertSaid(model, apis.ConditionReady, "True")
	w.assert("addresses", []string{status.URL.Host, status.Address.URL.Host}, []string{transformer + ".example.com", transformer + ".models.svc.cluster.local"})
	w.assert("the transformer's attributes", status.Components[v1beta1.TransformerComponent].Logger.Attributes, []string{"version"})
	w.assert("the predictor's", status.Logger.Attributes, []string{"owner", "team"})
	w.assert("the explainer has a logger", status.Components[v1beta1.ExplainerComponent].Logger != nil, false)
	w.assertSink(transformer, broker)

	// The conditions of loggers name the component.
	w.owner("spec: {transformer: {logger: {sink: "+Broker("missing")+"}}}", Annotations("team: null, version: null"))
	w.assertSaid(model, v1beta1.SinkResolved, "False NotResolved", "transformer", "Broker models/missing")
	w.assertSaid(model, v1beta1.MetadataReady, "False AttributeMissing", "team", "transformer", "version")
	w.owner(noLogger, "spec: {transformer: null}")
	w.assertSaid(model, v1beta1.SinkResolved, "absent")
}

func TestAComponentComesAndGoesAlone(t *testing.T) {
	w := running(t)
	before := w.services[predictor]
	w.owner(withTransformer)
	w.assertSaid(model, v1beta1.TransformerReady, "Unknown OutOfDate")
	w.assertSaid(model, apis.ConditionReady, "Unknown")
	w.assert("clients go past the transformer", w.is().Status.URL != nil, false)
	w.serve(transformer)
	w.assertSaid(model, apis.ConditionReady, "True")

	w.assert("written", w.owner("spec: {transformer: null}"), []string{"delete " + transformer, "status"})
	w.assert("events", w.events(), "Normal Created, Normal Deleted")
	w.assertSaid(model, v1beta1.TransformerReady, "absent")
	w.assertSaid(model, apis.ConditionReady, "True")
	w.assert("components", slices.Collect(maps.Keys(w.is().Status.Components)), []v1beta1.ComponentType{v1beta1.PredictorComponent})
	w.assert("the URL", w.is().Status.URL.Host, predictor+".example.com")
	w.assert("the predictor", w.services[predictor], before)
}

// A Knative Service of somebody else stays as it is, and holds up no other.
func TestAForeignKnativeServiceIsLeftAlone(t *testing.T) {
	for theirs, ours := range map[string]string{predictor: transformer, transformer: predictor} {
		w := described(t, withTransformer)
		w.create(theirs)
		w.assert("it is tried again", w.reconcile() != nil, true)
		w.assert("written", w.writes, []string{"create " + ours, "status"})
		w.assertSaid(model, apis.ConditionReady, "False NotOwned", theirs, "rename")
		w.put(Patched(w.is(), "spec: {transformer: null}"))
		_ = w.reconcile()
		w.assert("theirs is there", w.services[theirs] != nil, true)
	}
}

// rollOut has the owner patch the InferenceService, and Knative Serving report. It returns the traffic in the status.
func (w *world) rollOut(report func(...string), patches ...string) string {
	w.Helper()
	w.owner(patches...)
	for range 2 {
		report(predictor)
		w.settle()
	}
	var text []string
	for _, target := range w.is().Status.Components[v1beta1.PredictorComponent].Traffic {
		text = append(text, fmt.Sprintf("%d%% %sr%s", *target.Percent, target.Tag, strings.TrimPrefix(target.RevisionName, predictor+"-0000")))
	}
	return strings.ReplaceAll(strings.Join(text, ", "), "prev", "prev=")
}

func TestCanary(t *testing.T) {
	type step struct {
		// version is that of the model, and the number of Revisions. A negative one fails.
		version       int
		percent, want string
	}
	for name, steps := range map[string][]step{
		"the first Revision gets everything": {{1, "10", "100% r1"}, {2, "10", "10% r2, 90% prev=r1"}},
		"a canary is promoted": {
			{2, "10", "10% r2, 90% prev=r1"}, {2, "60", "60% r2, 40% prev=r1"}, {2, "null", "100% r2"},
			{3, "5", "5% r3, 95% prev=r2"}, {3, "100", "100% r3"}, {4, "1", "1% r4, 99% prev=r3"},
		},
		"a canary is rolled back": {{2, "10", "10% r2, 90% prev=r1"}, {2, "0", "0% r2, 100% prev=r1"}, {3, "10", "10% r3, 90% prev=r1"}, {3, "null", "100% r3"}},
		"a promoted Revision is rolled back": {
			{2, "null", "100% r2"}, {2, "0", "0% r2, 100% prev=r1"}, {2, "50", "50% r2, 50% prev=r1"},
			{3, "10", "10% r3, 90% prev=r1"}, {3, "null", "100% r3"}, {3, "0", "0% r3, 100% prev=r1"},
		},
		"a canary that fails gets nothing":   {{-2, "10", "10% r1, 90% prev=r1"}, {3, "10", "10% r3, 90% prev=r1"}},
		"a second canary replaces the first": {{2, "10", "10% r2, 90% prev=r1"}, {3, "10", "10% r3, 90% prev=r1"}},
		"an update without a canary":         {{2, "null", "100% r2"}, {-3, "null", "100% r2"}, {4, "20", "20% r4, 80% prev=r2"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := running(t)
			for _, step := range steps {
				version, report := step.version, w.ready
				if version < 0 {
					version, report = -version, w.fail
				}
				w.assert(fmt.Sprint(step), w.rollOut(report, Model(fmt.Sprintf("image: model:v%d", version)), Predictor("canaryTrafficPercent: "+step.percent)), step.want)
				w.assertRevisions(version, predictor)
			}
		})
	}
}

func TestNoRevisionHasServedBeforeACanary(t *testing.T) {
	w := described(t, Predictor("canaryTrafficPercent: 10"))
	w.settle()
	w.assert("the traffic", w.rollOut(w.ready, nextModel), "100% r2")
}

// After an upgrade the informer may be behind, and show a Knative Service from before a canary. A restore loses the status.
func TestACanaryIsNotPromotedByAccident(t *testing.T) {
	w := running(t)
	before := w.services[predictor]
	w.rollOut(w.ready, nextModel, Predictor("canaryTrafficPercent: 10"))
	w.must(w.informer(before).Update(before))
	w.assert("with an informer that is behind", w.rollOut(w.ready, "metadata: {labels: {app: x}}"), "10% r2, 90% prev=r1")
	w.assert("without a status", w.rollOut(w.ready, "status: null"), "10% r2, 90% prev=r1")
}
