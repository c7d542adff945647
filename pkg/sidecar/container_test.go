/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	eventingduckv1 "knative.dev/eventing/pkg/apis/duck/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/ptr"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"

	_ "knative.dev/pkg/system/testing"
)

// logged returns the template of a Knative Service with the agent, as it is stored.
func logged(t *testing.T, c cluster, service *servingv1.Service, logger v1beta1.LoggerSpec) *servingv1.Service {
	t.Helper()
	subject := subjectOf(service, &logger)
	stored := withTemplate(service, c.admit(nil, service, &subject))
	if !sidecar.HasAgent(&stored.Spec.Template) {
		t.Fatalf("there is no agent: %v", sidecar.CheckInjectable(c.of(service), &service.Spec.Template, c.agent(subject)))
	}
	return stored
}

// read returns the configuration that an agent reads from its container.
func read(t *testing.T, service *servingv1.Service) agentconfig.Config {
	t.Helper()
	var arguments []string
	for _, argument := range agentOf(&service.Spec.Template).Args {
		// The kubelet makes a dollar sign of two.
		arguments = append(arguments, strings.ReplaceAll(argument, "$$", "$"))
	}
	config, problems := agentconfig.Parse(arguments)
	if len(problems) > 0 {
		t.Fatalf("the agent complains of %v", problems)
	}
	return config
}

func TestTheAgentTakesTheModelsPort(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	for template, want := range map[string]struct{ name, port string }{
		`{spec: {containers: [{image: model}]}}`:                                                                  {"", "8080"},
		`{spec: {containers: [{image: model, ports: [{name: h2c, containerPort: 9000}]}]}}`:                       {"h2c", "9000"},
		`{spec: {containers: [{image: tokenizer}, {image: model, ports: [{name: http1, containerPort: 8501}]}]}}`: {"http1", "8501"},
		`{spec: {containers: [{image: model, env: [{name: A, value: b}], ports: [{containerPort: 7000}]}]}}`:      {"", "7000"},
		`{spec: {containers: [{image: model, env: [{name: A, value: $(PORT)}], ports: [{containerPort: 1}]}]}}`:   {"", "1"},
	} {
		stored := logged(t, c, c.service(t, template), v1beta1.LoggerSpec{})
		pod := stored.Spec.Template.Spec
		agent, model := agentOf(&stored.Spec.Template), model(&stored.Spec.Template)
		if diff := cmp.Diff([]corev1.ContainerPort{{Name: want.name, ContainerPort: 9081}}, agent.Ports); diff != "" {
			t.Errorf("%s: the agent's port (-want, +got): %s", template, diff)
		}
		if got := read(t, stored).Target.String(); got != "http://127.0.0.1:"+want.port {
			t.Errorf("%s: the agent's target is %s", template, got)
		}
		if len(model.Ports) > 0 || !slices.Contains(model.Env, corev1.EnvVar{Name: "PORT", Value: want.port}) {
			t.Errorf("%s: the model is %+v", template, model)
		}
		if last := pod.Containers[len(pod.Containers)-1].Name; last != v1beta1.AgentContainerName {
			t.Errorf("%s: the last container is %s, and errors of Serving name containers by their index", template, last)
		}
	}
}

// Queue-proxy runs the readiness probe of the container with the port, so it passes through the agent. What runs in the
// model's container, or restarts it, stays there.
func TestProbesGoWhereTheyCanRun(t *testing.T) {
	for _, enabled := range []string{"enabled", "disabled"} {
		c := clusterWith(t, "agent", map[string]string{"multi-container-probing": enabled})
		for probe, want := range map[string]string{
			`httpGet: {path: /r, port: 8000}`:  `httpGet: {path: /r, port: 9081}`,
			`httpGet: {path: /r}`:              `httpGet: {path: /r, port: 9081}`,
			`httpGet: {path: /r, port: http1}`: `httpGet: {path: /r, port: 9081}`,
			`httpGet: {path: /r, port: 8081}`:  `httpGet: {path: /r, port: 8081}`,
			`tcpSocket: {port: 8000}`:          `tcpSocket: {port: 9081}`,
			`grpc: {port: 8000}`:               `grpc: {port: 9081}`,
			`exec: {command: ["true"]}`:        `tcpSocket: {}`,
		} {
			template := `{metadata: {annotations: {bindings.sidenote.dev/without-probes: "true"}}, spec: {containers: [{name: model, image: model, ports: [{name: http1, containerPort: 8000}], readinessProbe: {` + probe + `}, livenessProbe: {httpGet: {path: /l, port: http1}}}]}}`
			stored := logged(t, c, c.service(t, template), v1beta1.LoggerSpec{})
			wanted := c.service(t, `{spec: {containers: [{image: model, readinessProbe: {`+want+`}}]}}`).Spec.Template.Spec.Containers[0].ReadinessProbe
			if diff := cmp.Diff(wanted.ProbeHandler, agentOf(&stored.Spec.Template).ReadinessProbe.ProbeHandler); diff != "" {
				t.Errorf("%s, %s: the agent's probe (-want, +got): %s", enabled, probe, diff)
			}
			isExec := strings.HasPrefix(probe, "exec")
			if model := model(&stored.Spec.Template); enabled == "enabled" {
				if model.LivenessProbe.HTTPGet.Port != intstr.FromInt32(8000) || (model.ReadinessProbe != nil) != isExec {
					t.Errorf("%s: the model is %+v", probe, model)
				}
			} else if model.LivenessProbe != nil || model.ReadinessProbe != nil {
				t.Errorf("%s: the model is %+v", probe, model)
			}
		}
	}
}

// Without multi-container-probing, Serving refuses them beside the agent.
func TestAModelKeepsItsProbesUnlessItsOwnerAgrees(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	for _, probe := range []string{"livenessProbe", "startupProbe", "readinessProbe"} {
		bare := c.service(t, `{spec: {containers: [{image: model, `+probe+`: {exec: {command: ["true"]}}}]}}`)
		subject := subjectOf(bare, &v1beta1.LoggerSpec{})
		same(t, probe, &bare.Spec.Template, c.admit(nil, bare, &subject))
		err := sidecar.CheckInjectable(c.of(bare), &bare.Spec.Template, c.agent(subject))
		for _, want := range []string{probe, "multi-container-probing", bindings.WithoutProbesAnnotationKey} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: the obstacle is %v, without %s", probe, err, want)
			}
		}
		agreed := bare.DeepCopy()
		agreed.Spec.Template.Annotations = map[string]string{bindings.WithoutProbesAnnotationKey: "true"}
		if !sidecar.HasAgent(c.admit(bare, agreed, &subject)) {
			t.Errorf("%s: the owner agrees, and there is no agent", probe)
		}
		// One that an earlier version bound costs no Revision, and the owner's next one brings the probe back.
		stored := withTemplate(bare, sidecar.Inject(&bare.Spec.Template, c.agent(subject)))
		same(t, probe+", bound before", &stored.Spec.Template, c.admit(stored, bare, &subject))
		next := bare.DeepCopy()
		next.Spec.Template.Spec.Containers[0].Image = "model:v2"
		same(t, probe+", bound before, and a new model", &next.Spec.Template, c.admit(stored, next, &subject))
	}
}

// What a logger says reaches the agent, by its arguments and by the document.
func TestTheLoggerReachesTheAgent(t *testing.T) {
	c := clusterWith(t, "agent", map[string]string{"kubernetes.podspec-volumes-emptydir": "enabled"})
	size := resource.MustParse("1Gi")
	spec := v1beta1.LoggerSpec{
		EventSpec: loggerspec.EventSpec{
			Mode: agentconfig.ModeResponse, MaxPayloadBytes: new(int64(1000)), Paths: []string{"/v1/*"},
			Sampling: &loggerspec.Sampling{Percent: "0.5"}, Streams: agentconfig.StreamMerged, Profile: agentconfig.ProfileKServe,
			MetadataAnnotations: []string{"team"},
			Metadata:            []loggerspec.MetadataSource{{Attribute: "tier", Label: "tier"}, {Attribute: "site", Value: "berlin"}, {Attribute: "tenant", Header: "x-tenant"}},
		},
		Spool: &v1beta1.SpoolSpec{SizeLimit: &size},
		Delivery: &eventingduckv1.DeliverySpec{
			Retry: new(int32(3)), BackoffDelay: new("PT2S"), BackoffPolicy: new(eventingduckv1.BackoffPolicyLinear), Timeout: new("PT2S"),
			DeadLetterSink: &duckv1.Destination{URI: apis.HTTP("letters")},
		},
	}
	service := c.service(t, `{spec: {containers: [{image: model}]}}`)
	service.Annotations, service.Labels = map[string]string{"team": `東京 50% $(HOME)`}, map[string]string{"tier": "gold"}
	subject := subjectOf(service, &spec)
	subject.Sink = &duckv1.Addressable{URL: apis.HTTPS("broker"), Audience: ptr.String("broker")}
	subject.DeadLetterSink = &duckv1.Addressable{URL: apis.HTTP("letters")}
	stored := withTemplate(service, c.admit(nil, service, &subject))
	config := read(t, stored)
	want := agentconfig.Settings{
		Metadata: map[string]string{"team": `東京 50% $(HOME)`, "tier": "gold", "site": "berlin"}, Headers: map[string]string{"tenant": "X-Tenant"},
		Service: "iris", InferenceService: "iris", Namespace: namespace, Component: "predictor",
		Sink: agentconfig.Destination{URL: "https://broker", Audience: "broker"},
		Mode: agentconfig.ModeResponse, Paths: []string{"/v1/*"}, MaxPayloadBytes: 1000,
		Sampling: agentconfig.Sampling{Percent: .5}, Streams: agentconfig.StreamMerged, Profile: agentconfig.ProfileKServe,
		Delivery: agentconfig.Delivery{
			Retry: new(3), BackoffPolicy: agentconfig.BackoffLinear, BackoffDelay: new(2 * time.Second), Timeout: 2 * time.Second,
			DeadLetterSink: &agentconfig.Destination{URL: "http://letters"},
		},
	}
	if diff := cmp.Diff(want, config.Settings); diff != "" {
		t.Errorf("by its arguments (-want, +got): %s", diff)
	}
	document, problems := subject.Settings(c.Config)
	if diff := cmp.Diff(&want, document); diff != "" || len(problems) > 0 {
		t.Errorf("by the document (-want, +got): %s, %v", diff, problems)
	}
	if config.SpoolBytes != 3<<28 || config.SpoolDir == "" {
		t.Errorf("the agent has %+v", config)
	}
	audiences := make(map[string]string)
	for _, volume := range stored.Spec.Template.Spec.Volumes {
		if volume.Projected == nil {
			continue
		}
		for _, source := range volume.Projected.Sources {
			audiences[source.ServiceAccountToken.Path] = source.ServiceAccountToken.Audience
		}
	}
	if diff := cmp.Diff(map[string]string{agentconfig.TokenFile: "broker"}, audiences); diff != "" {
		t.Errorf("tokens (-want, +got): %s", diff)
	}
}

// An owner's manifest replaces the containers and keeps the volumes, and Serving refuses a volume that nobody mounts.
func TestTheAgentNeedsNoVolume(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	service := c.service(t, `{spec: {containers: [{image: model}]}}`)
	stored := logged(t, c, service, v1beta1.LoggerSpec{})
	if len(stored.Spec.Template.Spec.Volumes) > 0 {
		t.Errorf("the pod has %+v", stored.Spec.Template.Spec.Volumes)
	}
	if got := read(t, stored).SettingsURL; !strings.HasSuffix(got, "/"+namespace+"/iris") {
		t.Errorf("the agent asks %s", got)
	}
}

func TestAServiceSizesItsAgent(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	for limits, want := range map[string]map[string]string{
		"":                         {"GOMAXPROCS": "1"},
		"{memory: 1Gi, cpu: 800m}": {},
		"{memory: 1Gi}":            {"GOMAXPROCS": "1"},
	} {
		var logger v1beta1.LoggerSpec
		if limits != "" {
			sized := c.service(t, `{spec: {containers: [{image: model, resources: {limits: `+limits+`}}]}}`)
			logger.Resources = &sized.Spec.Template.Spec.Containers[0].Resources
		}
		got := make(map[string]string)
		for _, variable := range agentOf(&logged(t, c, c.service(t, `{spec: {containers: [{image: model}]}}`), logger).Spec.Template).Env {
			got[variable.Name] = variable.Value
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: environment (-want, +got): %s", limits, diff)
		}
	}
}

func TestWhatCannotHaveTheAgent(t *testing.T) {
	for template, want := range map[string]string{
		`{metadata: {annotations: {internal.serving.kserve.io/logger: "true"}}, spec: {containers: [{image: model}]}}`:  "internal.serving.kserve.io/logger",
		`{metadata: {annotations: {internal.serving.kserve.io/batcher: "true"}}, spec: {containers: [{image: model}]}}`: "same port",
		`{spec: {containers: [{image: model, ports: [{containerPort: 9081}]}]}}`:                                        "9081",
		`{spec: {containers: [{image: model, ports: [{containerPort: 9082}]}]}}`:                                        "9082",
		`{spec: {containers: [{image: model, ports: [{}]}, {name: sidenote-agent, image: agent}]}}`:                     "rename",
		`{spec: {containers: [{image: model}], volumes: [{name: sidenote-spool, emptyDir: {}}]}}`:                       "rename",
		`{spec: {containers: [{image: model, args: ["` + strings.Repeat("x", 250<<10) + `"]}]}}`:                        "too long",
		`{spec: {containers: [{name: a, image: a}, {name: b, image: b}]}}`:                                              "Knative Serving would refuse",
		`{spec: {containers: [{image: "no image!"}]}}`:                                                                  "Knative Serving would refuse",
	} {
		c := clusterWith(t, "agent", nil)
		service := c.service(t, template)
		subject := subjectOf(service, &v1beta1.LoggerSpec{})
		if err := sidecar.CheckInjectable(c.of(service), &service.Spec.Template, c.agent(subject)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.200s: the obstacle is %v", template, err)
		}
		same(t, template, &service.Spec.Template, c.admit(nil, service, &subject))
	}
}

// kn update without an image gives the first container the digest of the one with the port.
func TestTheAgentsImageIsNeverTheModels(t *testing.T) {
	c := clusterWith(t, "registry.example:5000/agent:v1", nil)
	bare := c.service(t, `{spec: {containers: [{image: "registry.example:5000/model:v1", ports: [{containerPort: 9000}]}]}}`)
	subject := subjectOf(bare, &v1beta1.LoggerSpec{})
	stored := logged(t, c, bare, v1beta1.LoggerSpec{})
	updated, want := stored.DeepCopy(), bare.DeepCopy()
	variable := corev1.EnvVar{Name: "A", Value: "b"}
	updated.Spec.Template.Spec.Containers[0].Image = "registry.example:5000/agent@sha256:" + strings.Repeat("0", 64)
	updated.Spec.Template.Spec.Containers[0].Env = append(updated.Spec.Template.Spec.Containers[0].Env, variable)
	want.Spec.Template.Spec.Containers[0].Env = append(want.Spec.Template.Spec.Containers[0].Env, variable)
	c.defaulted(want)
	same(t, "the owner's template", &want.Spec.Template, sidecar.Remove(c.of(want), nil, c.admit(stored, updated, &subject)))
}

// The agent's container is the controller's, and so is the variable with the port.
func TestAnEditOfTheAgentsContainerIsDropped(t *testing.T) {
	c := clusterWith(t, "agent:v1", nil)
	bare := c.service(t, `{spec: {containers: [{image: "model:v1", env: [{name: A, value: "1"}], ports: [{containerPort: 9000}]}]}}`)
	subject := subjectOf(bare, &v1beta1.LoggerSpec{})
	stored := logged(t, c, bare, v1beta1.LoggerSpec{})
	for what, edit := range map[string]func(model, agent *corev1.Container){
		"image":      func(_, agent *corev1.Container) { agent.Image = "mirror/agent:v1" },
		"a variable": func(_, agent *corev1.Container) { agent.Env = append(agent.Env, corev1.EnvVar{Name: "B", Value: "2"}) },
		"a limit": func(_, agent *corev1.Container) {
			agent.Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}
		},
		"the port's variable": func(model, _ *corev1.Container) { model.Env[1].Value = "1" },
	} {
		updated := stored.DeepCopy()
		edit(&updated.Spec.Template.Spec.Containers[0], agentOf(&updated.Spec.Template))
		same(t, what, &stored.Spec.Template, c.admit(stored, updated, &subject))
	}
}

// What an owner writes of a bound template wins over what the agent took over.
func TestEditsOfABoundTemplateWin(t *testing.T) {
	c := clusterWith(t, "agent:v1", map[string]string{"multi-container-probing": "enabled"})
	bare := c.service(t, `{spec: {containers: [{name: model, image: "model:v1", ports: [{name: http1, containerPort: 9000}],
livenessProbe: {httpGet: {path: /live, port: http1}}, readinessProbe: {httpGet: {path: /ready}}}]}}`)
	subject := subjectOf(bare, &v1beta1.LoggerSpec{})
	stored := logged(t, c, bare, v1beta1.LoggerSpec{})
	tcp := &corev1.Probe{SuccessThreshold: 1, ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(9000)}}}
	plain := corev1.Container{Name: "model", Image: "model:v2"}
	for what, test := range map[string]struct {
		edit func(*corev1.PodSpec)
		want func(*corev1.Container)
	}{
		"a readiness probe": {func(p *corev1.PodSpec) { p.Containers[0].ReadinessProbe = tcp.DeepCopy() }, func(c *corev1.Container) { c.ReadinessProbe = tcp.DeepCopy() }},
		"the period of a liveness probe": {
			func(p *corev1.PodSpec) { p.Containers[0].LivenessProbe.PeriodSeconds = 7 }, func(c *corev1.Container) { c.LivenessProbe.PeriodSeconds = 7 },
		},
		"the model's name": {func(p *corev1.PodSpec) { p.Containers[0].Name = "iris" }, func(c *corev1.Container) { c.Name = "iris" }},
		"the list of containers": {
			func(p *corev1.PodSpec) { p.Containers = []corev1.Container{plain} }, func(c *corev1.Container) { *c = plain },
		},
		"an image, and no agent": {
			func(p *corev1.PodSpec) { p.Containers[0].Image = "model:v2"; p.Containers = p.Containers[:1] }, func(c *corev1.Container) { c.Image = "model:v2" },
		},
	} {
		updated, want := stored.DeepCopy(), bare.DeepCopy()
		test.edit(&updated.Spec.Template.Spec.PodSpec)
		test.want(&want.Spec.Template.Spec.Containers[0])
		c.defaulted(updated)
		c.defaulted(want)
		same(t, what+", without a binding", &want.Spec.Template, c.admit(stored, updated, nil))
		same(t, what+", with one", &want.Spec.Template, sidecar.Remove(c.of(want), nil, c.admit(stored, updated, &subject)))
	}
}

func TestAnAnnotationThatIsNoRecordCountsForNothing(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	for _, text := range []string{"", "x", "{}", "[]", `{"template":{}}`, "null", `{"template":{"spec":{"containers":[{"name":"a"}]}},"agent":{}}`,
		`{"template":{"spec":{"containers":[{"name":"a"},{"name":"b"}]}},"agent":{"image":"x"}}`} {
		service := c.service(t, `{spec: {containers: [{image: model}]}}`)
		want := service.DeepCopy()
		service.Spec.Template.Annotations = map[string]string{bindings.RecordAnnotationKey: text}
		if record := sidecar.GetInjectionRecord(&service.Spec.Template); record != nil {
			t.Errorf("%q is the record %+v", text, record)
		}
		same(t, text, &want.Spec.Template, sidecar.Remove(c.of(service), nil, &service.Spec.Template))
	}
}

func TestWhereASinkLeads(t *testing.T) {
	external := apis.HTTP("iris.team-a.example.com")
	for host, want := range map[string]bool{
		"iris.team-a.svc.cluster.local": true, "iris.team-a.svc.cluster.local.": true, "IRIS.team-a.svc": true, "iris.team-a": true, "iris": true, "iris.team-a.example.com": true,
		"iris.team-b.svc.cluster.local": false, "other": false, "ir": false,
	} {
		if got := sidecar.URLTargetsService(apis.HTTP(host), "iris", "team-a", external); got != want {
			t.Errorf("%s leads to it: %v", host, got)
		}
	}
}

// Another operator that undoes the template each time is named after three rounds.
func TestATemplateIsNotWrittenForEver(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	service := c.service(t, `{spec: {containers: [{image: model}]}}`)
	service.ManagedFields = []metav1.ManagedFieldsEntry{
		{Manager: "kubectl", Time: &metav1.Time{Time: time.Unix(1, 0)}}, {Manager: "stripper", Time: &metav1.Time{Time: time.Unix(2, 0)}},
		{Manager: "controller", Subresource: "status", Time: &metav1.Time{Time: time.Unix(3, 0)}},
	}
	written := logged(t, c, service, v1beta1.LoggerSpec{})
	for range 3 {
		if err := sidecar.CheckRevertLoop(service, &written.Spec.Template, "a"); err != nil {
			t.Fatalf("too early: %v", err)
		}
		next := written.DeepCopy()
		next.Annotations = service.Annotations
		sidecar.RecordRolloutAttempt(next, "a")
		service.Annotations = next.Annotations
	}
	if err := sidecar.CheckRevertLoop(service, &written.Spec.Template, "a"); err == nil || !strings.Contains(err.Error(), `"stripper"`) {
		t.Errorf("it says %v", err)
	}
	if err := sidecar.CheckRevertLoop(service, &written.Spec.Template, "b"); err != nil {
		t.Errorf("another binding is held up: %v", err)
	}
	changed := service.DeepCopy()
	changed.Spec.Template.Spec.Containers[0].Image = "v2"
	if err := sidecar.CheckRevertLoop(service, &logged(t, c, changed, v1beta1.LoggerSpec{}).Spec.Template, "a"); err != nil {
		t.Errorf("the owner's next template is held up: %v", err)
	}
}
