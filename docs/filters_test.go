/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"go.uber.org/zap"
	eventingv1 "knative.dev/eventing/pkg/apis/eventing/v1"
	"knative.dev/eventing/pkg/eventfilter"
	"knative.dev/eventing/pkg/eventfilter/attributes"
	"knative.dev/eventing/pkg/eventfilter/subscriptionsapi"
	"sigs.k8s.io/yaml"
)

// exampleEvents has every kind of event in reference/events.md, with the attributes that examples filter on. A name
// starts with the last part of the event's type.
var exampleEvents = map[string]string{
	"request":              "team=ai-platform",
	"request/omitted":      "team=ai-platform omitted=size",
	"response":             "team=ai-platform statuscode=200 durationms=17 permille=90 verdict=safe",
	"response/slow":        "team=ai-platform statuscode=200 durationms=10000 permille=1000 verdict=unsafe",
	"response/llm":         "team=ai-platform statuscode=200 durationms=900 genaiinputtokens=9 genaioutputtokens=2000",
	"response/other-team":  "team=fraud-detection statuscode=200 durationms=10000",
	"failure/500":          "team=ai-platform statuscode=500 durationms=17",
	"failure/429":          "team=ai-platform statuscode=429 durationms=17",
	"failure/broken-200":   "team=ai-platform statuscode=200 durationms=17 genaiinputtokens=9",
	"failure/not-answered": "team=ai-platform durationms=17",
	"failure/other-team":   "team=fraud-detection statuscode=500 durationms=17",
	"usage":                "genairequestmodel=llama",
	"usage/hosted":         "source=gateway genairequestmodel=gpt",
	"usage/forwarded":      "source=gateway genairequestmodel=llama",
	"usage/refused":        "source=gateway",
	"report":               "",
	"drift":                "team=ai-platform",
	"exchange":             "team=ai-platform statuscode=500",
	"score":                "team=ai-platform statuscode=500",
}

// TestExampleFilters passes every kind of event through Eventing's own implementation of each example filter.
func TestExampleFilters(t *testing.T) {
	allBut := func(excluded ...string) []string {
		return slices.DeleteFunc(slices.Collect(maps.Keys(exampleEvents)), func(name string) bool {
			return slices.Contains(excluded, name)
		})
	}
	teamEvents := allBut("report", "response/other-team", "failure/other-team",
		"usage", "usage/hosted", "usage/forwarded", "usage/refused")
	teamResponses := []string{"response", "response/slow", "response/llm"}
	wanted := map[string][]string{
		"README.md ai-platform":               teamEvents,
		"400-triggers.yaml ai-platform":       teamEvents,
		"400-triggers.yaml fraud-detection":   {"response/other-team", "failure/other-team"},
		"400-subscriber.yaml ai-platform":     teamEvents,
		"getting-started.md my-subscriber":    teamResponses,
		"brokers.md my-function":              {"response", "response/slow", "response/llm", "response/other-team"},
		"billing.md billing":                  {"usage", "usage/hosted", "usage/refused"},
		"audit.md report-archive":             {"report"},
		"answers.md review":                   {"response/slow"},
		"answers.md EXISTS verdict":           {"response/slow"},
		"drift.md ai-platform-drift":          {"drift"},
		"trigger.yaml ai-platform-drift":      {"drift"},
		"trigger.yaml sidenote-table":         allBut(),
		"cluster.yaml judge":                  {"exchange"},
		"local.yaml judge":                    {"exchange"},
		"brokers.md EXISTS omitted":           allBut("request/omitted"),
		"brokers.md EXISTS genaioutputtokens": {"response/llm", "response/slow", "response/other-team"},
		"brokers.md slow-or-failed": {
			"response/slow", "failure/500", "failure/429", "failure/broken-200", "failure/not-answered",
		},
	}

	examples := readExampleFilters(t)
	if len(examples) != len(wanted) {
		t.Errorf("got the examples %q, want %d", slices.Sorted(maps.Keys(examples)), len(wanted))
	}
	for example, spec := range examples {
		filter := subscriptionsapi.CreateSubscriptionsAPIFilters(zap.NewNop(), spec.Filters)
		if len(spec.Filters) == 0 && spec.Filter != nil {
			filter = attributes.NewAttributesFilter(spec.Filter.Attributes)
		}
		for name := range exampleEvents {
			got := filter.Filter(t.Context(), newExampleEvent(name)) != eventfilter.FailFilter
			if want := slices.Contains(wanted[example], name); got != want {
				t.Errorf("%s: got delivered=%t for the event %s, want %t", example, got, name, want)
			}
		}
		filter.Cleanup()
	}
}

func newExampleEvent(name string) cloudevents.Event {
	event := cloudevents.New()
	kind, _, _ := strings.Cut(name, "/")
	event.SetType("io.kubeflow.serving.inference." + kind)
	for pair := range strings.FieldsSeq(exampleEvents[name]) {
		attribute, value, _ := strings.Cut(pair, "=")
		if attribute == "source" {
			event.SetSource(value)
		} else {
			event.SetExtension(attribute, value)
		}
	}
	return event
}

// inlineFilter captures a CESQL expression in a page's text, and its term with EXISTS.
var inlineFilter = regexp.MustCompile("`([^`\n]*\\((EXISTS \\w+)\\)[^`\n]*)`")

// readExampleFilters returns the filters of all pages and manifests. A key is the file's name, followed by the
// Trigger's name, or by the term that inlineFilter captures.
func readExampleFilters(t *testing.T) map[string]eventingv1.TriggerSpec {
	t.Helper()
	examples := make(map[string]eventingv1.TriggerSpec)
	for path, manifests := range readExampleManifests(t) {
		for _, document := range documentSeparator.Split(manifests, -1) {
			if !strings.Contains(document, "kind: Trigger\n") {
				continue
			}
			var trigger eventingv1.Trigger
			if err := yaml.Unmarshal([]byte(document), &trigger); err != nil {
				t.Fatalf("%s: %v", path, err)
			}
			examples[filepath.Base(path)+" "+trigger.Name] = trigger.Spec
		}
	}
	for path, content := range readMarkdownFiles(t) {
		for _, match := range inlineFilter.FindAllStringSubmatch(content, -1) {
			filters := []eventingv1.SubscriptionsAPIFilter{{CESQL: match[1]}}
			examples[filepath.Base(path)+" "+match[2]] = eventingv1.TriggerSpec{Filters: filters}
		}
	}
	return examples
}
