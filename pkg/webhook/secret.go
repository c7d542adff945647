/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/informers"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/injection"
	"knative.dev/pkg/injection/clients/namespacedkube/informers/factory"
	"knative.dev/pkg/system"
)

// SecretName is the name of the Secret that holds the webhook's TLS certificate.
const SecretName = "webhook-certs"

// RestrictSecretInformer limits the injected Secret informer to the Secret named SecretName. By default knative.dev/pkg
// lists every Secret in the system namespace, which requires permission to read them all. Call it before sharedmain
// sets up the informers.
func RestrictSecretInformer() {
	injection.Default.RegisterInformerFactory(withSecretInformerFactory)
}

// withSecretInformerFactory replaces the namespaced informer factory that knative.dev/pkg registers in an init
// function. The field selector applies to every informer of the factory, but the webhook only uses it for Secrets.
func withSecretInformerFactory(ctx context.Context) context.Context {
	secretFactory := informers.NewSharedInformerFactoryWithOptions(kubeclient.Get(ctx), controller.GetResyncPeriod(ctx),
		informers.WithNamespace(system.Namespace()),
		informers.WithTweakListOptions(func(options *metav1.ListOptions) {
			options.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, SecretName).String()
		}))
	return context.WithValue(ctx, factory.Key{}, secretFactory)
}
