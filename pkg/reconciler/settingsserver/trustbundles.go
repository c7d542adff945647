/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	corev1listers "k8s.io/client-go/listers/core/v1"
	netapi "knative.dev/networking/pkg/apis/networking"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/system"
)

// EventingNamespaceEnv names the environment variable with the namespace that Knative Eventing is installed in.
const EventingNamespaceEnv = "EVENTING_NAMESPACE"

// maxTrustBytes leaves an answer room for the authorities of two sinks: an agent reads 1 MiB of it.
const maxTrustBytes = 400_000

var trustSelector = labels.SelectorFromSet(labels.Set{netapi.TrustBundleLabelKey: "true"})

// TrustBundles are Knative's: ConfigMaps with the certificate authorities that the administrators of the cluster
// trust.
type TrustBundles struct {
	Listers []corev1listers.ConfigMapNamespaceLister
}

// WatchTrustBundles watches the bundles in Sidenote's own namespace and in Eventing's. It watches no other namespace,
// because Eventing copies the bundles to each of them. It returns when the cache is complete.
func WatchTrustBundles(ctx context.Context, changed func()) (*TrustBundles, error) {
	bundles := new(TrustBundles)
	for _, namespace := range slices.Compact([]string{cmp.Or(os.Getenv(EventingNamespaceEnv), "knative-eventing"), system.Namespace()}) {
		factory := informers.NewSharedInformerFactoryWithOptions(kubeclient.Get(ctx), controller.GetResyncPeriod(ctx),
			informers.WithNamespace(namespace),
			informers.WithTweakListOptions(func(options *metav1.ListOptions) { options.LabelSelector = trustSelector.String() }))
		configMaps := factory.Core().V1().ConfigMaps()
		if _, err := configMaps.Informer().AddEventHandler(controller.HandleAll(func(any) { changed() })); err != nil {
			return nil, fmt.Errorf("follow the trust bundles in %s: %w", namespace, err)
		}
		if err := controller.StartInformers(ctx.Done(), configMaps.Informer()); err != nil {
			return nil, fmt.Errorf("read the trust bundles in %s: %w", namespace, err)
		}
		bundles.Listers = append(bundles.Listers, configMaps.Lister().ConfigMaps(namespace))
	}
	return bundles, nil
}

// CACerts returns the certificates of all bundles in PEM, in the order of their names. It leaves out what has
// none, and logs what doesn't fit.
func (b *TrustBundles) CACerts(ctx context.Context) (string, error) {
	var all strings.Builder
	for _, lister := range b.Listers {
		found, err := lister.List(trustSelector)
		if err != nil {
			return "", fmt.Errorf("list the trust bundles: %w", err)
		}
		slices.SortFunc(found, func(a, b *corev1.ConfigMap) int { return strings.Compare(a.Name, b.Name) })
		for _, bundle := range found {
			for _, key := range slices.Sorted(maps.Keys(bundle.Data)) {
				certificates := strings.TrimSpace(bundle.Data[key]) + "\n"
				switch {
				case !strings.Contains(certificates, "-----BEGIN CERTIFICATE-----"):
				case all.Len()+len(certificates) > maxTrustBytes:
					logging.FromContext(ctx).Errorf("Agents don't trust the certificates of %s/%s: all bundles together may have %d bytes", bundle.Namespace, bundle.Name, maxTrustBytes)
				default:
					all.WriteString(certificates)
				}
			}
		}
	}
	return all.String(), nil
}
