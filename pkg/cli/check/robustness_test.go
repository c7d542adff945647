/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check_test

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
)

// modelFiles has the objects of a healthy model of each kind.
var modelFiles = [][]string{
	{"bound"},
	{"inferenceservice"},
	{"deployment"},
	{"llmservice"},
	{"kserve-config", "kserve-knative"},
	{"kserve-config", "kserve-standard"},
}

func newHealthyCluster(t *testing.T, files []string) *scriptedCluster {
	cluster := newScriptedCluster(t, slices.Concat([]string{"installation", "broker", "table"}, files)...)
	cluster.apply(t, `
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: table, namespace: demo, labels: {kubernetes.io/service-name: sidenote-table}}
endpoints: [{}]`)
	cluster.merge(t, cluster.find(t, "Broker", "default"),
		`metadata: {annotations: {messaging.knative.dev/async-handler: "true"}}`)
	for _, pod := range cluster.names("/pods/") {
		cluster.serve(t, pod, "9082", "/status", `{"time": "2026-12-26T12:00:00Z", "ready": true}`)
		cluster.serve(t, pod, "8080", "/metrics", "")
	}
	return cluster
}

// names returns the names of the objects whose path has a segment.
func (c *scriptedCluster) names(segment string) []string {
	var names []string
	for key := range c.objects {
		if _, name, found := strings.Cut(key, segment); found {
			names = append(names, name)
		}
	}
	return names
}

// runReport returns an empty report if the cluster cannot be read.
func runReport(t *testing.T, cluster check.Cluster) *check.Report {
	snapshot, err := check.Collect(t.Context(), cluster, check.Options{Namespace: "demo"}, scriptTime)
	if err != nil {
		return new(check.Report)
	}
	return check.Run(snapshot)
}

func TestMissingRightsAreNoFailure(t *testing.T) {
	resources := []string{
		"namespaces", "configmaps", "pods", "pods/portforward", "services", "services.serving.knative.dev",
		"endpointslices", "deployments", "statefulsets", "persistentvolumeclaims", "networkpolicies", "revisions",
		"loggerbindings", "clusterloggerbindings", "inferenceservices", "llminferenceservices", "brokers", "triggers",
	}
	problems := func(report *check.Report) []check.Result {
		return slices.DeleteFunc(report.Results, func(r check.Result) bool {
			return r.Status != check.Failure && r.Status != check.Warning
		})
	}
	for _, files := range modelFiles {
		cluster := newHealthyCluster(t, files)
		// The NetworkPolicy of the table admits only the Broker, and some models send to it directly.
		delete(cluster.objects, cluster.find(t, "NetworkPolicy", "sidenote-table"))
		if report := runReport(t, cluster); report.Status != check.OK {
			t.Errorf("%s with all rights: got the status %s and %+v", files, report.Status, problems(report))
			continue
		}
		for _, resource := range resources {
			cluster.forbidden = []string{resource}
			if found := problems(runReport(t, cluster)); len(found) > 0 {
				t.Errorf("%s without %s: got the problems %+v", files, resource, found)
			}
		}
	}
}

// TestSparseObjects removes each field of a model's objects in turn, and fails by a panic.
func TestSparseObjects(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and TestScripts shows the same concurrent reads to the race detector")
	}
	for _, files := range append(modelFiles, []string{"bound", "broker", "table"}) {
		cluster := newHealthyCluster(t, files)
		for key, original := range newScriptedCluster(t, files...).objects {
			var object any
			mustSucceed(t, json.Unmarshal(original, &object))
			removeEachField(object, func() {
				sparse, err := json.Marshal(object)
				mustSucceed(t, err)
				cluster.objects[key] = sparse
				mustSucceed(t, runReport(t, cluster).WriteText(new(strings.Builder)))
			})
			cluster.objects[key] = original
		}
	}
}

// removeEachField calls visit once without each field of a JSON value, at any depth.
func removeEachField(value any, visit func()) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			removeEachField(element, visit)
		}
	case map[string]any:
		for name, field := range maps.Clone(value) {
			delete(value, name)
			visit()
			value[name] = field
			removeEachField(field, visit)
		}
	}
}
