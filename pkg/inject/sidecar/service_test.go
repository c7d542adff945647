/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"testing"

	"knative.dev/pkg/apis"
	pkgreconciler "knative.dev/pkg/reconciler"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

func TestURLTargetsService(t *testing.T) {
	externalURL := apis.HTTP("iris.team-a.example.com")
	tests := map[string]bool{
		"iris.team-a.svc.cluster.local":  true,
		"iris.team-a.svc.cluster.local.": true,
		"IRIS.team-a.svc":                true,
		"iris.team-a":                    true,
		"iris":                           true,
		"iris.team-a.example.com":        true,
		"iris.team-b.svc.cluster.local":  false,
		"other":                          false,
		"ir":                             false,
	}
	for host, want := range tests {
		if got := selection.URLTargetsService(apis.HTTP(host), "iris", "team-a", externalURL); got != want {
			t.Errorf("URLTargetsService(%q): got %t, want %t", host, got, want)
		}
	}
}

func TestLatestRevisionIsUnknownAfterAFailedUpdate(t *testing.T) {
	service := new(servingv1.Service)
	service.Status.LatestCreatedRevisionName = "iris-00001"
	if got := sidecar.LatestRevision(service); got != "iris-00001" {
		t.Errorf("got %q before the update, want iris-00001", got)
	}

	// This is all that Knative Serving does to the status if it cannot update the Configuration.
	service.Generation++
	pkgreconciler.PreProcessReconcile(t.Context(), service)
	pkgreconciler.PostProcessReconcile(t.Context(), service, service.DeepCopy())

	if got := sidecar.LatestRevision(service); got != "" {
		t.Errorf("got %q after the update, want none", got)
	}
}
