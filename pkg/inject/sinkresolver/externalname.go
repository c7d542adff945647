/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sinkresolver

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/cache"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	"knative.dev/pkg/network"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
)

const (
	// maxAliases limits a chain of Services of type ExternalName, which may be a loop.
	maxAliases = 8
	// cacheTTL only frees memory, because an entry is for one version of an object.
	cacheTTL = time.Hour
	// getTimeout limits one read from the API server.
	getTimeout = 2 * time.Second
)

// externalNameFunc returns the host for which a Kubernetes Service is an alias, or "" if it is none or does not exist.
type externalNameFunc func(ctx context.Context, namespace, name string) (string, error)

// newExternalNameFunc returns an externalNameFunc that uses the clients in injected. The resolver's cache has no spec,
// so each version of a Service is read once from the API server. That saves a second informer for all Services.
func newExternalNameFunc(injected context.Context) externalNameFunc {
	hosts := cache.NewExpiring()
	return func(ctx context.Context, namespace, name string) (string, error) {
		_, lister, err := addressable.Get(injected).Get(injected, corev1.SchemeGroupVersion.WithResource("services"))
		if err != nil {
			return "", err
		}
		cached, err := lister.ByNamespace(namespace).Get(name)
		if apierrors.IsNotFound(err) {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		object, err := meta.Accessor(cached)
		if err != nil {
			return "", err
		}
		key := namespace + "/" + name + "/" + object.GetResourceVersion()
		if host, isCached := hosts.Get(key); isCached {
			return host.(string), nil
		}

		ctx, cancel := context.WithTimeout(ctx, getTimeout)
		defer cancel()
		service, err := kubeclient.Get(injected).CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		host := externalName(service)
		hosts.Set(key, host, cacheTTL)
		return host, nil
	}
}

// externalName returns the host for which a Service is an alias, or "". Knative points the Service of each Route and
// Channel at its shared ingress, which passes an event on within the Service's own namespace, so that is no alias.
func externalName(service *corev1.Service) string {
	if service.Spec.Type != corev1.ServiceTypeExternalName {
		return ""
	}
	if owner := metav1.GetControllerOfNoCopy(service); owner != nil {
		_, isInCluster := serviceAt(service.Spec.ExternalName, "")
		if isInCluster && strings.HasSuffix(schema.FromAPIVersionAndKind(owner.APIVersion, "").Group, ".knative.dev") {
			return ""
		}
	}
	return service.Spec.ExternalName
}

// checkAliases applies the restrictions on sinks to the host behind a sink that is a Service of type ExternalName,
// whether a ref or a URI names it. It returns nil if that host is allowed, or if the sink is no such Service.
func (r *sinkResolver) checkAliases(ctx context.Context, sink sinkTarget) (*config.SinkViolation, error) {
	service, isRef := sink.destination.Ref, sink.destination.Ref != nil
	deniesNamespaces := isRef && r.loggerConfig.CrossNamespaceSinks == config.CrossNamespaceDenied
	switch {
	case sink.isClusterDefault, len(r.loggerConfig.AllowedURIHosts) == 0 && !deniesNamespaces:
		return nil, nil
	case !isRef:
		service, _ = serviceAt(sink.destination.URI.URL().Hostname(), r.namespace)
	case service.APIVersion != "v1":
		return nil, nil
	}

	for range maxAliases {
		if service == nil {
			return nil, nil
		}
		// Resolving tracks the Service, so that a later change of its type is noticed. It need not exist.
		_, _ = r.uriResolver.URIFromKReference(ctx, service, r.parent)
		host, err := r.externalName(ctx, service.Namespace, service.Name)
		if host == "" || err != nil {
			return nil, err
		}

		next, isInCluster := serviceAt(host, "")
		violation := r.loggerConfig.CheckSink(duckv1.Destination{URI: apis.HTTP(host)}, r.loggerNamespace)
		if violation == nil && isRef && isInCluster {
			violation = r.loggerConfig.CheckSink(duckv1.Destination{Ref: next}, r.loggerNamespace)
		}
		if violation != nil {
			violation.Message = fmt.Sprintf("Service %s/%s has the type ExternalName, and %s",
				service.Namespace, service.Name, violation.Message)
			return violation, nil
		}
		service = next
	}
	return &config.SinkViolation{
		Message: fmt.Sprintf("it leads through %d or more Services of type ExternalName", maxAliases),
		Remedy:  "name the last of them",
	}, nil
}

// serviceAt returns the Kubernetes Service that host may name for a pod in namespace, or nil. isCertain is false for the
// short forms NAME and NAME.NAMESPACE, which may also be outside the cluster.
func serviceAt(host, namespace string) (service *duckv1.KReference, isCertain bool) {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	host, isCertain = strings.CutSuffix(strings.TrimSuffix(host, "."+network.GetClusterDomainName()), ".svc")
	labels := strings.Split(host, ".")
	switch last := len(labels) - 1; {
	case last == 0 && namespace != "":
		labels = append(labels, namespace)
	case last == 0, last > 1 && !isCertain:
		return nil, false
	default:
		labels = labels[last-1:] // A pod of a headless Service has one more label.
	}
	return &duckv1.KReference{APIVersion: "v1", Kind: "Service", Name: labels[0], Namespace: labels[1]}, isCertain
}
