/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"testing"

	pkgreconciler "knative.dev/pkg/reconciler"
	knativewebhook "knative.dev/pkg/webhook"
)

// The admission of Knative Services is tested together with the reconcilers, on the fake cluster in pkg/reconciler.

func TestInjectorInterfaces(t *testing.T) {
	var injector any = new(injectionController)

	if _, ok := injector.(knativewebhook.AdmissionController); !ok {
		t.Errorf("got %T, want a type that implements AdmissionController", injector)
	}
	// A stateless webhook receives requests before its caches have synced. It would remove the agents of bindings that
	// it does not see yet.
	if _, ok := injector.(knativewebhook.StatelessAdmissionController); ok {
		t.Errorf("got %T, which implements StatelessAdmissionController, want a type that does not", injector)
	}
	// Only the leader may update the MutatingWebhookConfiguration.
	if _, ok := injector.(pkgreconciler.LeaderAware); !ok {
		t.Errorf("got %T, want a type that implements LeaderAware", injector)
	}
}
