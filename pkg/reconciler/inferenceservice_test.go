/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// The names of the example InferenceService and of its Knative Services.
const (
	isvcName        = "my-model"
	predictorName   = "my-model-predictor-default"
	transformerName = "my-model-transformer-default"
	explainerName   = "my-model-explainer-default"
)

// Patches for the example InferenceService.
var (
	withModelV2     = Model("image: model:v2")
	withoutLogger   = Predictor("logger: null")
	withTransformer = `
spec:
  transformer:
    containers: [{image: transformer}]
    logger: {metadataAnnotations: [version]}`
)

// newClusterWithISVC returns a cluster with the example InferenceService, which has not been reconciled yet.
func newClusterWithISVC(t *testing.T, patches ...string) *fakeCluster {
	c := newFakeCluster(t)
	c.put(InferenceService(patches...))
	return c
}

// newClusterWithReadyISVC returns a cluster in which the example InferenceService is ready. The events recorded so far
// are discarded.
func newClusterWithReadyISVC(t *testing.T, patches ...string) *fakeCluster {
	t.Helper()
	c := newClusterWithISVC(t, patches...)
	c.convergeUntilReady(predictorName)
	c.drainEvents()
	return c
}

func (c *fakeCluster) isvc() *v1beta1.InferenceService {
	return c.getObject(isvcName).(*v1beta1.InferenceService)
}

// patchISVC patches the InferenceService, bypassing admission, without reconciling it.
func (c *fakeCluster) patchISVC(patches ...string) {
	c.put(Patched(c.isvc(), patches...))
}

// updateISVC patches the InferenceService, converges, and returns the resulting writes.
func (c *fakeCluster) updateISVC(patches ...string) []string {
	c.t.Helper()
	c.patchISVC(patches...)
	return c.converge()
}

func (c *fakeCluster) predictorTemplate() *sidecar.Template {
	return &c.services[predictorName].Spec.Template
}

// agentContainer returns the last container in the predictor's template.
func (c *fakeCluster) agentContainer() corev1.Container {
	containers := c.predictorTemplate().Spec.Containers
	return containers[len(containers)-1]
}

// agentConfig parses the arguments of the predictor's agent container.
func (c *fakeCluster) agentConfig() agentconfig.Config {
	c.t.Helper()
	agentConfig, errs := agentconfig.Parse(c.agentContainer().Args)
	c.must(errors.Join(errs...))
	return agentConfig
}

// effectiveSettings returns the settings of an agent in the predictor's latest Revision: its arguments combined with
// the dynamic settings.
func (c *fakeCluster) effectiveSettings() agentconfig.Settings {
	c.t.Helper()
	agentConfig := c.agentConfig()
	return agentConfig.SettingsFor(c.pollSettings(predictorName))
}

func TestInferenceServiceSteadyStateHasNoWrites(t *testing.T) {
	patches := map[string]string{
		"example":             "",
		"no logger":           withoutLogger,
		"annotation wildcard": Logger("metadataAnnotations: [example.com/*]"),
		"sink URL":            Logger("url: http://collector.example"),
		"missing sink":        Logger("sink: " + Broker("missing")),
		"missing annotation":  Annotations("team: null"),
		"readiness probe":     Model("image: model:v1, readinessProbe: {httpGet: {path: /}}"),
	}
	for name, patch := range patches {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithReadyISVC(t, patch)
			for range 10 {
				c.assertWrites(c.converge())
				c.assertNoEvents()
			}
			c.assertRevisionCount(1, predictorName)
		})
	}
}

// An object that bypassed the webhook can contain anything.
func TestAgentsKeepSettingsWhileLoggerIsInvalid(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	initialSettings := c.effectiveSettings()

	c.updateISVC(Logger("mode: everything"))
	c.assertEqual("settings", c.effectiveSettings(), initialSettings)
}

func TestDynamicSettingsChangeWithoutRevision(t *testing.T) {
	tests := []struct {
		name          string
		isvcPatch     string
		changeCluster func(*fakeCluster)
		// wantChange is a patch for the initial settings.
		wantChange string
	}{{
		name:       "mode",
		isvcPatch:  Logger("mode: request"),
		wantChange: "Mode: request",
	}, {
		name:       "sampling rate",
		isvcPatch:  Logger(`sampling: {percent: "0.5"}`),
		wantChange: "Sampling: {Percent: 0.5}",
	}, {
		name:       "sampling key",
		isvcPatch:  Logger(`sampling: {percent: "0.5", by: sessionid}`),
		wantChange: "Sampling: {Percent: 0.5, By: sessionid}",
	}, {
		name:       "opt-out header",
		isvcPatch:  Logger("payloadOptOutHeader: X-No-Log"),
		wantChange: "OptOutHeaders: [X-No-Log]",
	}, {
		name:       "redact",
		isvcPatch:  Logger("redact: {values: [email]}"),
		wantChange: "{Payload: All, Redact: [{Values: [email]}]}",
	}, {
		name:       "profile",
		isvcPatch:  Logger("profile: kserve"),
		wantChange: "Profile: kserve",
	}, {
		name:       "annotations",
		isvcPatch:  Logger("metadataAnnotations: [team]"),
		wantChange: "Metadata: {owner: null}",
	}, {
		name:       "metadata",
		isvcPatch:  Logger("metadata: [{attribute: site, value: berlin}]"),
		wantChange: "Metadata: {site: berlin}",
	}, {
		name:       "paths",
		isvcPatch:  Logger("paths: [/v1/*]"),
		wantChange: "Paths: [/v1/*]",
	}, {
		name:       "payload",
		isvcPatch:  Logger("payload: None"),
		wantChange: "Payload: None",
	}, {
		name:       "payload limit",
		isvcPatch:  Logger("maxPayloadBytes: 1000"),
		wantChange: "{MaxPayloadBytes: 1000, AllowsLargeBodies: false}",
	}, {
		name:       "streams",
		isvcPatch:  Logger("streams: frames"),
		wantChange: "Streams: frames",
	}, {
		name:       "usage events",
		isvcPatch:  Logger("usageEvents: true"),
		wantChange: "UsageEvents: true",
	}, {
		name:       "sink URL",
		isvcPatch:  Logger("url: http://other"),
		wantChange: "Sink: {URL: http://other}",
	}, {
		name:          "Broker address",
		changeCluster: func(c *fakeCluster) { c.putBroker("default", "url: http://other") },
		wantChange:    "Sink: {URL: http://other}",
	}, {
		name: "cluster default sink",
		changeCluster: func(c *fakeCluster) {
			c.config.Logger.DefaultSink = duckv1.Destination{URI: apis.HTTP("other")}
		},
		wantChange: "Sink: {URL: http://other}",
	}, {
		name:          "denied annotation",
		changeCluster: func(c *fakeCluster) { c.config.Logger.DeniedAnnotations = []string{"team"} },
		wantChange:    "Metadata: {team: null}",
	}, {
		name: "denied value",
		changeCluster: func(c *fakeCluster) {
			c.config.Logger.DeniedValues = metadata.DeniedValues{regexp.MustCompile("ml-")}
		},
		wantChange: "{Metadata: {owner: null}, DeniedValues: [ml-]}",
	}, {
		name:          "denied cross-namespace sink",
		isvcPatch:     Logger("sink: " + Broker("default, namespace: other")),
		changeCluster: func(c *fakeCluster) { c.config.Logger.CrossNamespaceSinks = config.CrossNamespaceDenied },
		wantChange:    `{"Off": true, SinkRefused: true}`,
	}}
	var patches string
	for _, test := range tests {
		patches += test.isvcPatch
	}
	for field := range reflect.TypeFor[loggerspec.EventSpec]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "-" && !strings.Contains(patches, "{"+name+": ") {
			t.Errorf("no test case changes the field %s", name)
		}
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newClusterWithReadyISVC(t)
			initialSettings := c.effectiveSettings()

			if test.changeCluster != nil {
				test.changeCluster(c)
			}
			c.updateISVC(test.isvcPatch)

			if reflect.DeepEqual(c.effectiveSettings(), initialSettings) {
				t.Error("the change has not reached the sidecar's settings")
			}
			c.assertEqual("settings", c.effectiveSettings(), *Patched(&initialSettings, test.wantChange))
			c.assertRevisionCount(1, predictorName)
		})
	}
}

// A ClusterLoggerBinding with payload: None overrides the logger of every InferenceService that it selects.
func TestClusterPayloadPolicyAppliesToInferenceService(t *testing.T) {
	tests := []struct {
		name         string
		bindingPatch string
		want         agentconfig.Payload
	}{{
		name: "no selector",
		want: agentconfig.PayloadNone,
	}, {
		name:         "selector matches",
		bindingPatch: "spec: {selector: {matchLabels: {data: personal}}}",
		want:         agentconfig.PayloadNone,
	}, {
		name:         "selector does not match",
		bindingPatch: "spec: {selector: {matchLabels: {data: public}}}",
		want:         agentconfig.PayloadAll,
	}, {
		name:         "namespace selector does not match",
		bindingPatch: "spec: {namespaceSelector: {matchLabels: {data: personal}}}",
		want:         agentconfig.PayloadAll,
	}, {
		name:         "binding allows payloads",
		bindingPatch: "spec: {logger: {payload: All}}",
		want:         agentconfig.PayloadAll,
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newClusterWithReadyISVC(t, "metadata: {labels: {data: personal}}")
			c.put(NewClusterBinding("omit-bodies", "spec: {logger: {payload: None}}", test.bindingPatch))
			c.converge()
			c.assertEqual("payload", c.effectiveSettings().Payload, test.want)

			c.deleteObject("omit-bodies")
			c.assertEqual("payload after deleting the binding", c.effectiveSettings().Payload, agentconfig.PayloadAll)
			c.assertRevisionCount(1, predictorName)
		})
	}
}

// The events of one Revision must never carry the metadata of another model, whether that is a canary or an update that
// the API server rejected.
func TestMetadataIsScopedToRevision(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	firstAgentConfig := c.agentConfig()
	firstRevisionTeam := func() string {
		settings := firstAgentConfig.SettingsFor(c.pollSettings(predictorName))
		return settings.Metadata["team"]
	}

	c.serviceWriteErr = apierrors.NewForbidden(servingv1.Resource("services"), "", errors.New("quota exceeded"))
	c.patchISVC(Annotations("team: research"), withModelV2)
	c.assertReconcileFails()
	c.assertEqual("team while the update is rejected", firstRevisionTeam(), "ai-platform")

	c.serviceWriteErr = nil
	c.converge()
	c.assertEqual("team before the second Revision exists", firstRevisionTeam(), "ai-platform")

	c.convergeUntilReady(predictorName)
	c.assertEqual("team of the first Revision", firstRevisionTeam(), "ai-platform")
	c.assertEqual("team of the second Revision", c.effectiveSettings().Metadata["team"], "research")
}

func TestOutdatedAgentIsReportedWithoutRevision(t *testing.T) {
	tests := []struct {
		name            string
		changeCluster   func(*fakeCluster)
		wantInMessage   string
		wantCurrent     string
		wantLoggerReady string
	}{{
		name:            "new sidecar image",
		changeCluster:   func(c *fakeCluster) { c.config.Agent.Image = "agent:v2" },
		wantInMessage:   "sidecar image",
		wantCurrent:     "False/Behind",
		wantLoggerReady: "True",
	}, {
		name: "new sink audience",
		changeCluster: func(c *fakeCluster) {
			c.config.Logger.AllowedAudiences = []string{"collector"}
			c.putBroker("default", "url: http://broker, audience: collector")
		},
		wantInMessage:   "token",
		wantCurrent:     "False/TokenMissing",
		wantLoggerReady: "False/TokenMissing",
	}, {
		name:            "new pseudonyms",
		changeCluster:   func(c *fakeCluster) { c.config.Logger.Redact.Pseudonyms = []string{"userid"} },
		wantInMessage:   "sidenote-pseudonyms",
		wantCurrent:     "False/PseudonymKeyMissing",
		wantLoggerReady: "False/PseudonymKeyMissing",
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newClusterWithReadyISVC(t)
			test.changeCluster(c)
			c.assertWrites(c.converge(), statusUpdate)
			c.assertCondition(isvcName, v1beta1.AgentCurrent, test.wantCurrent, test.wantInMessage)
			c.assertCondition(isvcName, v1beta1.LoggerReady, test.wantLoggerReady)
			c.assertCondition(isvcName, apis.ConditionReady, "True")
			c.assertEqual("status.logger.agentImage", c.isvc().Status.Logger.AgentImage, "agent:v1")

			// The user's next change updates the agent.
			c.updateISVC(withModelV2)
			c.assertRevisionCount(2, predictorName)

			// The old agent serves until the new Revision is ready.
			c.assertCondition(isvcName, v1beta1.LoggerReady, test.wantLoggerReady)
			c.convergeUntilReady(predictorName)
			c.assertCondition(isvcName, v1beta1.AgentCurrent, "True")
			c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
		})
	}
}

func TestLostRootIsReportedWithoutRevision(t *testing.T) {
	c := newClusterWithReadyISVC(t)
	setRoot := func(root settingsroot.Root) {
		c.ctx = settingsroot.ToContext(c.ctx, root)
		c.converge()
	}

	setRoot(settingsroot.Root{Err: errors.New("the Secret is missing")})
	c.assertCondition(isvcName, v1beta1.AgentCurrent, "False/RootLost", "the Secret is missing")
	c.assertCondition(isvcName, apis.ConditionReady, "True")

	setRoot(settingsroot.Root{PublicKey: "new-root"})
	c.assertCondition(isvcName, v1beta1.AgentCurrent, "False/RootChanged", "injected without a root key")
	c.assertRevisionCount(1, predictorName)

	// The user's next change updates the agent.
	c.updateISVC(withModelV2)
	c.assertCondition(isvcName, v1beta1.AgentCurrent, "True")
	c.assertEqual("--settings-root", c.agentConfig().SettingsRoot, "new-root")

	setRoot(settingsroot.Root{PublicKey: "newer-root"})
	c.assertCondition(isvcName, v1beta1.AgentCurrent, "False/RootChanged", "create a new Revision")
	c.assertCondition(isvcName, v1beta1.AgentCurrent, "False/RootChanged", "restore the previous Secret")
	c.assertRevisionCount(2, predictorName)
}

func TestAgentResourcesRespectLimitRange(t *testing.T) {
	steps := []struct{ minCPU, isvcPatch, wantRequest string }{
		{minCPU: "100m", wantRequest: "100m"},
		// A change to the LimitRange creates no Revision. It takes effect with the user's next Revision.
		{minCPU: "200m", wantRequest: "100m"},
		{minCPU: "200m", isvcPatch: withModelV2, wantRequest: "200m"},
	}
	c := newClusterWithISVC(t)
	for _, step := range steps {
		c.put(FromYAML[corev1.LimitRange](
			"metadata: {name: limits, namespace: models}",
			"spec: {limits: [{type: Container, min: {cpu: "+step.minCPU+"}}]}",
		))
		c.updateISVC(step.isvcPatch)

		requests := c.agentContainer().Resources.Requests
		c.assertEqual("sidecar CPU request", requests.Cpu().String(), step.wantRequest)
	}
}

// Knative Serving allows a liveness probe on a model behind the agent only with the multi-container-probing feature,
// and that feature can be disabled later.
func TestProbeThatCostsLoggingIsReported(t *testing.T) {
	c := newClusterWithISVC(t, Model("image: model:v1, livenessProbe: {tcpSocket: {}}"))
	c.servingConfig.Features.MultiContainerProbing = servingconfig.Enabled
	c.convergeUntilReady(predictorName)
	c.assertCondition(isvcName, v1beta1.LoggerValid, "True")

	c.servingConfig.Features.MultiContainerProbing = servingconfig.Disabled
	c.converge()
	c.assertRevisionCount(1, predictorName)

	c.updateISVC(Model("image: model:v2, livenessProbe: {tcpSocket: {}}"))
	c.convergeUntilReady(predictorName)
	c.assertCondition(isvcName, v1beta1.LoggerReady, "False/NoAgent", "livenessProbe", "multi-container-probing")
	c.assertCondition(isvcName, apis.ConditionReady, "True")
}

func TestAgentPlacementInQueueProxyIsReported(t *testing.T) {
	tests := []struct {
		name      string
		modelPort int
		// wantInMessage is expected after Knative's own queue-proxy has been restored.
		wantInMessage string
	}{
		{name: "default port", modelPort: 8080, wantInMessage: "queue-sidecar-image: " + sidenoteQueueProxyImage},
		// The model may use the agent container's port as long as the agent runs in queue-proxy.
		{name: "sidecar port", modelPort: 9081, wantInMessage: "9081"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			container := fmt.Sprintf("image: model:v1, ports: [{containerPort: %d}]", test.modelPort)
			c := newClusterWithISVC(t, Model(container))
			// Any version of Sidenote's queue-proxy counts.
			c.setQueueProxyImage("sidenote-queue-proxy:v2")
			c.convergeUntilReady(predictorName)
			c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
			if got := c.isvc().Status.Logger.AgentPlace; !strings.Contains(got, "queue-proxy") {
				t.Errorf("got agentPlace %q, want it to mention queue-proxy", got)
			}

			c.setQueueProxyImage(knativeQueueProxyImage)
			c.converge()
			c.assertCondition(isvcName, v1beta1.LoggerReady, "False/NoAgent", test.wantInMessage)
			c.assertCondition(isvcName, apis.ConditionReady, "True")
			c.assertRevisionCount(1, predictorName)
		})
	}
}

func TestMissingSinkDoesNotBlockServing(t *testing.T) {
	patches := map[string]string{
		"cluster default sink": "",
		"explicit sink":        Logger("sink: " + Broker("default")),
	}
	for name, patch := range patches {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithISVC(t, patch)
			c.deleteObject("default")
			c.convergeUntilReady(predictorName)
			c.assertEvents("Normal Created", "Warning NotResolved")
			c.assertRequeued()
			c.assertCondition(isvcName, apis.ConditionReady, "True")
			c.assertCondition(isvcName, v1beta1.SinkResolved, "False/NotResolved", "Broker models/default")
			c.assertCondition(isvcName, v1beta1.LoggerReady, "False/NoSink")
			if got := c.isvc().Status.Logger.Sink; got != nil {
				t.Errorf("got status.logger.sink %+v, want none", got)
			}
			c.assertSinkURL(predictorName, agentconfig.Unresolved)

			// The Broker is created.
			c.putBroker("default", "url: "+defaultBrokerURL)
			c.converge()
			c.assertEvents("Normal SinkResolved")
			c.assertCondition(isvcName, v1beta1.SinkResolved, "True")
			c.assertSinkURL(predictorName, defaultBrokerURL)

			// When the Broker is deleted again, its last known address stays in use.
			c.deleteObject("default")
			c.converge()
			c.assertEvents("Warning NotResolved")
			c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
			c.assertSinkURL(predictorName, defaultBrokerURL)

			// That address is not used for a different sink.
			c.updateISVC(Logger("sink: " + Broker("missing")))
			c.assertCondition(isvcName, v1beta1.LoggerReady, "False/NoSink")
			c.assertSinkURL(predictorName, agentconfig.Unresolved)

			c.updateISVC(Logger("sink: null, url: https://collector.example/in"))
			c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
			c.assertSinkURL(predictorName, "https://collector.example/in")
			c.assertRevisionCount(1, predictorName)
		})
	}
}

func withDeadLetterBroker(name string) string {
	return Logger("delivery: {deadLetterSink: " + Broker(name) + "}")
}

// assertDeadLetterSink checks the dead letter sink in the predictor's settings and in the status. An empty wantURL
// means that there must be none.
func (c *fakeCluster) assertDeadLetterSink(wantURL string) {
	c.t.Helper()
	inSettings := c.effectiveSettings().Delivery.DeadLetterSink
	inStatus := c.isvc().Status.Logger.DeadLetterSink

	if wantURL == "" {
		if inSettings != nil || inStatus != nil {
			c.t.Errorf("got dead letter sink %v in the settings and %v in the status, want none", inSettings, inStatus)
		}
		return
	}
	if inSettings == nil || inSettings.URL != wantURL {
		c.t.Errorf("got dead letter sink %v in the settings, want %q", inSettings, wantURL)
	}
	if inStatus == nil || inStatus.URL.String() != wantURL {
		c.t.Errorf("got dead letter sink %v in the status, want %q", inStatus, wantURL)
	}
}

func TestMissingDeadLetterSinkDoesNotBlockLogging(t *testing.T) {
	const deadLetterURL = "http://dead-letters"
	c := newClusterWithReadyISVC(t, withDeadLetterBroker("dead-letters"))
	convergeAndCheck := func(wantURL, wantLoggerValid string) {
		t.Helper()
		c.converge()
		c.assertDeadLetterSink(wantURL)
		c.assertCondition(isvcName, v1beta1.LoggerValid, wantLoggerValid)

		// Serving and delivery to the sink are never affected.
		c.assertCondition(isvcName, apis.ConditionReady, "True")
		c.assertCondition(isvcName, v1beta1.SinkResolved, "True")
		c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
		c.assertSinkURL(predictorName, defaultBrokerURL)
	}

	convergeAndCheck("", "False/NotResolved")
	c.assertCondition(isvcName, v1beta1.LoggerValid, "False", "dead letter sink", "Broker models/dead-letters")
	c.assertRequeued()

	c.putBroker("dead-letters", "url: "+deadLetterURL)
	convergeAndCheck(deadLetterURL, "True")

	// When the Broker is deleted, its last known address stays in use.
	c.deleteObject("dead-letters")
	convergeAndCheck(deadLetterURL, "False/NotResolved")
	c.assertEvents("Normal LoggerValid", "Warning NotResolved")

	// That address is not used for a different dead letter sink.
	c.patchISVC(withDeadLetterBroker("missing"))
	convergeAndCheck("", "False/NotResolved")

	c.patchISVC(Logger("delivery: null"))
	convergeAndCheck("", "True")
	c.assertRevisionCount(1, predictorName)
}

// Write access to the status of a sink must not be enough to obtain the model's token for another service.
func TestForeignAudienceGetsNoToken(t *testing.T) {
	const (
		externalAudience  = "sts.amazonaws.com"
		otherSinkAudience = "eventing.knative.dev/broker/models/default"
	)
	c := newClusterWithISVC(t, withDeadLetterBroker("dead-letters"))
	c.putBroker("default", "url: http://broker, audience: "+externalAudience)
	c.putBroker("dead-letters", "url: http://dead-letters, audience: "+otherSinkAudience)
	c.convergeUntilReady(predictorName)

	c.assertEqual("volume count", len(c.predictorTemplate().Spec.Volumes), 0)
	c.assertCondition(isvcName, v1beta1.SinkResolved, "False/AudienceRefused", externalAudience, "allowed-audiences")
	c.assertCondition(isvcName, v1beta1.LoggerValid, "False/AudienceRefused", otherSinkAudience, "allowed-audiences")
	// Events are still sent, without a token.
	c.assertCondition(isvcName, v1beta1.LoggerReady, "True")
	c.assertCondition(isvcName, apis.ConditionReady, "True")

	// Once the cluster allows the audience, the next template mounts a token for it.
	c.config.Logger.AllowedAudiences = []string{externalAudience}
	c.updateISVC(withModelV2)
	tokens := c.predictorTemplate().Spec.Volumes[0].Projected.Sources
	if len(tokens) != 1 {
		t.Fatalf("got %d projected tokens, want 1", len(tokens))
	}
	c.assertEqual("token audience", tokens[0].ServiceAccountToken.Audience, externalAudience)
	c.assertCondition(isvcName, v1beta1.SinkResolved, "True")
}

func newTrustBundle(namespace, name, content string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace,
			Name:      name,
			Labels:    map[string]string{"networking.knative.dev/trust-bundle": "true"},
		},
		Data: map[string]string{"ca.crt": content},
	}
}

// Trust bundles and the CA of a Broker are rotated regularly. That must not create a Revision, which might need a spare
// GPU.
func TestCACertsChangeWithoutRevision(t *testing.T) {
	c := newClusterWithISVC(t)
	newCert := func() string {
		_, certPEM := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
		return certPEM
	}
	convergeAndCheck := func(wantCerts string) {
		t.Helper()
		c.convergeUntilReady(predictorName)
		c.assertEqual("CA certificates", c.effectiveSettings().Sink.CACerts, wantCerts)
	}

	// The Broker's CA is set and then rotated.
	var brokerCert string
	for range 2 {
		brokerCert = newCert()
		c.putBroker("default", fmt.Sprintf("url: https://broker, CACerts: %q", brokerCert))
		convergeAndCheck(brokerCert)
	}

	// Bundles outside the two system namespaces are ignored: they are copies made by Eventing, or a tenant's own.
	eventingCert := newCert()
	sidenoteCert := newCert()
	c.put(newTrustBundle("knative-eventing", "eventing-ca", eventingCert))
	c.put(newTrustBundle("knative-eventing", "no-certificate", "hello"))
	c.put(newTrustBundle("sidenote-system", "sidenote-ca", sidenoteCert))
	c.put(newTrustBundle(testNamespace, "tenant-ca", newCert()))
	convergeAndCheck(eventingCert + sidenoteCert + brokerCert)

	// The last known address of a deleted Broker includes its CA.
	c.deleteObject("default")
	convergeAndCheck(eventingCert + sidenoteCert + brokerCert)

	// A plain HTTP sink needs no certificates.
	c.putBroker("default", "url: "+defaultBrokerURL)
	convergeAndCheck("")
	c.assertRevisionCount(1, predictorName)

	// Certificates can be too large for a command line.
	if args := strings.Join(c.agentContainer().Args, " "); strings.Contains(args, "CERTIFICATE") {
		t.Errorf("got sidecar arguments %s, want no certificate in them", args)
	}
}

// Removing the logger creates no Revision. The running agents are disabled, and the user's next Revision has no agent.
func TestRemovingLoggerDisablesAgents(t *testing.T) {
	c := newClusterWithReadyISVC(t)

	c.assertWrites(c.updateISVC(withoutLogger), statusUpdate)
	c.assertLoggingDisabled(predictorName)
	if got := c.isvc().Status.Logger; got != nil {
		t.Errorf("got status.logger %+v, want none", got)
	}
	for _, conditionType := range append(v1beta1.LoggerConditions(), v1beta1.LoggerReady) {
		c.assertNoCondition(isvcName, conditionType)
	}

	// Adding a logger again enables the same agents.
	c.updateISVC(Logger(""))
	c.assertSinkURL(predictorName, defaultBrokerURL)
	c.assertRevisionCount(1, predictorName)

	c.updateISVC(withoutLogger, withModelV2)
	c.convergeUntilReady(predictorName)
	c.assertEqual("HasAgent() for the new template", sidecar.HasAgent(c.predictorTemplate()), false)
	// A rollback would start pods that still have the agent.
	c.assertLoggingDisabled(predictorName)
}

func TestMissingAnnotationIsReportedOnce(t *testing.T) {
	c := newClusterWithReadyISVC(t)

	c.updateISVC(Annotations("team: null"))
	c.assertCondition(isvcName, v1beta1.MetadataReady, "False/AttributeMissing", "team")
	c.assertEqual("attributes", c.isvc().Status.Logger.Attributes, []string{"owner"})
	// Further reconciles must not repeat the event.
	c.converge()

	c.updateISVC(Annotations("team: research"))
	c.assertCondition(isvcName, v1beta1.MetadataReady, "True")
	c.assertEvents("Warning AttributeMissing", "Normal MetadataReady")
}

func TestMultipleComponents(t *testing.T) {
	c := newClusterWithISVC(t, withTransformer, "spec: {explainer: {containers: [{image: explainer}]}}")
	c.convergeUntilReady(predictorName, transformerName, explainerName)

	status := c.isvc().Status
	for _, componentType := range v1beta1.ComponentTypes() {
		serviceName := c.isvc().ServiceName(componentType)
		if service := c.services[serviceName]; !metav1.IsControlledBy(service, c.isvc()) {
			t.Errorf("%s: got owners %v, want the InferenceService", componentType, service.OwnerReferences)
		}
		got := status.Components[componentType]
		if got.ServiceName != serviceName || got.LatestReadyRevision == "" || got.URL == nil {
			t.Errorf("%s: got status %+v, want service %s, a ready Revision and a URL", componentType, got, serviceName)
		}
		c.assertCondition(isvcName, componentType.ReadyCondition(), "True")
	}
	c.assertEqual("IsReady()", c.isvc().IsReady(), true)

	// Clients call the transformer.
	c.assertEqual("status.url host", status.URL.Host, transformerName+".example.com")
	c.assertEqual("status.address host", status.Address.URL.Host, transformerName+".models.svc.cluster.local")

	// Each component has its own logger.
	c.assertEqual("transformer attributes",
		status.Components[v1beta1.TransformerComponent].Logger.Attributes, []string{"version"})
	c.assertEqual("predictor attributes", status.Logger.Attributes, []string{"owner", "team"})
	if got := status.Components[v1beta1.ExplainerComponent].Logger; got != nil {
		t.Errorf("got explainer logger status %+v, want none", got)
	}
	c.assertSinkURL(transformerName, defaultBrokerURL)

	// The messages of the shared logger conditions name the component.
	c.updateISVC(
		"spec: {transformer: {logger: {sink: "+Broker("missing")+"}}}",
		Annotations("team: null, version: null"),
	)
	c.assertCondition(isvcName, v1beta1.SinkResolved, "False/NotResolved", "transformer", "Broker models/missing")
	c.assertCondition(isvcName, v1beta1.MetadataReady, "False/AttributeMissing", "team", "transformer", "version")
	c.assertProblems(c.isvc().Status.Logger.Problems, "MetadataReady/AttributeMissing")
	c.assertProblems(c.isvc().Status.Components[v1beta1.TransformerComponent].Logger.Problems,
		"LoggerReady/NoSink", "MetadataReady/AttributeMissing", "SinkResolved/NotResolved")
}

// rollOutISVC updates the InferenceService and reports the outcome of the predictor's latest Revision with markResult,
// which is markReady or markFailed.
func (c *fakeCluster) rollOutISVC(markResult func(...string), patches ...string) {
	c.t.Helper()
	c.updateISVC(patches...)
	// The first status update can make the controller change spec.traffic, which a second status update must then
	// reflect.
	for range 2 {
		markResult(predictorName)
		c.converge()
	}
}

// predictorTraffic formats the predictor's traffic in the status as "10% r2, 90% prev=r1": the percentage, the tag if
// there is one, and the generation of the Revision.
func (c *fakeCluster) predictorTraffic() string {
	var targets []string
	for _, target := range c.isvc().Status.Components[v1beta1.PredictorComponent].Traffic {
		revision := "r" + strings.TrimPrefix(target.RevisionName, predictorName+"-0000")
		if target.Tag != "" {
			revision = target.Tag + "=" + revision
		}
		targets = append(targets, fmt.Sprintf("%d%% %s", *target.Percent, revision))
	}
	return strings.Join(targets, ", ")
}

func TestCanaryRollout(t *testing.T) {
	type step struct {
		// version is the version of the model image. It is also the expected number of Revisions.
		version int
		// canaryPercent is the YAML value of canaryTrafficPercent. "null" removes the field.
		canaryPercent string
		revisionFails bool
		wantTraffic   string
	}
	tests := map[string][]step{
		"first Revision gets all traffic": {
			{version: 1, canaryPercent: "10", wantTraffic: "100% r1"},
			{version: 2, canaryPercent: "10", wantTraffic: "10% r2, 90% prev=r1"},
		},
		"promote a canary": {
			{version: 2, canaryPercent: "10", wantTraffic: "10% r2, 90% prev=r1"},
			{version: 2, canaryPercent: "60", wantTraffic: "60% r2, 40% prev=r1"},
			{version: 2, canaryPercent: "null", wantTraffic: "100% r2"},
			{version: 3, canaryPercent: "5", wantTraffic: "5% r3, 95% prev=r2"},
			{version: 3, canaryPercent: "100", wantTraffic: "100% r3"},
			{version: 4, canaryPercent: "1", wantTraffic: "1% r4, 99% prev=r3"},
		},
		"roll back a canary": {
			{version: 2, canaryPercent: "10", wantTraffic: "10% r2, 90% prev=r1"},
			{version: 2, canaryPercent: "0", wantTraffic: "0% r2, 100% prev=r1"},
			{version: 3, canaryPercent: "10", wantTraffic: "10% r3, 90% prev=r1"},
			{version: 3, canaryPercent: "null", wantTraffic: "100% r3"},
		},
		"roll back a promoted Revision": {
			{version: 2, canaryPercent: "null", wantTraffic: "100% r2"},
			{version: 2, canaryPercent: "0", wantTraffic: "0% r2, 100% prev=r1"},
			{version: 2, canaryPercent: "50", wantTraffic: "50% r2, 50% prev=r1"},
			{version: 3, canaryPercent: "10", wantTraffic: "10% r3, 90% prev=r1"},
			{version: 3, canaryPercent: "null", wantTraffic: "100% r3"},
			{version: 3, canaryPercent: "0", wantTraffic: "0% r3, 100% prev=r1"},
		},
		"failed canary gets no traffic": {
			{version: 2, canaryPercent: "10", revisionFails: true, wantTraffic: "10% r1, 90% prev=r1"},
			{version: 3, canaryPercent: "10", wantTraffic: "10% r3, 90% prev=r1"},
		},
		"second canary replaces the first": {
			{version: 2, canaryPercent: "10", wantTraffic: "10% r2, 90% prev=r1"},
			{version: 3, canaryPercent: "10", wantTraffic: "10% r3, 90% prev=r1"},
		},
		"update without a canary": {
			{version: 2, canaryPercent: "null", wantTraffic: "100% r2"},
			{version: 3, canaryPercent: "null", revisionFails: true, wantTraffic: "100% r2"},
			{version: 4, canaryPercent: "20", wantTraffic: "20% r4, 80% prev=r2"},
		},
	}
	for name, steps := range tests {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithReadyISVC(t)
			for i, step := range steps {
				markResult := c.markReady
				if step.revisionFails {
					markResult = c.markFailed
				}
				c.rollOutISVC(markResult,
					Model(fmt.Sprintf("image: model:v%d", step.version)),
					Predictor("canaryTrafficPercent: "+step.canaryPercent))

				c.assertEqual(fmt.Sprintf("traffic after step %d", i), c.predictorTraffic(), step.wantTraffic)
				c.assertRevisionCount(step.version, predictorName)
			}
		})
	}
}

func TestCanaryWithoutPreviousReadyRevision(t *testing.T) {
	c := newClusterWithISVC(t, Predictor("canaryTrafficPercent: 10"))
	c.converge()

	c.rollOutISVC(c.markReady, withModelV2)
	c.assertEqual("traffic", c.predictorTraffic(), "100% r2")
}

func TestCanarySurvivesStaleCacheAndLostStatus(t *testing.T) {
	const wantTraffic = "10% r2, 90% prev=r1"
	c := newClusterWithReadyISVC(t)
	staleService := c.services[predictorName]
	c.rollOutISVC(c.markReady, withModelV2, Predictor("canaryTrafficPercent: 10"))

	// After a controller upgrade, the informer may still hold the Knative Service from before the canary.
	c.must(c.listers.Indexer(staleService).Update(staleService))
	c.rollOutISVC(c.markReady, "metadata: {labels: {app: x}}")
	c.assertEqual("traffic with a stale cache", c.predictorTraffic(), wantTraffic)

	// Restoring from a backup loses the status.
	c.rollOutISVC(c.markReady, "status: null")
	c.assertEqual("traffic after losing the status", c.predictorTraffic(), wantTraffic)
}
