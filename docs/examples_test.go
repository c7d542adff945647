/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	yamlv3 "go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	eventingv1 "knative.dev/eventing/pkg/apis/eventing/v1"
	"knative.dev/pkg/apis"
	"sigs.k8s.io/yaml"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

var (
	// yamlBlock captures the indentation and the body of a fenced YAML block.
	yamlBlock = regexp.MustCompile("(?ms)^( *)```yaml\n(.*?)^ *```$")
	// settingRow captures the example in the first cell of a table row, and the second cell.
	settingRow = regexp.MustCompile("(?m)^\\| `(.+?)` \\|(.*?)\\|")
)

// inferenceServicePrefix wraps an example that shows only a logger.
const inferenceServicePrefix = `apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: my-model}
spec:
  predictor:
    containers: [{image: registry.example.com/my-model}]
    `

func TestYAMLExamplesAreValid(t *testing.T) {
	examples := 0
	for path, content := range readMarkdownFiles(t) {
		for _, match := range yamlBlock.FindAllStringSubmatch(content, -1) {
			indentation, body := match[1], match[2]
			example := strings.ReplaceAll(strings.TrimPrefix(body, indentation), "\n"+indentation, "\n")
			for document := range strings.SplitSeq(example, "\n---\n") {
				if err := validateExample(t, document+"\n"); err != nil {
					t.Errorf("%s: %v:\n%s", path, err, document)
				}
			}
			examples++
		}
	}
	if examples < 10 {
		t.Errorf("got %d examples, want at least 10", examples)
	}
}

func validateExample(t *testing.T, example string) error {
	t.Helper()
	switch {
	case strings.HasPrefix(example, "logger:"):
		logger := strings.TrimSpace(strings.ReplaceAll(example, "\n", "\n    "))
		return admit(t, inferenceServicePrefix+logger+"\n", &v1beta1.InferenceService{})
	case strings.Contains(example, "kind: InferenceService\n"):
		return admit(t, example, &v1beta1.InferenceService{})
	case strings.Contains(example, "kind: LoggerBinding\n"):
		return admit(t, example, &bindingsv1beta1.LoggerBinding{})
	case strings.Contains(example, "kind: ClusterLoggerBinding\n"):
		return admit(t, example, &bindingsv1beta1.ClusterLoggerBinding{})
	case strings.Contains(example, "kind: EventPolicy\n"):
		return nil // TestStrictTLSEventPolicy applies it to a cluster with OIDC.
	case strings.Contains(example, "kind: Trigger\n"):
		return admit(t, example, &eventingv1.Trigger{})
	case strings.Contains(example, "kind: Broker\n"):
		// A Broker is only parsed, because validating it needs the default class from an Eventing ConfigMap.
		return yaml.UnmarshalStrict([]byte(example), &eventingv1.Broker{})
	case strings.Contains(example, "kind: NetworkPolicy\n"):
		return yaml.UnmarshalStrict([]byte(example), &networkingv1.NetworkPolicy{})
	case strings.Contains(example, "kind: ConfigMap\n"):
		return yaml.UnmarshalStrict([]byte(example), &corev1.ConfigMap{})
	case strings.Contains(example, "name: team-retention"):
		return nil // TestTableChart applies it to a cluster.
	case strings.HasPrefix(example, "currency:"):
		_, err := usage.ParsePrices([]byte(example))
		return err
	case strings.HasPrefix(example, "model_list:"):
		return nil // "make neighbours" gives it to LiteLLM.
	case strings.HasPrefix(example, "input:"):
		return nil // "make neighbours" gives it to Benthos.
	default:
		return validateChartValues(t, example)
	}
}

// admissible is a resource that a Knative webhook can default and validate.
type admissible interface {
	apis.Defaultable
	apis.Validatable
}

// admit parses a manifest into object, and then defaults and validates it as the webhook does on creation.
func admit(t *testing.T, manifest string, object admissible) error {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(manifest), object); err != nil {
		return fmt.Errorf("parse: %w", err)
	}
	ctx := apis.WithinCreate(t.Context())
	object.SetDefaults(ctx)
	if err := object.Validate(ctx).Filter(apis.ErrorLevel); err != nil {
		return fmt.Errorf("validate: %w", err)
	}
	return nil
}

// TestSamplePolicyNamesWholeTables verifies that no wildcard extends a table's name, as team_a* does to team_analytics.
func TestSamplePolicyNamesWholeTables(t *testing.T) {
	identities := readFile(t, "samples/analysts/identities.json")
	grants := regexp.MustCompile(`"Read:([^"]*)"`).FindAllStringSubmatch(identities, -1)
	if len(grants) == 0 {
		t.Fatal("the sample grants no read access")
	}
	// No table has a dash in its name. SeaweedFS can append one, with the table's UUID, to its location.
	wholeTable := regexp.MustCompile(`^warehouse/sidenote/\w+[/-]\*$`)
	for _, grant := range grants {
		if !wholeTable.MatchString(grant[1]) {
			t.Errorf("got a grant for %s, want one that matches %s", grant[1], wholeTable)
		}
	}
}

// validateChartValues checks that the sidenote-table chart has every top-level key of an example.
func validateChartValues(t *testing.T, example string) error {
	t.Helper()
	var defaults, values map[string]any
	if err := yaml.Unmarshal([]byte(readFile(t, "charts/sidenote-table/values.yaml")), &defaults); err != nil {
		return fmt.Errorf("parse the chart's values: %w", err)
	}
	if err := yaml.UnmarshalStrict([]byte(example), &values); err != nil {
		return fmt.Errorf("parse: %w", err)
	}
	for key := range values {
		if _, ok := defaults[key]; !ok {
			return fmt.Errorf("the example is not a known resource, and the chart has no value %q", key)
		}
	}
	return nil
}

func TestConfigMapExampleHasValidSettings(t *testing.T) {
	_, example, _ := strings.Cut(readFile(t, "docs/install/kserve.md"), "settings: |\n")
	example, _, _ = strings.Cut(example, "```")
	if len(parseSettingsExample(t, example)) == 0 {
		t.Error("the page has no example of settings")
	}
}

func TestSettingsReferenceHasEveryField(t *testing.T) {
	// Only a controller has a use for these.
	settings := []string{"older", "templateID", "sinkRefused", "deniedHeaders", "moreOptOutHeaders", "reservedAttributes"}
	settings = append(settings, "samplingBySource", "extendedSources")
	var loggerFields []string
	_, section, _ := strings.Cut(readFile(t, "docs/reference/pod.md"), "\n## Settings\n")
	for _, row := range settingRow.FindAllStringSubmatch(section, -1) {
		for name := range parseSettingsExample(t, row[1]) {
			settings = append(settings, name)
		}
		for _, name := range regexp.MustCompile(" `(\\w+)").FindAllStringSubmatch(row[2], -1) {
			loggerFields = append(loggerFields, name[1])
		}
	}
	checkFieldNames(t, settings, reflect.TypeFor[agentconfig.Document](), "yaml")
	checkFieldNames(t, loggerFields, reflect.TypeFor[loggerspec.Spec](), "json")
}

// parseSettingsExample returns the fields that an example sets in the sidecar.
func parseSettingsExample(t *testing.T, example string) map[string]any {
	t.Helper()
	config, errs := agentconfig.Parse([]string{"--settings=" + example})
	if len(errs) > 0 {
		t.Errorf("%s: %v", example, errs)
	}
	return parseYAMLMap(t, config.Settings.Marshal())
}

// checkFieldNames compares documented names with those in the tags of a struct.
func checkFieldNames(t *testing.T, got []string, structType reflect.Type, tag string) {
	t.Helper()
	var want []string
	for _, field := range reflect.VisibleFields(structType) {
		if name, _, _ := strings.Cut(field.Tag.Get(tag), ","); name != "" && name != "-" {
			want = append(want, name)
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("the page has the fields %q of %s, want %q", got, structType, want)
	}
}

// parseYAMLMap parses YAML 1.2, in which the key "off" is a string and not a boolean.
func parseYAMLMap(t *testing.T, document []byte) map[string]any {
	t.Helper()
	var fields map[string]any
	if err := yamlv3.Unmarshal(document, &fields); err != nil {
		t.Fatalf("parse %q: %v", document, err)
	}
	return fields
}

func TestSidecarSnippetIsFromTheSample(t *testing.T) {
	snippet := regexp.MustCompile("(?s)```\n(initContainers:.*?)\n```").
		FindStringSubmatch(readFile(t, "docs/install/deployment.md"))
	if snippet == nil {
		t.Fatal("the page has no snippet that starts with initContainers")
	}
	want := strings.ReplaceAll("\n"+snippet[1]+"\ncontainers:", "\n", "\n      ")
	if !strings.Contains(readFile(t, "samples/deployment/my-model.yaml"), want) {
		t.Errorf("the sample lacks the page's snippet:%s", want)
	}
}
