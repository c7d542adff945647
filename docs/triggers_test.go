/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	eventingv1 "knative.dev/eventing/pkg/apis/eventing/v1"
	messagingv1 "knative.dev/eventing/pkg/apis/messaging/v1"
	"sigs.k8s.io/yaml"
)

// filtersWarning is a comment, so that it is copied with the example.
const filtersWarning = "filters: # The RabbitMQ Broker ignores this"

var documentSeparator = regexp.MustCompile(`(?m)^ *---$`)

// The RabbitMQ Broker ignores spec.filters, so an example that has them gives its subscriber every team's events.
func TestTriggersAvoidFilters(t *testing.T) {
	triggers := 0
	for path, manifests := range readExampleManifests(t) {
		for _, document := range documentSeparator.Split(manifests, -1) {
			if !strings.Contains(document, "kind: Trigger\n") {
				continue
			}
			triggers++
			var trigger eventingv1.Trigger
			if err := yaml.Unmarshal([]byte(document), &trigger); err != nil {
				t.Fatalf("%s: %v", path, err)
			}

			switch filters := trigger.Spec.Filters; {
			case len(filters) == 0:
			case !slices.ContainsFunc(filters, needsFilters):
				t.Errorf("%s: Trigger %s has only exact matches: use spec.filter.attributes", path, trigger.Name)
			case !strings.Contains(document, filtersWarning):
				t.Errorf("%s: Trigger %s lacks the warning %q", path, trigger.Name, filtersWarning)
			}
		}
	}
	if triggers < 10 {
		t.Errorf("got %d Triggers, want at least 10", triggers)
	}
}

// With the annotation, an in-memory Broker loses events without a count. Only the guide to Brokers offers it.
func TestBrokersWaitForSubscribers(t *testing.T) {
	// Pages create their Brokers in shell blocks.
	files := readExampleManifests(t)
	maps.Copy(files, readMarkdownFiles(t))
	brokerManifest := regexp.MustCompile("(?s)kind: Broker\n *metadata:.*?(---|EOF|```|$)")

	brokers := 0
	for path, content := range files {
		for _, manifest := range brokerManifest.FindAllString(content, -1) {
			brokers++
			isGuide := strings.HasSuffix(path, "guides/brokers.md")
			if strings.Contains(manifest, messagingv1.AsyncHandlerAnnotation) != isGuide {
				t.Errorf("%s: got a Broker with the annotation %s: %t", path, messagingv1.AsyncHandlerAnnotation, !isGuide)
			}
		}
	}
	if brokers < 4 {
		t.Errorf("got %d Brokers, want at least 4", brokers)
	}
}

// People copy the first Trigger of a page, also for a subscriber that replies.
func TestFirstTriggersFilterOnType(t *testing.T) {
	for _, path := range []string{"getting-started.md"} {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		blocks := yamlBlock.FindAllStringSubmatch(string(content), -1)
		first := slices.IndexFunc(blocks, func(block []string) bool { return strings.Contains(block[2], "kind: Trigger\n") })
		if first < 0 {
			t.Fatalf("%s has no Trigger", path)
		}
		var trigger eventingv1.Trigger
		if err := yaml.Unmarshal([]byte(blocks[first][2]), &trigger); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if filter := trigger.Spec.Filter; filter == nil || filter.Attributes["type"] == "" {
			t.Errorf("%s: Trigger %s does not filter on the type", path, trigger.Name)
		}
	}
}

// needsFilters reports whether spec.filter.attributes cannot express a filter.
func needsFilters(filter eventingv1.SubscriptionsAPIFilter) bool {
	if len(filter.All) > 0 {
		return slices.ContainsFunc(filter.All, needsFilters)
	}
	return len(filter.Exact) == 0
}

// readExampleManifests returns the YAML of every page, and of the files in config and samples, by path.
func readExampleManifests(t *testing.T) map[string]string {
	t.Helper()
	manifests := make(map[string]string)
	for path, content := range readMarkdownFiles(t) {
		for _, match := range yamlBlock.FindAllStringSubmatch(content, -1) {
			manifests[path] += match[2] + "---\n"
		}
	}
	for _, dir := range []string{"config", "samples"} {
		err := filepath.WalkDir(filepath.Join(repositoryRoot, dir), func(path string, _ os.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".yaml" {
				return err
			}
			content, err := os.ReadFile(path)
			manifests[path] = string(content)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return manifests
}
