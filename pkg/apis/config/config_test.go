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
	"sigs.k8s.io/yaml"
)

// shipped reads a ConfigMap as it is installed, with the options of its
// example as its data where those are asked for.
func shipped(t *testing.T, name string, example bool) *corev1.ConfigMap {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("..", "..", "..", "config", "400-"+name+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var configMap corev1.ConfigMap
	if err := yaml.UnmarshalStrict(content, &configMap); err != nil {
		t.Fatal(err)
	}
	if example {
		text := configMap.Data["_example"]
		configMap.Data = nil
		if err := yaml.UnmarshalStrict([]byte(text), &configMap.Data); err != nil {
			t.Fatalf("the example of %s is not a map of strings: %v", name, err)
		}
	}
	return &configMap
}

func TestShippedConfigMapsSayTheDefaults(t *testing.T) {
	logger, err := NewLoggerFromConfigMap(shipped(t, LoggerConfigName, false))
	if err != nil {
		t.Fatal(err)
	}
	example, err := NewLoggerFromConfigMap(shipped(t, LoggerConfigName, true))
	if err != nil {
		t.Fatal(err)
	}
	for what, got := range map[string]*Logger{"shipped": logger, "example": example} {
		if diff := cmp.Diff(defaultLogger(), got); diff != "" {
			t.Errorf("%s %s (-default, +got): %s", what, LoggerConfigName, diff)
		}
	}

	agent, err := NewAgentFromConfigMap(shipped(t, AgentConfigName, false))
	if err != nil {
		t.Fatal(err)
	}
	agentExample, err := NewAgentFromConfigMap(shipped(t, AgentConfigName, true))
	if err != nil {
		t.Fatal(err)
	}
	for what, got := range map[string]*Agent{"shipped": agent, "example": agentExample} {
		want := defaultAgent()
		want.Image, want.QueueProxyImage = got.Image, got.QueueProxyImage
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s %s (-default, +got): %s", what, AgentConfigName, diff)
		}
	}
}

// TestAdmissionRefusesAMisspeltOption of a logger. An unknown one of the agent may be that of a later version, whose
// files come before its webhook.
func TestAdmissionRefusesAMisspeltOption(t *testing.T) {
	admitLogger := AdmissionConstructors()[LoggerConfigName].(func(*corev1.ConfigMap) (*Logger, error))
	admitAgent := AdmissionConstructors()[AgentConfigName].(func(*corev1.ConfigMap) (*Agent, error))
	for _, example := range []bool{true, false} {
		loggers, agents := shipped(t, LoggerConfigName, example), shipped(t, AgentConfigName, example)
		if _, err := admitLogger(loggers); err != nil {
			t.Error(err)
		}
		loggers.Data["paylod"] = "None"
		if _, err := admitLogger(loggers); err == nil || !strings.Contains(err.Error(), "paylod") {
			t.Error(err)
		}
		agents.Data["of-a-later-version"] = "1"
		if _, err := admitAgent(agents); err != nil {
			t.Error(err)
		}
	}
}

func TestTheMemoryLimitBoundsTheRest(t *testing.T) {
	for what, test := range map[string]struct {
		data    map[string]string
		most    int64
		request string
	}{
		"the default":          {nil, 16 << 20, "64Mi"},
		"the least":            {map[string]string{"memory-limit": "32Mi"}, 16 << 20 / 6, "32Mi"},
		"a large one":          {map[string]string{"memory-limit": "1Gi"}, 128 << 20, "64Mi"},
		"that of a node":       {map[string]string{"memory-limit": "64Gi"}, 512 << 20, "64Mi"},
		"a request of its own": {map[string]string{"memory-limit": "1Gi", "memory-request": "512Mi"}, 128 << 20, "512Mi"},
	} {
		data := map[string]string{"image": "agent"}
		maps.Copy(data, test.data)
		agent, err := NewAgentFromConfigMap(&corev1.ConfigMap{Data: data})
		if err != nil {
			t.Errorf("%s: %v", what, err)
		} else if agent.PayloadBytesLimit() != test.most || agent.Resources.Requests.Memory().String() != test.request {
			t.Errorf("%s: bodies of %d, memory-request %s, want %d, %s", what, agent.PayloadBytesLimit(), agent.Resources.Requests.Memory(), test.most, test.request)
		}
	}
}

func TestUnreadableConfigMapsAreRefused(t *testing.T) {
	for what, test := range map[string]struct {
		data map[string]string
		want string
	}{
		"no image":                  {map[string]string{}, "image"},
		"no payload":                {map[string]string{"image": "a", "max-payload-bytes": "0"}, "max-payload-bytes"},
		"a body of over half of it": {map[string]string{"image": "a", "max-payload-bytes": "16777217"}, "16777216"},
		"a request over a limit":    {map[string]string{"image": "a", "memory-request": "1Gi"}, "memory-request"},
		"too little memory":         {map[string]string{"image": "a", "memory-limit": "16Mi"}, "memory-limit is 16Mi: write at least 32Mi"},
		"no quantity":               {map[string]string{"image": "a", "cpu-limit": "much"}, "cpu-limit"},
	} {
		_, err := NewAgentFromConfigMap(&corev1.ConfigMap{Data: test.data})
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want an error that names %s", what, err, test.want)
		}
	}
	for what, sink := range map[string]string{
		"not YAML":           ":",
		"nothing":            "",
		"an unknown field":   "broker: default",
		"half a ref":         "ref: {kind: Broker}",
		"a relative uri":     "uri: /path",
		"a uri with no host": "uri: 'http:///path'",
	} {
		_, err := NewLoggerFromConfigMap(&corev1.ConfigMap{Data: map[string]string{"default-sink": sink}})
		if err == nil || !strings.Contains(err.Error(), "default-sink") {
			t.Errorf("a default sink that is %s: got %v, want an error that names default-sink", what, err)
		}
	}
}

func TestPayloadOfTheClusterIsAllOrNone(t *testing.T) {
	for text, valid := range map[string]bool{"All": true, "None": true, "none": false, "": false, "Some": false} {
		if _, err := NewLoggerFromConfigMap(&corev1.ConfigMap{Data: map[string]string{"payload": text}}); (err == nil) != valid {
			t.Errorf("payload %q: %v", text, err)
		}
	}
}

func TestDenyListCoversCredentials(t *testing.T) {
	for key, denied := range map[string]bool{
		"kubectl.kubernetes.io/last-applied-configuration": true,
		"example.com/apikey":             true,
		"example.com/openai-api-key":     true,
		"x_api_key":                      true,
		"db-passwd":                      true,
		"DB_PASSWORD":                    true,
		"example.com/pwd":                true,
		"example.com/privateKey":         true,
		"ssh-private-key":                true,
		"tls-passphrase":                 true,
		"aws-access-key-id":              true,
		"accessKey":                      true,
		"example.com/Authorization":      true,
		"bearer":                         true,
		"session-cookie":                 true,
		"jwt":                            true,
		"client-secret":                  true,
		"hf-token":                       true,
		"gcp-credentials":                true,
		"team":                           false,
		"example.com/author":             false,
		"example.com/cost-center":        false,
		"example.com/data-class":         false,
		"serving.kubeflow.org/version":   false,
		"example.com/keyword-extraction": false,
	} {
		if _, got := defaultLogger().DeniedAnnotations.Match(key); got != denied {
			t.Errorf("%s is denied: %v, want %v", key, got, denied)
		}
	}
}

func TestAllowedAudiencesAreWritten(t *testing.T) {
	logger, err := NewLoggerFromConfigMap(&corev1.ConfigMap{Data: map[string]string{"allowed-audiences": "https://collector.example\n  my-sink "}})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"https://collector.example", "my-sink"}, logger.AllowedAudiences); diff != "" {
		t.Errorf("(-want, +got): %s", diff)
	}
	if _, err := NewLoggerFromConfigMap(&corev1.ConfigMap{Data: map[string]string{"allowed-audiences": "*.example"}}); err == nil || !strings.Contains(err.Error(), "in full") {
		t.Errorf("of a pattern it says %v", err)
	}
}

func TestDeniedValues(t *testing.T) {
	read := func(text string) (*Logger, error) {
		return NewLoggerFromConfigMap(&corev1.ConfigMap{Data: map[string]string{"denied-values": text}})
	}
	logger, err := read("\n  ^internal-[0-9]+$  \n\na b\n")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"^internal-[0-9]+$", "a b"}, logger.DeniedValues.Patterns()); diff != "" {
		t.Errorf("(-want, +got): %s", diff)
	}
	for text, want := range map[string]string{
		"a\n(":                    "denied-values: pattern 2: it is not a regular expression of RE2",
		"a*":                      "denied-values: pattern 1: it matches the empty value",
		"\n \n":                   "denied-values: empty: write a pattern on each line",
		strings.Repeat("a\n", 65): "denied-values: 65 patterns: write at most 64",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
