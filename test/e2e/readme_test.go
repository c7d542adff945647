//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// readmeBlock captures the language and the body of a fenced block.
var readmeBlock = regexp.MustCompile("(?ms)^```(sh|yaml|text|json)\n(.*?)^```$")

// TestReadme runs the example to which the README links, and compares the excerpts of both pages with what the cluster
// then has. It then applies the README's LoggerBinding.
func TestReadme(t *testing.T) {
	t.Parallel()
	ns := reserveNamespace(t)
	inNamespace := strings.NewReplacer("sidenote-quickstart", ns.name).Replace

	blocks := make(map[string][]string)
	pages := readPage(t, "README.md") + readSection(t, installPage+"#try-the-example-on-a-cluster")
	for _, match := range readmeBlock.FindAllStringSubmatch(inNamespace(pages), -1) {
		blocks[match[1]] = append(blocks[match[1]], match[2])
	}
	if len(blocks["sh"]) != 1 || len(blocks["yaml"]) != 3 || len(blocks["text"]) != 1 || len(blocks["json"]) != 1 {
		t.Fatalf("got the blocks %q, want the commands, three manifests, the arguments and the event", blocks)
	}

	dir := t.TempDir()
	sample := readSample(t)
	files := map[string]string{"sample.yaml": inNamespace(sample), ".curlrc": curlConfig()}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(commands string) error {
		_, err := runCommand("", "env", "CURL_HOME="+dir, "bash", "-o", "errexit", "-c", commands)
		return err
	}

	// hack/e2e.sh has run the first command. Repeating it would restart the control plane under the other tests.
	commands, isInstalled := strings.CutPrefix(blocks["sh"][0], "ko apply -f config\n")
	deploy, request, hasRequest := strings.Cut(commands, "\n\n")
	if !isInstalled || !hasRequest {
		t.Fatalf("got the commands %q, want ko apply -f config first, and the request after an empty line", commands)
	}
	if err := run(strings.ReplaceAll(deploy, "samples/quickstart", filepath.Join(dir, "sample.yaml"))); err != nil {
		t.Fatal(err)
	}

	// On a busy cluster, an ingress and a Trigger report that they are ready a moment before they work.
	var response agenttest.Event
	ns.waitFor("the README's event", func() error {
		if err := run(request); err != nil {
			return err
		}
		events := ns.receivedEvents("ai-platform")
		i := slices.IndexFunc(events, func(e agenttest.Event) bool { return e.Kind() == "response" })
		if i < 0 {
			return errors.New("the subscriber has no response event")
		}
		response = events[i]
		return nil
	})

	binding, excerpts := blocks["yaml"][0], blocks["yaml"][1:]
	for _, excerpt := range excerpts {
		assertExcerpt(t, excerpt, inNamespace(sample))
	}
	ns.assertMetadataArguments("my-model-predictor-default", strings.Fields(blocks["text"][0]))
	assertSameEvent(t, blocks["json"][0], response)

	ns.assertBindingCopiesAnnotations(binding)
	if events := ns.receivedEvents("fraud-detection"); len(events) > 0 {
		t.Errorf("the other team's subscriber: got events %v, want none", events)
	}
}

// assertBindingCopiesAnnotations applies the README's LoggerBinding, and verifies that the events of a selected service
// reach the sample's subscriber, with only the listed annotations.
func (ns *testNamespace) assertBindingCopiesAnnotations(binding string) {
	ns.t.Helper()
	ns.kubectl("label", "namespace", ns.name, "bindings.sidenote.dev/include=true")
	ns.apply(binding)
	// Once the binding is Ready, the webhook has seen it too.
	ns.waitForReady("loggerbinding/payloads")

	model := ns.applyKnativeService(knativeServiceOptions{
		name:        "bound",
		labels:      `logged: "yes"`,
		annotations: "team: ai-platform, owner: ml-ops, version: v2.1.0",
	})
	model.waitUntilServing()
	events := model.sendUntilReceived("ai-platform", []string{"request", "response"}, model.tryPrediction)
	for _, kind := range []string{"request", "response"} {
		assertAttributes(ns.t, events[kind], map[string]string{"team": "ai-platform", "owner": "ml-ops", "version": ""})
	}
}

// readSample returns all documents of samples/quickstart.
func readSample(t *testing.T) string {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(repoRoot, "samples/quickstart"))
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, entry := range entries {
		files = append(files, readPage(t, "samples/quickstart/"+entry.Name()))
	}
	return strings.Join(files, "---\n")
}

// assertExcerpt verifies that one of the manifests has every field of the excerpt.
func assertExcerpt(t *testing.T, excerpt, manifests string) {
	t.Helper()
	hasExcerpt := func(manifest string) bool {
		return equality.Semantic.DeepDerivative(decodeObject(t, excerpt), decodeObject(t, manifest))
	}
	if !slices.ContainsFunc(strings.Split(manifests, "---\n"), hasExcerpt) {
		t.Errorf("the sample has no such object:\n%s", excerpt)
	}
}

// assertMetadataArguments compares all --metadata arguments in the template of a Knative Service.
func (ns *testNamespace) assertMetadataArguments(service string, want []string) {
	ns.t.Helper()
	args := ns.kubectl("get", "ksvc", service, "--output=jsonpath={.spec.template.spec.containers[*].args[*]}")
	if got := regexp.MustCompile(`--metadata=\S+`).FindAllString(args, -1); !slices.Equal(got, want) {
		ns.t.Errorf("got the arguments %q, want %q", got, want)
	}
}

// assertSameEvent compares an event with one in the JSON format, except for the attributes that differ between runs.
func assertSameEvent(t *testing.T, want string, event agenttest.Event) {
	t.Helper()
	got, err := json.Marshal(event.Event)
	if err != nil {
		t.Fatal(err)
	}
	varying := []string{
		"id", "time", "correlationid", "agentinstance", "agentsequence", "durationms", "knativearrivaltime",
	}
	ignoreVarying := cmpopts.IgnoreMapEntries(func(name string, _ any) bool { return slices.Contains(varying, name) })
	if diff := cmp.Diff(decodeObject(t, want), decodeObject(t, string(got)), ignoreVarying); diff != "" {
		t.Errorf("the event differs (-README, +got):\n%s", diff)
	}
}

func decodeObject(t *testing.T, document string) map[string]any {
	t.Helper()
	var object map[string]any
	if err := yaml.Unmarshal([]byte(document), &object); err != nil {
		t.Fatalf("decode %s: %v", document, err)
	}
	return object
}
