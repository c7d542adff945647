/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package chart

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const routeKey = "0123456789abcdef0123456789abcdef"

// renderedRoutes returns the path of each route by its name, and the namespaces of each path.
func renderedRoutes(t *testing.T, objects objectSet) (paths, namespaces map[string]string) {
	t.Helper()
	encoded, _ := nestedField(objects["Secret /sidenote-table-routes"], "data", "routes").(string)
	file, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		t.Fatal(err)
	}
	paths, namespaces = make(map[string]string), make(map[string]string)
	for line := range strings.Lines(string(file)) {
		fields := strings.Fields(line)
		if len(fields) != 3 || len(fields[1]) != 33 || namespaces[fields[1]] != "" {
			t.Fatalf("got route %q, want a name, a path of its own with 32 digits, and namespaces", line)
		}
		paths[fields[0]] = fields[1]
		namespaces[fields[1]] = fields[2]
	}
	return paths, namespaces
}

// TestTableTriggersCarryTheirNamespaces follows each Trigger to the namespaces of its route.
func TestTableTriggersCarryTheirNamespaces(t *testing.T) {
	tests := map[string]map[string]string{
		"": {"Trigger /sidenote-table": "team-a"},
		"{namespaces: [team-b, '123'], tables: 2, bucket: 's3://journal', catalog: 'https://catalog.example.com'}": {
			"Trigger team-b/sidenote-table":   "team-b",
			"Trigger team-b/sidenote-table-1": "team-b",
			"Trigger 123/sidenote-table":      "123",
			"Trigger 123/sidenote-table-1":    "123",
		},
		"{namespaces: [central, open, team-b], routes: {namespaces: {central: [team-b, team-c], open: ['*']}}}": {
			"Trigger central/sidenote-table": "team-b,team-c",
			"Trigger open/sidenote-table":    "*",
			"Trigger team-b/sidenote-table":  "team-b",
		},
	}
	for values, want := range tests {
		objects := renderTable(t, values)
		_, namespaces := renderedRoutes(t, objects)
		got := make(map[string]string)
		for key, object := range objects {
			switch object["kind"] {
			case "Trigger":
				got[key] = namespaces[fmt.Sprint(nestedField(object, "spec", "subscriber", "uri"))]
			case "Deployment":
				pod := fmt.Sprint(nestedField(object, "spec", "template", "spec"))
				for _, part := range []string{
					"--routes=/etc/sidenote/routes/routes", "mountPath:/etc/sidenote/routes ", ":sidenote-table-routes]",
				} {
					if !strings.Contains(pod, part) {
						t.Errorf("%s: %s lacks %q: %s", values, key, part, pod)
					}
				}
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: namespaces by Trigger (-want, +got): %s", values, diff)
		}
	}
}

func TestTableRoutesDependOnTheKey(t *testing.T) {
	first, _ := renderedRoutes(t, renderTable(t, ""))
	second, _ := renderedRoutes(t, renderTable(t, ""))
	if first["team-a"] == second["team-a"] {
		t.Errorf("two installations have the path %q", first["team-a"])
	}

	before := renderTable(t, "routes: {key: "+routeKey+"}")
	after := renderTable(t, "routes: {key: "+routeKey+", namespaces: {direct: [team-b]}}")
	pathsBefore, _ := renderedRoutes(t, before)
	paths, namespaces := renderedRoutes(t, after)
	if paths["team-a"] != pathsBefore["team-a"] || namespaces[paths["direct"]] != "team-b" {
		t.Errorf("got paths %v and then %v, want the same one and a route for team-b", pathsBefore, paths)
	}

	podMetadata := func(objects objectSet) any {
		return nestedField(objects["Deployment /sidenote-table"], "spec", "template", "metadata")
	}
	if cmp.Equal(podMetadata(before), podMetadata(after)) {
		t.Error("a new route does not restart the table server")
	}
}
