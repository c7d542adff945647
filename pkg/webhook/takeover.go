/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/pager"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
)

// takeoverTimeout limits the search for services. The API server waits 10 s for the whole admission request.
const takeoverTimeout = 4 * time.Second

// TakeoverReviewer warns of a binding that takes Knative Services away from another sink.
type TakeoverReviewer struct {
	BindingResolver binding.Resolver
	// Client lists the Knative Services. Bindings rarely change, so that costs less than a cache.
	Client metadata.Interface
}

// Review is a Review of package bindings/v1beta1. It returns one warning for each binding that loses services.
func (r TakeoverReviewer) Review(ctx context.Context, proposed metav1.Object) (warnings *apis.FieldError) {
	warn := func(format string, args ...any) {
		warnings = warnings.Also(apis.ErrGeneric(fmt.Sprintf(format, args...), "spec.logger.sink").At(apis.WarningLevel))
	}
	taken, err := r.findTaken(ctx, proposed)
	if err != nil {
		warn("could not check whether this binding takes services away from another sink (%v)", err)
	}
	for _, loser := range slices.Sorted(maps.Keys(taken)) {
		warn("the sink of %s will get no more events of %s, because this binding takes precedence and has another sink",
			loser, v1beta1.JoinTruncated(taken[loser]))
	}
	return warnings
}

// findTaken returns the services that other sinks would lose, by the binding that applies to them at present.
func (r TakeoverReviewer) findTaken(ctx context.Context, proposed metav1.Object) (map[string][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	services := r.Client.Resource(servingv1.SchemeGroupVersion.WithResource("services")).Namespace(proposed.GetNamespace())
	pages := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return services.List(ctx, options)
	})

	loggerConfig := config.FromContextOrDefaults(ctx).Logger
	resolvers := make(map[string]binding.NamespaceResolver)
	taken := make(map[string][]string)
	err := pages.EachListItem(ctx, metav1.ListOptions{}, func(object runtime.Object) (err error) {
		service := &servingv1.Service{ObjectMeta: object.(*metav1.PartialObjectMetadata).ObjectMeta}
		resolver, isKnown := resolvers[service.Namespace]
		if !isKnown {
			if resolver, err = r.BindingResolver.ForNamespace(service.Namespace); err != nil {
				return err
			}
			resolvers[service.Namespace] = resolver
		}
		if loser := resolver.FindLoser(proposed, service, loggerConfig); loser != nil {
			name := loser.Binding.String()
			taken[name] = append(taken[name], service.Namespace+"/"+service.Name)
		}
		return nil
	})
	return taken, err
}
