/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// explainNotGoverned says why binding b does not log a subject that it selects and does not govern.
func (s *subject) explainNotGoverned(ctx context.Context, b bindingView) evaluation {
	var reason string
	var err fixable.Error
	switch {
	case s.match == nil:
		reason = "OwnedByInferenceService"
		err = fixable.Errorf("its controller is Sidenote's InferenceService %q, whose services no binding logs",
			metav1.GetControllerOfNoCopy(s.service).Name).
			WithRemedy("give that InferenceService a logger, and exclude the service in spec.selector")

	case s.match.Amendments.IsLoggerClusterScoped && !b.IsClusterScoped():
		if err := explainOverruled(ctx, b, s.match); err != nil {
			return notBound(bindingsv1beta1.ReasonBanOverruled, err)
		}
		reason = bindingsv1beta1.ReasonClusterBindingApplies
		err = fixable.Error{
			Message: describePrecedence(b, s.match), Remedy: "add a Trigger to its Broker to receive its events",
		}

	default:
		reason = "OtherBindingApplies"
		err = fixable.Error{Message: describePrecedence(b, s.match), Remedy: "change what one of the two bindings selects"}
	}

	if s.match != nil {
		s.match.ReportPatternLimit(b.String(), config.FromContext(ctx), s.problems)
	}
	if b.Spec.OnlyRestricts() {
		return notBound(bindingsv1beta1.ReasonOnlyBans, fixable.Error{Message: err.Message})
	}
	if s.match != nil {
		loggerConfig := config.FromContext(ctx).Logger
		sink := selection.NewSink(b.Logger().Destination(loggerConfig), s.service.Namespace, b.Status.Sink)
		switch {
		case !sink.Is(selection.NewSink(s.match.Logger.Destination(loggerConfig), s.service.Namespace, s.match.Sink)):
		case b.Logger().UsageEvents && !s.match.Logger.UsageEvents:
			err.Message += ", and sends no usage events"
			err.Remedy = fmt.Sprintf("set usageEvents: true in %q", s.match.Binding.Name)
		default:
			return notBound(bindingsv1beta1.ReasonSameSink, fixable.Error{Message: err.Message + "; it has the same sink"})
		}
	}
	return notBound(reason, err)
}

// describePrecedence says that the binding of a match takes precedence over b, and which restrictions of b still hold.
func describePrecedence(b bindingView, match *binding.Match) string {
	message := fmt.Sprintf("the %s %q takes precedence", match.Binding.Kind(), match.Binding.Name)
	if restrictions := b.Restrictions(); len(restrictions) > 0 && !match.Decision.Yields(b.Binding) {
		message += ", but " + restrictions.Fields() + " in either binding applies"
	}
	return message
}

// explainOverruled returns an error if the logger of a match ignores a restriction of b.
func explainOverruled(ctx context.Context, b bindingView, match *binding.Match) error {
	overruled := match.Overruled(config.FromContext(ctx)).From(b.String())
	if len(overruled) == 0 {
		return nil
	}
	return fixable.Errorf("the ClusterLoggerBinding %q takes precedence, and logs the bodies despite %s in this binding",
		match.Binding.Name, overruled.Fields()).WithRemedy("ask its owner to exclude the service")
}
