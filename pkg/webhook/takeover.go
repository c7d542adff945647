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

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/pager"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// takeoverTimeout limits the search for services. The API server waits 10 s for the whole admission request.
const takeoverTimeout = 4 * time.Second

// TakeoverReviewer warns of a binding that starts to log Knative Services, replaces a team's binding, overrules one, or
// takes Knative Services away from another sink.
type TakeoverReviewer struct {
	BindingResolver binding.Resolver
	// Client lists the Knative Services. Bindings rarely change, so that costs less than a cache.
	Client metadata.Interface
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
		warn(fmt.Sprintf("could not check whether this binding replaces or overrules another (%v)", err))
	}
	for loss, names := range services {
		slices.Sort(names)
		warn(loss.before + v1beta1.JoinTruncated(names) + loss.after) // A FieldError sorts its messages.
	}
	return warnings
}

// loss is the text of a warning, before and after the names of the services.
type loss struct {
	before, after string
}

// describeLosses returns the warnings about one service.
func describeLosses(proposed selection.Binding, takeover binding.Takeover) (losses []loss) {
	const amend = "; to only add restrictions or attributes, set effect: Amend"
	switch {
	case takeover.StartsLogging:
		losses = append(losses, loss{"this binding will start to log ", ", which no binding logs now" + amend})
	case takeover.ChangesSink:
		losses = append(losses, loss{fmt.Sprintf("the sink of %s will get no more events of ", takeover.Replaced),
			", because this binding takes precedence and has another sink" + amend})
	case takeover.Replaced != nil:
		losses = append(losses, loss{fmt.Sprintf("the logger of %s will no longer apply to ", takeover.Replaced),
			", because this binding takes precedence" + amend})
	}
	for _, part := range takeover.Ignored {
		const overrules = "takes precedence, and names its sink or has one outside the namespace"
		cause := fmt.Sprintf(", because %s %s; ask its owner to exclude them", takeover.Winner, overrules)
		if proposed.Is(*takeover.Winner) {
			cause = ", because this binding " + overrules + amend
		}
		losses = append(losses, loss{part + " will be ignored for ", cause})
	}
	return losses
}

// findLosses returns the names of the services that each warning concerns.
func (r TakeoverReviewer) findLosses(ctx context.Context, proposed selection.Binding) (map[loss][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	services := r.Client.Resource(servingv1.SchemeGroupVersion.WithResource("services")).Namespace(proposed.Namespace)
	pages := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return services.List(ctx, options)
	})

	cfg := config.FromContextOrDefaults(ctx)
	type resolverPair struct{ before, after binding.NamespaceResolver }
	resolvers := make(map[string]resolverPair)
	losses := make(map[loss][]string)
	err := pages.EachListItem(ctx, metav1.ListOptions{}, func(object runtime.Object) (err error) {
		service := &servingv1.Service{ObjectMeta: object.(*metav1.PartialObjectMetadata).ObjectMeta}
		pair, isKnown := resolvers[service.Namespace]
		if !isKnown {
			if pair.before, err = r.BindingResolver.ForNamespace(service.Namespace, cfg.Logger); err != nil {
				return err
			}
			pair.after = pair.before.With(proposed, cfg.Logger)
			resolvers[service.Namespace] = pair
		}
		takeover := binding.FindTakeover(proposed, pair.before.Resolve(service), pair.after.Resolve(service), cfg)
		for _, loss := range describeLosses(proposed, takeover) {
			losses[loss] = append(losses[loss], service.Namespace+"/"+service.Name)
		}
		return nil
	})
	return losses, err
}
