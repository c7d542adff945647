/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	yamlv3 "go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	eventingv1 "knative.dev/eventing/pkg/apis/eventing/v1"
	"knative.dev/pkg/apis"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

var yamlBlock = regexp.MustCompile("(?ms)^( *)```yaml\n(.*?)^ *```$")

// TestEveryExampleIsAdmitted applies the YAML of every document as the webhook
// does. A part that begins with logger: is applied within an InferenceService.
func TestEveryExampleIsAdmitted(t *testing.T) {
	applied := 0
	for path, content := range read(t, ".md") {
		for _, found := range yamlBlock.FindAllStringSubmatch(content, -1) {
			indent, example := found[1], found[2]
			example = strings.TrimPrefix(strings.ReplaceAll("\n"+example, "\n"+indent, "\n"), "\n")
			if err := admit(t, example); err != nil {
				t.Errorf("%s: %v:\n%s", path, err, example)
			}
			applied++
		}
	}
	if applied < 10 {
		t.Errorf("only %d examples were found", applied)
	}
}

// validated is what the webhook needs of an object.
type validated interface {
	apis.Defaultable
	apis.Validatable
}

func admit(t *testing.T, example string) error {
	t.Helper()
	var object validated
	switch {
	case strings.HasPrefix(example, "logger:"):
		example = "apiVersion: serving.kubeflow.org/v1beta1\nkind: InferenceService\nmetadata: {name: my-model}\n" +
			"spec:\n  predictor:\n    containers: [{image: registry.example.com/my-model}]\n" +
			"    " + strings.TrimSpace(strings.ReplaceAll(example, "\n", "\n    ")) + "\n"
		object = &v1beta1.InferenceService{}
	case strings.Contains(example, "kind: InferenceService\n"):
		object = &v1beta1.InferenceService{}
	case strings.Contains(example, "kind: LoggerBinding\n"):
		object = &v1alpha1.LoggerBinding{}
	case strings.Contains(example, "kind: ClusterLoggerBinding\n"):
		object = &v1alpha1.ClusterLoggerBinding{}
	case strings.Contains(example, "kind: Trigger\n"):
		object = &eventingv1.Trigger{}
	case strings.Contains(example, "kind: Broker\n"):
		// Its class comes from a ConfigMap of Eventing's.
		return yaml.UnmarshalStrict([]byte(example), &eventingv1.Broker{})
	case strings.Contains(example, "kind: NetworkPolicy\n"):
		return yaml.UnmarshalStrict([]byte(example), &networkingv1.NetworkPolicy{})
	case strings.HasPrefix(example, "args:"):
		return checkValues(example)
	default:
		return yaml.UnmarshalStrict([]byte(example), &corev1.ConfigMap{})
	}
	if err := yaml.UnmarshalStrict([]byte(example), object); err != nil {
		return err
	}
	ctx := apis.WithinCreate(t.Context())
	object.SetDefaults(ctx)
	if err := object.Validate(ctx).Filter(apis.ErrorLevel); err != nil {
		return err
	}
	return nil
}

// checkValues returns an error for values that the chart of the inference table doesn't have.
func checkValues(example string) error {
	known, given := make(map[string]any), make(map[string]any)
	chart, err := os.ReadFile(root + "/charts/sidenote-table/values.yaml")
	if err = errors.Join(err, yaml.Unmarshal(chart, &known), yaml.UnmarshalStrict([]byte(example), &given)); err != nil {
		return err
	}
	for name := range given {
		if _, found := known[name]; !found {
			return fmt.Errorf("the chart has no value %s", name)
		}
	}
	return nil
}

// TestTheSettingsOfAConfigMap are those that the agent knows.
func TestTheSettingsOfAConfigMap(t *testing.T) {
	page := read(t, "llminferenceservice.md")["../docs/install/llminferenceservice.md"]
	_, example, _ := strings.Cut(page, "settings: |\n")
	example, _, _ = strings.Cut(example, "```")
	settings := []string{strings.ReplaceAll(example, "\n    ", "\n")}
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-zA-Z]+: .+?)` \\|").FindAllStringSubmatch(page, -1) {
		settings = append(settings, row[1])
	}
	for _, text := range settings {
		parsed, err := agentconfig.ParseSettings([]byte(text))
		var written, known map[string]any
		if err = errors.Join(err, yamlv3.Unmarshal([]byte(text), &written), yamlv3.Unmarshal(parsed.Marshal(), &known)); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		for name := range written {
			if known[name] == nil {
				t.Errorf("%s: the agent doesn't know %s", text, name)
			}
		}
	}
	if len(settings) < 5 {
		t.Errorf("only %d settings were found", len(settings))
	}
}
