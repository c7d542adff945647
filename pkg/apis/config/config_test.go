/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/configmap"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// loadConfigMaps reads a ConfigMap from the config directory. It returns two variants: "manifest", as it is
// installed, and "example", whose data is the content of the _example block.
func loadConfigMaps(t *testing.T, name string) map[string]*corev1.ConfigMap {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("..", "..", "..", "config", "400-"+name+".yaml"))
	if err != nil {
		t.Fatal(err)
	}

	var manifest, example corev1.ConfigMap
	if err := yaml.UnmarshalStrict(content, &manifest); err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict([]byte(manifest.Data[configmap.ExampleKey]), &example.Data); err != nil {
		t.Fatalf("failed to parse the example of %s as a map of strings: %v", name, err)
	}
	return map[string]*corev1.ConfigMap{"manifest": &manifest, "example": &example}
}

// parseLoggerKey parses a config-logger ConfigMap with a single key.
func parseLoggerKey(key, value string) (*Logger, error) {
	return NewLoggerFromConfigMap(&corev1.ConfigMap{Data: map[string]string{key: value}})
}

// mustParseAgent parses a config-agent ConfigMap that has an image and the keys in data.
func mustParseAgent(t *testing.T, data map[string]string) *Agent {
	t.Helper()
	configMap := &corev1.ConfigMap{Data: map[string]string{"image": "agent"}}
	maps.Copy(configMap.Data, data)

	agent, err := NewAgentFromConfigMap(configMap)
	if err != nil {
		t.Fatal(err)
	}
	return agent
}

func assertErrorContains(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want one containing %q", err, want)
	}
}

func TestLoggerConfigMapMatchesDefaults(t *testing.T) {
	for name, configMap := range loadConfigMaps(t, LoggerConfigName) {
		t.Run(name, func(t *testing.T) {
			got, err := NewLoggerFromConfigMap(configMap)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(DefaultLogger(), got); diff != "" {
				t.Errorf("unexpected config (-want, +got): %s", diff)
			}
		})
	}
}

func TestAgentConfigMapMatchesDefaults(t *testing.T) {
	for name, configMap := range loadConfigMaps(t, AgentConfigName) {
		t.Run(name, func(t *testing.T) {
			got, err := NewAgentFromConfigMap(configMap)
			if err != nil {
				t.Fatal(err)
			}

			// The images have no defaults.
			want := defaultAgent()
			want.Image = got.Image
			want.QueueProxyImage = got.QueueProxyImage
			// The example sets the limit. The ConfigMap itself must not, or namespaces with a quota would get it too.
			want.HasDefaultMemoryLimit = name != "example"
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("unexpected config (-want, +got): %s", diff)
			}
		})
	}
}

func TestAdmissionRejectsUnknownLoggerKey(t *testing.T) {
	admit := AdmissionConstructors()[LoggerConfigName].(func(*corev1.ConfigMap) (*Logger, error))
	for name, configMap := range loadConfigMaps(t, LoggerConfigName) {
		t.Run(name, func(t *testing.T) {
			if _, err := admit(configMap); err != nil {
				t.Errorf("got error %v for the unmodified ConfigMap, want nil", err)
			}

			configMap.Data["paylod"] = "None"
			_, err := admit(configMap)
			assertErrorContains(t, err, "paylod")
		})
	}
}

// An upgrade applies the new release's config-agent while the old webhook is still running.
func TestOnlyAdmissionRejectsRulesThatAreTooLarge(t *testing.T) {
	for want, rules := range map[string]string{
		"patterns in redact are too large": "{patterns: ['A=" + strings.Repeat("[a-z]{1000}", 101) + "']}",
		"lists in redact are too long":     "{fields: [" + strings.Repeat("a", 256<<10) + "]}",
	} {
		configMap := &corev1.ConfigMap{Data: map[string]string{RedactKey: rules}}
		_, err := newLoggerFromConfigMapStrict(configMap)
		assertErrorContains(t, err, want)

		logger, err := NewLoggerFromConfigMap(configMap)
		if err != nil {
			t.Fatalf("got %v for a stored ConfigMap, which would stop the controllers", err)
		}
		settings, problems := loggerspec.Resolve(loggerspec.Spec{}, metadata.Object{},
			loggerspec.Policy{Restrictions: logger.Restrictions()})
		if settings == nil || settings.Payload != agentconfig.PayloadNone || len(problems) != 1 || problems[0].Blocking {
			t.Errorf("got %+v with the problems %v, want no bodies and one warning", settings, problems)
		}
	}
}

func TestAdmissionAllowsUnknownAgentKey(t *testing.T) {
	admit := AdmissionConstructors()[AgentConfigName].(func(*corev1.ConfigMap) (*Agent, error))
	for name, configMap := range loadConfigMaps(t, AgentConfigName) {
		t.Run(name, func(t *testing.T) {
			configMap.Data["future-key"] = "1"
			if _, err := admit(configMap); err != nil {
				t.Errorf("got error %v, want nil", err)
			}
		})
	}
}

func TestAgentMemoryLimit(t *testing.T) {
	tests := map[string]struct {
		data             map[string]string
		wantPayloadLimit int64
		wantRequest      string
	}{
		"default": {
			wantPayloadLimit: 64 * mebibyte,
			wantRequest:      "64Mi",
		},
		"minimum limit": {
			data:             map[string]string{"memory-limit": "32Mi"},
			wantPayloadLimit: 16 * mebibyte / 6,
			wantRequest:      "32Mi",
		},
		"large limit": {
			data:             map[string]string{"memory-limit": "1Gi"},
			wantPayloadLimit: 128 * mebibyte,
			wantRequest:      "64Mi",
		},
		"node-sized limit": {
			data:             map[string]string{"memory-limit": "64Gi"},
			wantPayloadLimit: 512 * mebibyte,
			wantRequest:      "64Mi",
		},
		"explicit request": {
			data:             map[string]string{"memory-limit": "1Gi", "memory-request": "512Mi"},
			wantPayloadLimit: 128 * mebibyte,
			wantRequest:      "512Mi",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			agent := mustParseAgent(t, test.data)

			if got := agent.PayloadBytesLimit(); got != test.wantPayloadLimit {
				t.Errorf("got payload limit %d, want %d", got, test.wantPayloadLimit)
			}
			if got := agent.Resources.Requests.Memory().String(); got != test.wantRequest {
				t.Errorf("got memory request %s, want %s", got, test.wantRequest)
			}
		})
	}
}

func TestNewAgentFromConfigMapErrors(t *testing.T) {
	tests := map[string]struct {
		data    map[string]string
		wantErr string
	}{
		"missing image": {
			data:    map[string]string{},
			wantErr: "image",
		},
		"zero payload size": {
			data:    map[string]string{"image": "a", "max-payload-bytes": "0"},
			wantErr: "max-payload-bytes",
		},
		"payload size too large for memory limit": {
			data:    map[string]string{"image": "a", "max-payload-bytes": "16777217"},
			wantErr: "16777216",
		},
		"request exceeds limit": {
			data:    map[string]string{"image": "a", "memory-request": "1Gi"},
			wantErr: "memory-request",
		},
		"memory limit too low": {
			data:    map[string]string{"image": "a", "memory-limit": "16Mi"},
			wantErr: "invalid memory-limit 16Mi: must be at least 32Mi",
		},
		"invalid quantity": {
			data:    map[string]string{"image": "a", "cpu-limit": "much"},
			wantErr: "cpu-limit",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := NewAgentFromConfigMap(&corev1.ConfigMap{Data: test.data})
			assertErrorContains(t, err, test.wantErr)
		})
	}
}

func TestParseDefaultSinkErrors(t *testing.T) {
	invalidSinks := map[string]string{
		"invalid YAML":     ":",
		"empty":            "",
		"unknown field":    "broker: default",
		"incomplete ref":   "ref: {kind: Broker}",
		"relative URI":     "uri: /path",
		"URI without host": "uri: 'http:///path'",
	}
	for name, sink := range invalidSinks {
		t.Run(name, func(t *testing.T) {
			_, err := parseLoggerKey("default-sink", sink)
			assertErrorContains(t, err, "default-sink")
		})
	}
}

func TestParsePayload(t *testing.T) {
	for _, value := range []string{"All", "None"} {
		if _, err := parseLoggerKey("payload", value); err != nil {
			t.Errorf("payload %q: got error %v, want nil", value, err)
		}
	}
	for _, value := range []string{"none", "", "Some"} {
		if _, err := parseLoggerKey("payload", value); err == nil {
			t.Errorf("payload %q: got nil, want an error", value)
		}
	}
}

func TestDefaultDeniedAnnotations(t *testing.T) {
	denylist := DefaultLogger().DeniedAnnotations

	deniedKeys := []string{
		"kubectl.kubernetes.io/last-applied-configuration",
		"example.com/apikey",
		"example.com/openai-api-key",
		"x_api_key",
		"db-passwd",
		"DB_PASSWORD",
		"example.com/pwd",
		"example.com/privateKey",
		"ssh-private-key",
		"tls-passphrase",
		"aws-access-key-id",
		"accessKey",
		"example.com/Authorization",
		"bearer",
		"session-cookie",
		"jwt",
		"client-secret",
		"hf-token",
		"gcp-credentials",
	}
	for _, key := range deniedKeys {
		if _, denied := denylist.Match(key); !denied {
			t.Errorf("Match(%q): got no match, want a match", key)
		}
	}

	allowedKeys := []string{
		"team",
		"example.com/author",
		"example.com/cost-center",
		"example.com/data-class",
		"serving.kubeflow.org/version",
		"example.com/keyword-extraction",
	}
	for _, key := range allowedKeys {
		if pattern, denied := denylist.Match(key); denied {
			t.Errorf("Match(%q) = %q, want no match", key, pattern)
		}
	}
}

func TestParseAllowedAudiences(t *testing.T) {
	logger, err := parseLoggerKey("allowed-audiences", "https://collector.example\n  my-sink ")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"https://collector.example", "my-sink"}, logger.AllowedAudiences); diff != "" {
		t.Errorf("unexpected audiences (-want, +got): %s", diff)
	}

	_, err = parseLoggerKey("allowed-audiences", "*.example")
	assertErrorContains(t, err, "list each audience in full")
}

func TestParseDeniedValues(t *testing.T) {
	logger, err := parseLoggerKey("denied-values", "\n  ^internal-[0-9]+$  \n\na b\n")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"^internal-[0-9]+$", "a b"}, logger.DeniedValues.Patterns()); diff != "" {
		t.Errorf("unexpected patterns (-want, +got): %s", diff)
	}

	wantErrs := map[string]string{
		"a\n(":                    "denied-values: pattern 2: invalid RE2 regular expression",
		"a*":                      "denied-values: pattern 1: must not match the empty string",
		"\n \n":                   "denied-values: must not be empty: list one pattern per line",
		strings.Repeat("a\n", 65): "denied-values: too many patterns (65): must have at most 64",
	}
	for value, wantErr := range wantErrs {
		_, err := parseLoggerKey("denied-values", value)
		assertErrorContains(t, err, wantErr)
	}
}
