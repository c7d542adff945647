/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// history deploys one Knative Service again and again.
type history struct {
	*fakeCluster
	binding *bindingsv1beta1.LoggerBinding
	stored  *unstructured.Unstructured
}

func newHistory(t *testing.T) *history {
	binding := newBinding()
	binding.Spec.Subject.Selector.MatchLabels = map[string]string{"app": "iris"} // KServe's models have no live values.
	return &history{fakeCluster: newTeamCluster(t, "registry.example/agent:v1", binding), binding: binding}
}

// deploy stores a manifest, and returns its template. A dry run and a reinvocation must give the same result.
func (h *history) deploy(version, team string) *sidecar.Template {
	h.t.Helper()
	manifest := fromYAML(h.t, fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: iris, namespace: team-a, annotations: {team: %q}}
spec:
  template:
    metadata: {annotations: {%s: '[{"id":"forged"}]', a: b}}
    spec: {containers: [{image: "model:%s"}]}`, team, bindings.LastValuesAnnotationKey, version))
	manifest.SetLabels(h.binding.Spec.Subject.Selector.MatchLabels)
	next := h.update(h.stored, manifest)
	assertEqualObjects(h.t, "dry run", h.dryRun(h.stored, manifest), next)
	assertEqualObjects(h.t, "reinvocation", h.update(h.stored, next), next)

	if h.stored != nil {
		next.SetGeneration(h.stored.GetGeneration())
	}
	next.SetGeneration(next.GetGeneration() + 1)
	h.stored = next
	return &toService(h.t, next).Spec.Template
}

func TestLastValuesAreRecordedByTheReplacingWrite(t *testing.T) {
	h := newHistory(t)
	expect := func(step string, template *sidecar.Template, want string) {
		t.Helper()
		if got := template.Annotations[bindings.LastValuesAnnotationKey]; got != want {
			t.Errorf("%s: got %s, want %s", step, got, want)
		}
	}
	firstID := sidecar.InitialSettings(h.deploy("v1", "lab")).TemplateID
	search := `[{"id":"` + firstID + `","metadata":{"team":"search"}}]`

	expect("live change", h.deploy("v1", "search"), "")
	expect("deployment with a new team", h.deploy("v2", "ads"), search)
	equalTemplate := h.deploy("v1", "lab")
	expect("deployment without a live change", equalTemplate, search)
	if sidecar.InitialSettings(equalTemplate).TemplateID == firstID {
		t.Error("two Revisions with equal templates have the same ID")
	}

	h.binding.Spec.Logger.MetadataAnnotations = nil
	expect("unlisted, without a new Revision", h.deploy("v1", "lab"), search)
	entries := sidecar.GetLastValues(h.deploy("v3", "lab"))
	if len(entries) != 2 || len(entries[0].Metadata)+len(entries[1].Metadata) > 0 {
		t.Errorf("unlisted: got %v, want two empty entries", entries)
	}

	h.setOptInLabel("team-a", "false")
	expect("template without the agent", h.deploy("v4", "lab"), "")
}

func TestOldestLastValuesAreDropped(t *testing.T) {
	h := newHistory(t)
	team := func(version int) string { return fmt.Sprint(strings.Repeat("team ", 200), version) }
	for version := range 20 {
		h.deploy(fmt.Sprint(version), "first")
		h.deploy(fmt.Sprint(version), team(version))
	}

	entries := sidecar.GetLastValues(h.deploy("last", "first"))
	if len(entries) != 15 || entries[0].Metadata["team"] != team(19) {
		t.Errorf("got %d entries, want the newest 15, which fit into 16 KiB", len(entries))
	}
}
