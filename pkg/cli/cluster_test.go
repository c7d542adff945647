/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
)

func TestFindTables(t *testing.T) {
	const (
		ownPods   = "/api/v1/namespaces/a/pods"
		auditPods = "/api/v1/namespaces/audit/pods"
		allPods   = "/api/v1/pods"
		triggers  = "/apis/eventing.knative.dev/v1/namespaces/a/triggers"

		pod = `{"metadata": {"name": "t", "namespace": "audit"},
			"spec": {"containers": [{"name": "table", "args": ["table", "--ui-token=false"]}]},
			"status": {"containerStatuses": [{"name": "table", "ready": true}]}}`
		toOwn   = `{"spec": {"subscriber": {"uri": "http://sidenote-table.a/secret"}}}`
		toAudit = `{"spec": {"subscriber": {"uri": "http://sidenote-table.audit/secret"}}}`
		broken  = "not JSON"
	)

	type lists map[string]string
	for name, test := range map[string]struct {
		lists lists
		want  string
	}{
		"own table":            {lists{ownPods: pod}, "a:1 no gap"},
		"shared table":         {lists{triggers: toAudit, auditPods: pod}, "audit:1 no gap"},
		"own and shared table": {lists{ownPods: pod, triggers: toAudit, auditPods: pod}, "a:1 audit:1 no gap"},
		"own table is down":    {lists{triggers: toOwn + "," + toAudit, auditPods: pod}, "a:0 audit:1 no gap"},
		"shared table is down": {lists{ownPods: pod, triggers: toAudit}, "a:1 audit:0 no gap"},
		"unreadable Triggers":  {lists{ownPods: pod, triggers: broken}, "a:1 cannot list triggers"},
		"unknown table":        {lists{triggers: broken}, "no table server runs in namespace a, and its events cannot be"},
		"no table": {lists{allPods: pod}, "no table server runs in namespace a, and its events reach no other. " +
			"Set -n to the namespace of the table, such as audit"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.WriteString(w, `{"items": [`+test.lists[r.URL.Path]+`]}`)
			}))
			defer server.Close()
			if got := describeTables(t, server.URL); !strings.HasPrefix(got, test.want) || strings.Contains(got, "secret") {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}

	if got := describeTables(t, "http://127.0.0.1:1"); !strings.HasPrefix(got, "cannot reach the cluster: dial") {
		t.Errorf("without an API server: got %q", got)
	}
}

// describeTables returns NAMESPACE:SERVERS for each table of the namespace a and then the gap, or the error.
func describeTables(t *testing.T, apiServerURL string) string {
	client, err := kube.NewClient(&rest.Config{Host: apiServerURL}, "prod", "a")
	if err != nil {
		t.Fatal(err)
	}
	found, err := findTables(t.Context(), client)
	if err != nil {
		return err.Error()
	}

	var description string
	for _, table := range found.Tables {
		description += fmt.Sprintf("%s:%d ", table.ServerNamespace, len(table.Servers))
	}
	if found.Gap != nil {
		return description + found.Gap.Error()
	}
	return description + "no gap"
}
