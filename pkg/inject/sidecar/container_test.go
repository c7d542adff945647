/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	eventingduckv1 "knative.dev/eventing/pkg/apis/duck/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

func TestAgentBecomesServingContainer(t *testing.T) {
	tests := map[string]struct {
		containers    string
		wantPortName  string
		wantModelPort string
	}{
		"default port": {
			containers:    `{image: model}`,
			wantModelPort: "8080",
		},
		"named port": {
			containers:    `{image: model, ports: [{name: h2c, containerPort: 9000}]}`,
			wantPortName:  "h2c",
			wantModelPort: "9000",
		},
		"model is the second container": {
			containers:    `{image: tokenizer}, {image: model, ports: [{name: http1, containerPort: 8501}]}`,
			wantPortName:  "http1",
			wantModelPort: "8501",
		},
		"existing environment": {
			containers:    `{image: model, env: [{name: A, value: b}], ports: [{containerPort: 7000}]}`,
			wantModelPort: "7000",
		},
		"environment refers to PORT": {
			containers:    `{image: model, env: [{name: A, value: $(PORT)}], ports: [{containerPort: 1}]}`,
			wantModelPort: "1",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", nil)
			service := cluster.newService(t, `{spec: {containers: [`+test.containers+`]}}`)

			stored := cluster.mustInject(t, service, &v1beta1.LoggerSpec{})

			template := &stored.Spec.Template
			wantPorts := []corev1.ContainerPort{{Name: test.wantPortName, ContainerPort: 9081}}
			if diff := cmp.Diff(wantPorts, agentContainer(template).Ports); diff != "" {
				t.Errorf("unexpected agent ports (-want, +got):\n%s", diff)
			}
			wantTarget := "http://127.0.0.1:" + test.wantModelPort
			if got := parseAgentArgs(t, stored).Target.String(); got != wantTarget {
				t.Errorf("got target %s, want %s", got, wantTarget)
			}

			if got := parseAgentArgs(t, stored).Listen; got != "" {
				t.Errorf("got listen address %s, want all interfaces, because the agent's port is named user-port", got)
			}

			model := modelContainer(template)
			if len(model.Ports) > 0 {
				t.Errorf("got model ports %v, want none", model.Ports)
			}
			if !slices.Contains(model.Env, corev1.EnvVar{Name: "PORT", Value: test.wantModelPort}) {
				t.Errorf("got model environment %v, want PORT=%s", model.Env, test.wantModelPort)
			}

			// Knative Serving's errors refer to containers by index, so the user's containers must keep their indexes.
			containers := template.Spec.Containers
			if got := containers[len(containers)-1].Name; got != v1beta1.AgentContainerName {
				t.Errorf("got last container %s, want %s", got, v1beta1.AgentContainerName)
			}
		})
	}
}

// Each logger field must reach the agent both in its arguments and in its dynamic settings.
func TestLoggerFieldsReachAgent(t *testing.T) {
	const teamAnnotation = `東京 50% $(HOME)`
	logger := &v1beta1.LoggerSpec{
		EventSpec: loggerspec.EventSpec{
			Mode:                agentconfig.ModeResponse,
			Profile:             agentconfig.ProfileSidenote,
			Paths:               []string{"/v1/*"},
			Payload:             agentconfig.PayloadNone,
			PayloadOptOutHeader: "X-No-Log",
			Redact:              &loggerspec.Redact{Patterns: []string{`PRICE=\$(\d+)$`}, Keep: []string{"$0"}},
			MaxPayloadBytes:     new(int64(1000)),
			Streams:             agentconfig.StreamMerged,
			Sampling:            &loggerspec.Sampling{Percent: "0.5", Of: agentconfig.SampleBodies},
			UsageEvents:         true,
			MetadataAnnotations: []string{"team"},
			Metadata: []loggerspec.MetadataSource{
				{Attribute: "tier", Label: "tier"},
				{Attribute: "site", Value: "berlin"},
				{Attribute: "tenant", Header: "x-tenant"},
			},
		},
		Spool: &v1beta1.SpoolSpec{SizeLimit: new(resource.MustParse("1Gi"))},
		Delivery: &v1beta1.DeliverySpec{
			Retry:          new(int32(3)),
			BackoffPolicy:  new(eventingduckv1.BackoffPolicyLinear),
			BackoffDelay:   new("PT2S"),
			Timeout:        new("PT2S"),
			DeadLetterSink: &duckv1.Destination{URI: apis.HTTP("dead-letters")},
		},
	}
	for field, value := range reflect.ValueOf(logger.EventSpec).Fields() {
		if value.IsZero() {
			t.Errorf("the test's logger does not set %s", field.Name)
		}
	}
	want := agentconfig.Settings{
		Service:          "iris",
		InferenceService: "iris",
		Namespace:        testNamespace,
		Component:        "predictor",
		Payload:          agentconfig.PayloadNone,
		OptOutHeaders:    []string{"X-No-Log"},
		Sink:             agentconfig.Destination{URL: "https://broker", Audience: "broker"},
		Mode:             agentconfig.ModeResponse,
		Profile:          agentconfig.ProfileSidenote,
		Paths:            []string{"/v1/*"},
		Redact:           agentconfig.RedactSources{{Patterns: []string{`PRICE=\$(\d+)$`}, Keep: []string{"$0"}}},
		MaxPayloadBytes:  1000,
		Streams:          agentconfig.StreamMerged,
		Sampling:         agentconfig.Sampling{Percent: 0.5, Of: agentconfig.SampleBodies},
		UsageEvents:      true,
		Metadata:         map[string]string{"team": teamAnnotation, "tier": "gold", "site": "berlin"},
		Attributes:       []agentconfig.MappedAttribute{{Name: "tenant", Header: "X-Tenant"}},
		Delivery: agentconfig.Delivery{
			Retry:          new(3),
			BackoffPolicy:  agentconfig.BackoffLinear,
			BackoffDelay:   new(2 * time.Second),
			Timeout:        2 * time.Second,
			DeadLetterSink: &agentconfig.Destination{URL: "http://dead-letters"},
		},
	}

	cluster := newTestCluster(t, "agent", map[string]string{"kubernetes.podspec-volumes-emptydir": "enabled"})
	service := cluster.newService(t, minimalTemplate)
	service.Annotations = map[string]string{"team": teamAnnotation}
	service.Labels = map[string]string{"tier": "gold"}
	loggedService := newLoggedService(service, logger)
	loggedService.Sink = &duckv1.Addressable{URL: apis.HTTPS("broker"), Audience: new("broker")}
	loggedService.DeadLetterSink = &duckv1.Addressable{URL: apis.HTTP("dead-letters")}

	stored := withTemplate(service, cluster.admit(nil, service, &loggedService))

	config := parseAgentArgs(t, stored)
	config.Settings.TemplateID = ""
	if diff := cmp.Diff(want, config.Settings); diff != "" {
		t.Errorf("unexpected settings in the arguments (-want, +got):\n%s", diff)
	}
	const wantSpoolBytes = 768 << 20 // Three quarters of the volume.
	if config.SpoolBytes != wantSpoolBytes {
		t.Errorf("got spool size %d, want %d", config.SpoolBytes, wantSpoolBytes)
	}
	if config.SpoolDir == "" {
		t.Error("got no spool directory, want one")
	}

	dynamicSettings, problems := loggedService.Settings(cluster.config)
	if len(problems) > 0 {
		t.Errorf("got problems %v, want none", problems)
	}
	if diff := cmp.Diff(&want, dynamicSettings); diff != "" {
		t.Errorf("unexpected dynamic settings (-want, +got):\n%s", diff)
	}

	wantAudiences := map[string]string{agentconfig.TokenFile: "broker"}
	if diff := cmp.Diff(wantAudiences, tokenAudiences(stored)); diff != "" {
		t.Errorf("unexpected token audiences (-want, +got):\n%s", diff)
	}
}

// Applying the user's manifest replaces the containers but keeps the volumes, and Knative Serving rejects a volume that
// no container mounts. So by default, the agent polls its settings instead of reading them from a volume.
func TestAgentNeedsNoVolumeByDefault(t *testing.T) {
	cluster := newTestCluster(t, "agent", nil)

	stored := cluster.mustInject(t, cluster.newService(t, minimalTemplate), &v1beta1.LoggerSpec{})

	if volumes := stored.Spec.Template.Spec.Volumes; len(volumes) > 0 {
		t.Errorf("got volumes %+v, want none", volumes)
	}
	const wantSuffix = "/" + testNamespace + "/iris"
	if got := parseAgentArgs(t, stored).SettingsURL; !strings.HasSuffix(got, wantSuffix) {
		t.Errorf("got settings URL %s, want suffix %s", got, wantSuffix)
	}
}

func TestAgentGetsCPURequest(t *testing.T) {
	tests := map[string]struct {
		logger  string
		wantEnv map[string]string
	}{
		"default resources": {
			logger:  `{}`,
			wantEnv: map[string]string{"SIDENOTE_CPU_REQUEST": "1"},
		},
		"CPU limit": {
			logger:  `resources: {limits: {memory: 1Gi, cpu: 800m}}`,
			wantEnv: map[string]string{"SIDENOTE_CPU_REQUEST": "1"},
		},
		"large request": {
			logger:  `resources: {requests: {cpu: 2100m}}`,
			wantEnv: map[string]string{"SIDENOTE_CPU_REQUEST": "3"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", nil)
			logger := fixture.FromYAML[v1beta1.LoggerSpec](test.logger)

			stored := cluster.mustInject(t, cluster.newService(t, minimalTemplate), logger)

			gotEnv := make(map[string]string)
			for _, env := range agentContainer(&stored.Spec.Template).Env {
				gotEnv[env.Name] = env.Value
			}
			if diff := cmp.Diff(test.wantEnv, gotEnv); diff != "" {
				t.Errorf("unexpected agent environment (-want, +got):\n%s", diff)
			}
		})
	}
}

func TestUpdateKeepsEnvironmentOfEarlierRelease(t *testing.T) {
	cluster, logger := newTestCluster(t, "agent", nil), new(v1beta1.LoggerSpec)
	manifest := cluster.newService(t, minimalTemplate)
	stored := cluster.mustInject(t, manifest, logger)
	agentContainer(&stored.Spec.Template).Env = []corev1.EnvVar{{Name: "GOMAXPROCS", Value: "1"}}

	for name, incoming := range map[string]*servingv1.Service{"the manifest": manifest, "the stored service": stored} {
		admitted := cluster.admit(stored, incoming.DeepCopy(), new(newLoggedService(manifest, logger)))
		assertTemplate(t, "template after applying "+name, &stored.Spec.Template, admitted)
	}
}

// parseAgentArgs returns the configuration that the agent would parse from its container's arguments.
func parseAgentArgs(t *testing.T, service *servingv1.Service) agentconfig.Config {
	t.Helper()
	var args []string
	for _, arg := range agentContainer(&service.Spec.Template).Args {
		// The kubelet unescapes "$$" to "$".
		args = append(args, strings.ReplaceAll(arg, "$$", "$"))
	}
	config, problems := agentconfig.Parse(args)
	if len(problems) > 0 {
		t.Fatalf("parse agent arguments: %v", problems)
	}
	return config
}

// tokenAudiences returns the audience of each projected service account token, by file name.
func tokenAudiences(service *servingv1.Service) map[string]string {
	audiences := make(map[string]string)
	for _, volume := range service.Spec.Template.Spec.Volumes {
		if volume.Projected == nil {
			continue
		}
		for _, source := range volume.Projected.Sources {
			audiences[source.ServiceAccountToken.Path] = source.ServiceAccountToken.Audience
		}
	}
	return audiences
}

// A variable that nobody sets is empty, so the attribute that comes from it would be missing from every event.
func TestEverySidecarGetsTheVariablesThatItReads(t *testing.T) {
	cluster := newTestCluster(t, "agent", nil)
	service := cluster.newService(t, minimalTemplate)
	loggedService := newLoggedService(service, new(v1beta1.LoggerSpec))
	places := map[string]string{
		"the injected container": fmt.Sprint(agentContainer(cluster.admit(nil, service, &loggedService)).Env),
	}
	for _, name := range []string{
		"config/llminferenceservice/sidenote.yaml", "samples/deployment/my-model.yaml", "docs/reference/pod.md",
	} {
		content, err := os.ReadFile("../../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		places[name] = string(content)
	}

	setByPlatform := []string{
		"K_REVISION", "K_SERVICE", "SERVING_REVISION", "SERVING_SERVICE", "SERVING_NAMESPACE", "KUBERNETES_SERVICE_HOST",
	}
	event.ReadPod(func(variable string) string {
		for place, content := range places {
			if !slices.Contains(setByPlatform, variable) && !strings.Contains(content, variable) {
				t.Errorf("%s lacks the variable %s", place, variable)
			}
		}
		return ""
	}, "")
}
