/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	admissionlisters "k8s.io/client-go/listers/admissionregistration/v1"
	corev1listers "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	mwhinformer "knative.dev/pkg/client/injection/kube/informers/admissionregistration/v1/mutatingwebhookconfiguration"
	"knative.dev/pkg/controller"
	secretinformer "knative.dev/pkg/injection/clients/namespacedkube/informers/core/v1/secret"
	"knative.dev/pkg/logging"
	pkgreconciler "knative.dev/pkg/reconciler"
	"knative.dev/pkg/system"
	certresources "knative.dev/pkg/webhook/certificates/resources"
)

// workQueueName names the controller's work queue. It also appears in metrics and in the leader election Lease.
const workQueueName = "ServicesWebhook"

// caBundleReconciler copies the webhook's CA certificate into a MutatingWebhookConfiguration, so that the API server
// trusts the webhook. It also makes Sidenote's namespace the owner of the configuration, so that both are deleted
// together.
//
// The rest of the configuration comes from the manifest. The reconcilers in knative.dev/pkg are not used because they
// would write rules that also match the status subresource.
type caBundleReconciler struct {
	pkgreconciler.LeaderAwareFuncs

	// key identifies the MutatingWebhookConfiguration.
	key                 types.NamespacedName
	kubeClient          kubernetes.Interface
	webhookConfigLister admissionlisters.MutatingWebhookConfigurationLister
	secretLister        corev1listers.SecretLister
}

func newCABundleReconciler(ctx context.Context, webhookConfigName string) *caBundleReconciler {
	key := types.NamespacedName{Name: webhookConfigName}
	onPromote := func(bucket pkgreconciler.Bucket, enqueue func(pkgreconciler.Bucket, types.NamespacedName)) error {
		enqueue(bucket, key)
		return nil
	}
	return &caBundleReconciler{
		LeaderAwareFuncs:    pkgreconciler.LeaderAwareFuncs{PromoteFunc: onPromote},
		key:                 key,
		kubeClient:          kubeclient.Get(ctx),
		webhookConfigLister: mwhinformer.Get(ctx).Lister(),
		secretLister:        secretinformer.Get(ctx).Lister(),
	}
}

// newController creates the controller for an admission controller that embeds r. Knative discovers admission
// controllers by inspecting the reconciler of each controller, so the embedding type has to be registered instead of r.
func (r *caBundleReconciler) newController(ctx context.Context, admission controller.Reconciler) *controller.Impl {
	impl := controller.NewContext(ctx, admission, controller.ControllerOptions{
		WorkQueueName: workQueueName,
		Logger:        logging.FromContext(ctx).Named(workQueueName),
	})

	// The enqueued key does not matter: Reconcile always reconciles the same configuration.
	mwhinformer.Get(ctx).Informer().AddEventHandler(cache.FilteringResourceEventHandler{
		FilterFunc: controller.FilterWithName(r.key.Name),
		Handler:    controller.HandleAll(impl.Enqueue),
	})
	secretinformer.Get(ctx).Informer().AddEventHandler(cache.FilteringResourceEventHandler{
		FilterFunc: controller.FilterWithNameAndNamespace(system.Namespace(), SecretName),
		Handler:    controller.HandleAll(impl.Enqueue),
	})
	return impl
}

// Reconcile implements controller.Reconciler.
func (r *caBundleReconciler) Reconcile(ctx context.Context, key string) error {
	if !r.IsLeaderFor(r.key) {
		return controller.NewSkipKey(key)
	}

	secret, err := r.secretLister.Secrets(system.Namespace()).Get(SecretName)
	if err != nil {
		return fmt.Errorf("get Secret %q: %w", SecretName, err)
	}
	caCert := secret.Data[certresources.CACert]
	if len(caCert) == 0 {
		return fmt.Errorf("secret %q is missing key %q", SecretName, certresources.CACert)
	}

	existing, err := r.webhookConfigLister.Get(r.key.Name)
	if err != nil {
		return fmt.Errorf("get MutatingWebhookConfiguration %q: %w", r.key.Name, err)
	}
	namespace, err := r.kubeClient.CoreV1().Namespaces().Get(ctx, system.Namespace(), metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("get namespace %q: %w", system.Namespace(), err)
	}

	desired := existing.DeepCopy()
	desired.OwnerReferences = []metav1.OwnerReference{{
		APIVersion: "v1",
		Kind:       "Namespace",
		Name:       namespace.Name,
		UID:        namespace.UID,
	}}
	for i := range desired.Webhooks {
		desired.Webhooks[i].ClientConfig.CABundle = caCert
	}
	if equality.Semantic.DeepEqual(existing, desired) {
		return nil
	}

	client := r.kubeClient.AdmissionregistrationV1().MutatingWebhookConfigurations()
	if _, err := client.Update(ctx, desired, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("update MutatingWebhookConfiguration %q: %w", r.key.Name, err)
	}
	return nil
}
