/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/labels"
)

func podJSON(app string, replacements ...string) string {
	return strings.NewReplacer(replacements...).Replace(`{
		"metadata": {"name": "pod", "namespace": "audit", "labels": {"app": "` + app + `"}},
		"spec": {"containers": [{"name": "mesh"}, {"name": "table", "args": ["table", "--ui-token=false"]}]},
		"status": {"phase": "Running", "containerStatuses": [{"name": "mesh"}, {"name": "table", "ready": true}]}}`)
}

func TestTableServers(t *testing.T) {
	first, second := podJSON("t"), podJSON("t-1")
	terminating := podJSON("t-1", `"name": "pod"`, `"deletionTimestamp": "2026-01-01T00:00:00Z"`)

	for name, test := range map[string]struct {
		pods []string
		want string
	}{
		"two servers":        {[]string{second, first}, "[t t-1] <nil>"},
		"evicted pod":        {[]string{first, podJSON("t-1", "Running", "Failed")}, "[t] <nil>"},
		"replaced pod":       {[]string{terminating, second}, "[t-1] <nil>"},
		"no pod":             {nil, "no table server has a pod in namespace a"},
		"terminating server": {[]string{first, terminating}, "t-1 is not ready"},
		"unready server":     {[]string{first, podJSON("t-1", "true", "false")}, "t-1 is not ready"},
		"two replicas":       {[]string{first, first}, "t has 2 ready pods"},
		"token":              {[]string{podJSON("t", "=false", "=true")}, "requires the token"},
	} {
		t.Run(name, func(t *testing.T) {
			client := newTestClient(t, "", func(w http.ResponseWriter, _ *http.Request) {
				respond(w, http.StatusOK, `{"items": [`+strings.Join(test.pods, ",")+`]}`)
			})
			if got := fmt.Sprint(client.TableServers(t.Context(), "a")); !strings.Contains(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestModelIsNoTableServer(t *testing.T) {
	for extraLabel, want := range map[string]bool{
		"team":                               true,
		"serving.knative.dev/revision":       false,
		"serving.kserve.io/inferenceservice": false,
	} {
		podLabels := labels.Set{"app.kubernetes.io/name": "sidenote", "app.kubernetes.io/component": "table", extraLabel: "a"}
		client := newTestClient(t, "", func(w http.ResponseWriter, r *http.Request) {
			var pod string
			if selector, err := labels.Parse(r.URL.Query().Get("labelSelector")); err == nil && selector.Matches(podLabels) {
				pod = podJSON("t")
			}
			respond(w, http.StatusOK, `{"items": [`+pod+`]}`)
		})
		if servers, err := client.TableServers(t.Context(), "a"); (err == nil) != want {
			t.Errorf("with the label %s: got the servers %q and the error %v", extraLabel, servers, err)
		}
	}
}

func TestParseUIPort(t *testing.T) {
	for args, want := range map[string]int{
		"--ui-token=false": 9080,
		"--ui-token=false --ui-address=localhost:7000": 7000,
		"--ui-address :7000 --ui-token=0":              7000,
		"--ui-token=false --ui-address=:0":             0,
		"--ui-token=false --ui-token":                  0,
		"":                                             0,
	} {
		if got, err := parseUIPort(strings.Fields(args)); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %d and the error %v, want %d", args, got, err, want)
		}
	}
}
