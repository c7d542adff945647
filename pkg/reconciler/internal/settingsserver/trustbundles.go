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

// EventingNamespaceEnv is the environment variable that holds the namespace of Knative Eventing. The default is
// knative-eventing.
const EventingNamespaceEnv = "EVENTING_NAMESPACE"

const (
	defaultEventingNamespace = "knative-eventing"

	// maxTrustBundleBytes limits the total size of the trust bundles. The settings can contain them twice, for the sink
	// and the dead letter sink, and an agent reads at most 1 MiB of settings.
	maxTrustBundleBytes = 400_000

	pemCertificateHeader = "-----BEGIN CERTIFICATE-----"
)

var trustBundleSelector = labels.SelectorFromSet(labels.Set{netapi.TrustBundleLabelKey: "true"})

// TrustBundles reads Knative trust bundles: ConfigMaps labeled networking.knative.dev/trust-bundle=true, which hold the
// CA certificates that the cluster's administrators trust. The zero value has no bundles.
type TrustBundles struct {
	// Listers has one lister per watched namespace.
	Listers []corev1listers.ConfigMapNamespaceLister

	// namespaces has the namespace of each lister.
	namespaces []string
}

// WatchTrustBundles watches the trust bundles in the namespaces of Knative Eventing and Sidenote, and calls onChange
// after every change. Other namespaces are not watched, because Eventing copies the bundles into them. It blocks until
// the caches have synced.
func WatchTrustBundles(ctx context.Context, onChange func()) (*TrustBundles, error) {
	eventingNamespace := cmp.Or(os.Getenv(EventingNamespaceEnv), defaultEventingNamespace)
	namespaces := slices.Compact([]string{eventingNamespace, system.Namespace()})

	bundles := &TrustBundles{namespaces: namespaces}
	for _, namespace := range namespaces {
		factory := informers.NewSharedInformerFactoryWithOptions(kubeclient.Get(ctx), controller.GetResyncPeriod(ctx),
			informers.WithNamespace(namespace),
			informers.WithTweakListOptions(func(options *metav1.ListOptions) {
				options.LabelSelector = trustBundleSelector.String()
			}))
		configMaps := factory.Core().V1().ConfigMaps()

		if _, err := configMaps.Informer().AddEventHandler(controller.HandleAll(func(any) { onChange() })); err != nil {
			return nil, fmt.Errorf("watch trust bundles in namespace %q: %w", namespace, err)
		}
		if err := controller.StartInformers(ctx.Done(), configMaps.Informer()); err != nil {
			return nil, fmt.Errorf("sync trust bundles in namespace %q: %w", namespace, err)
		}
		bundles.Listers = append(bundles.Listers, configMaps.Lister().ConfigMaps(namespace))
	}
	return bundles, nil
}

// CACerts returns the concatenated PEM certificates of all bundles, ordered by lister, ConfigMap name and key. Entries
// without a certificate are skipped. Entries that would take the total above 400,000 bytes are logged and skipped.
func (b *TrustBundles) CACerts(ctx context.Context) (string, error) {
	var certs strings.Builder
	for _, lister := range b.Listers {
		bundles, err := lister.List(trustBundleSelector)
		if err != nil {
			return "", fmt.Errorf("list trust bundles: %w", err)
		}
		slices.SortFunc(bundles, func(a, b *corev1.ConfigMap) int { return strings.Compare(a.Name, b.Name) })

		for _, bundle := range bundles {
			appendBundle(ctx, &certs, bundle)
		}
	}
	return certs.String(), nil
}

func (b *TrustBundles) inputs() []input {
	var inputs []input
	for i, namespace := range b.namespaces {
		query := Query{Resource: configMapsResource, Namespace: namespace, LabelSelector: trustBundleSelector.String()}
		inputs = append(inputs, newInput(query, func() []metav1.Object {
			bundles, _ := b.Listers[i].List(trustBundleSelector) // Listing from the cache does not fail.
			objects := make([]metav1.Object, len(bundles))
			for j, bundle := range bundles {
				objects[j] = bundle
			}
			return objects
		}))
	}
	return inputs
}

func appendBundle(ctx context.Context, certs *strings.Builder, bundle *corev1.ConfigMap) {
	// The API server refuses a key that is in both maps.
	keys := slices.AppendSeq(slices.Collect(maps.Keys(bundle.Data)), maps.Keys(bundle.BinaryData))
	slices.Sort(keys)
	for _, key := range keys {
		entry := strings.TrimSpace(bundle.Data[key]+string(bundle.BinaryData[key])) + "\n"
		if !strings.Contains(entry, pemCertificateHeader) {
			continue
		}
		if certs.Len()+len(entry) > maxTrustBundleBytes {
			logging.FromContext(ctx).Errorf(
				"Skipping certificates in trust bundle %s/%s: the total size of all bundles must not exceed %d bytes",
				bundle.Namespace, bundle.Name, maxTrustBundleBytes)
			continue
		}
		certs.WriteString(entry)
	}
}
