/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/pager"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	servingclient "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned/typed/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// takeoverTimeout limits the search for services. The API server waits 10 s for the whole admission request.
const takeoverTimeout = 4 * time.Second

// These begin the warnings that limitWarnings puts first.
const (
	uncheckedWarning = "could not check whether this binding replaces, overrides or ends anything"
	endsWarning      = "this change ends "
)

// TakeoverReviewer warns of a binding that starts to log Knative Services, replaces a team's binding or overrules one,
// and of one that ends their logging, a sink, a restriction, an attribute or their usage events.
type TakeoverReviewer struct {
	BindingResolver binding.Resolver
	// Client lists the Knative Services. Bindings rarely change, so that costs less than a cache.
	Client metadata.Interface
	// InferenceServices lists Sidenote's InferenceServices, if any of those Knative Services belongs to one.
	InferenceServices servingclient.InferenceServicesGetter
}

// Review is a Review of package bindings/v1beta1. Each warning names the services that it concerns.
func (r TakeoverReviewer) Review(ctx context.Context, object metav1.Object) (warnings *apis.FieldError) {
	var proposed selection.Binding
	switch object := object.(type) {
	case *bindingsv1beta1.LoggerBinding:
		proposed = selection.FromLoggerBinding(object)
	case *bindingsv1beta1.ClusterLoggerBinding:
		proposed = selection.FromClusterBinding(object)
	}
	warn := func(message string) {
		warnings = warnings.Also(apis.ErrGeneric(message, "spec").At(apis.WarningLevel))
	}

	services, err := r.findLosses(ctx, proposed)
	if err != nil {
		warn(fmt.Sprintf("%s (%v)", uncheckedWarning, err))
	}
	for loss, names := range services {
		slices.Sort(names)
		if loss.isCounted {
			loss.before += strutil.Count(len(names), "service") + ": "
		}
		warn(loss.before + v1beta1.JoinTruncated(names) + loss.after) // A FieldError sorts its messages.
	}
	return warnings
}

// loss is the text of a warning, before and after the names of the services.
type loss struct {
	before, after string
	// isCounted puts the number of the services before their names.
	isCounted bool
}

// describeLosses returns the warnings about one service.
func describeLosses(proposed selection.Binding, change selection.Change) (losses []loss) {
	const amend = "; to only add restrictions or attributes, set effect: Amend"
	add := func(before, after string) { losses = append(losses, loss{before: before, after: after}) }
	switch {
	case change.After == nil:
	case change.Before == nil:
		add("this binding will start to log ", ", which no binding logs now"+amend)
	case proposed.Is(*change.Before) || !proposed.Is(*change.After):
	case change.EndsSink && !change.Before.Spec.OnlyRestricts(): // The owner of such a binding expects no events.
		add(fmt.Sprintf("the sink of %s will get no more events of ", change.Before),
			", because this binding takes precedence and has another sink"+amend)
	case !change.Before.IsClusterScoped():
		add(fmt.Sprintf("the logger of %s will no longer apply to ", change.Before),
			", because this binding takes precedence"+amend)
	}
	for _, part := range change.Ignored {
		const overrules = "takes precedence, and names its sink or has one outside the namespace"
		cause := fmt.Sprintf(", because %s %s; ask its owner to exclude them", change.After, overrules)
		if proposed.Is(*change.After) {
			cause = ", because this binding " + overrules + amend
		}
		add(part+" will be ignored for ", cause)
	}
	for _, part := range change.Ends {
		losses = append(losses, loss{before: endsWarning + part + " for ", isCounted: true})
	}
	return losses
}

// findLosses returns the names of the services that each warning concerns.
func (r TakeoverReviewer) findLosses(ctx context.Context, proposed selection.Binding) (map[loss][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()

	cfg := config.FromContextOrDefaults(ctx)
	comparison := selection.NewComparison(cfg, proposed)
	comparison.Estimates = true
	resolvers := make(map[string]binding.NamespaceResolver)
	losses := make(map[loss][]string)
	hasComponents := false
	visit := func(item runtime.Object) (err error) {
		object := item.(metav1.Object)
		resolver, isKnown := resolvers[object.GetNamespace()]
		if !isKnown {
			if resolver, err = r.BindingResolver.ForNamespace(object.GetNamespace(), cfg.Logger); err != nil {
				return err
			}
			resolvers[object.GetNamespace()] = resolver
		}
		hasComponents = hasComponents || selection.IsOwnedBySidenote(object)
		for name, change := range comparison.Compare(resolver.Namespace, object, nil) {
			for _, loss := range describeLosses(proposed, change) {
				losses[loss] = append(losses[loss], object.GetNamespace()+"/"+name)
			}
		}
		return nil
	}

	services := r.Client.Resource(servingv1.SchemeGroupVersion.WithResource("services")).Namespace(proposed.Namespace)
	if err := visitAll(ctx, services.List, visit); err != nil || !hasComponents {
		return losses, err
	}
	err := visitAll(ctx, r.InferenceServices.InferenceServices(proposed.Namespace).List, visit)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return losses, nil // Their CRD is optional, and the permission comes with it.
	}
	return losses, err
}

// visitAll calls visit for each object of a list, which it reads in pages.
func visitAll[List runtime.Object](
	ctx context.Context, list func(context.Context, metav1.ListOptions) (List, error), visit func(runtime.Object) error,
) error {
	listPage := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return list(ctx, options)
	}
	return pager.New(listPage).EachListItem(ctx, metav1.ListOptions{}, visit)
}
