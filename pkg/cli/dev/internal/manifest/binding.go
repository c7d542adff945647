/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// binding is a LoggerBinding or a ClusterLoggerBinding.
type binding struct {
	selection.Binding
	// isUsed is true once the binding has selected a model.
	isUsed bool
}

// parseLoggerBinding decodes a LoggerBinding. The error lists the problems for which a cluster would reject it.
func parseLoggerBinding(obj *object) (*binding, error) {
	b := &bindingsv1beta1.LoggerBinding{ObjectMeta: obj.Metadata}
	if err := obj.decodeBinding(b, &b.Spec, &b.Spec.CommonSpec); err != nil {
		return nil, err
	}
	subject := b.Spec.Subject
	if (subject.Name == "") == (subject.Selector == nil) {
		return nil, obj.fieldError("spec.subject", errors.New("must have either a name or a selector"))
	}
	return &binding{Binding: selection.FromLoggerBinding(b)}, nil
}

// parseClusterBinding is parseLoggerBinding for a ClusterLoggerBinding.
func parseClusterBinding(obj *object) (*binding, error) {
	b := &bindingsv1beta1.ClusterLoggerBinding{ObjectMeta: metav1.ObjectMeta{Name: obj.Metadata.Name}}
	if err := obj.decodeBinding(b, &b.Spec, &b.Spec.CommonSpec); err != nil {
		return nil, err
	}
	return &binding{Binding: selection.FromClusterBinding(b)}, nil
}

// decodeBinding decodes the spec of a binding, which includes common, and validates it as the webhook does.
func (o *object) decodeBinding(binding apis.Validatable, spec any, common *bindingsv1beta1.CommonSpec) error {
	if err := o.decodeStrict("spec", o.Spec, spec); err != nil {
		return err
	}
	if common.Logger == nil {
		return o.fieldError("spec.logger", errors.New("is required: for the defaults, write logger: {}"))
	}
	if effect := common.Effect; effect != "" && effect != bindingsv1beta1.EffectLog && effect != bindingsv1beta1.EffectAmend {
		return o.fieldError("spec.effect", errors.New("must be Log or Amend"))
	}
	if err := binding.Validate(context.Background()).Filter(apis.ErrorLevel); err != nil {
		return fmt.Errorf("%s: %s: %w", o.filename, o, err)
	}
	return nil
}

// newNamespace returns a namespace as a cluster would have it. If no file declares it, it counts as opted in.
func newNamespace(name string, declared *metav1.ObjectMeta) metav1.ObjectMeta {
	namespace := metav1.ObjectMeta{Name: name, Labels: map[string]string{bindings.IncludeLabelKey: "true"}}
	if declared != nil {
		namespace = *declared
	}
	namespace.Labels = labels.Merge(namespace.Labels, labels.Set{corev1.LabelMetadataName: name})
	return namespace
}

// bindingsIn returns the bindings of a namespace, in a cluster with the default configuration.
func (r *reader) bindingsIn(namespace metav1.Object) selection.Namespace {
	var all []selection.Binding
	for _, b := range r.bindings {
		all = append(all, b.Binding)
	}
	return selection.NewNamespace(namespace, all, config.DefaultLogger().DefaultSink.Ref)
}

// use marks the bindings of a decision as used, and returns the decision.
func (r *reader) use(decision selection.Decision) selection.Decision {
	for _, b := range r.bindings {
		b.isUsed = b.isUsed || decision.Includes(b.Binding)
	}
	return decision
}

// describeDecision names the binding that logs, if any, and what the others add.
func describeDecision(decision selection.Decision) (phrases []string) {
	added := decision.Restrictions
	if winner := decision.Winner; winner != nil {
		phrases, added = []string{winner.String()}, added.NotFrom(winner.String())
	}
	phrases = append(phrases, added.Strings()...)
	for _, amendment := range slices.Concat(decision.Amendments.Cluster, decision.Amendments.Team) {
		phrases = append(phrases, "the attributes in "+amendment.Source)
	}
	return phrases
}

// warnOfUnusedBindings keeps a policy that has no effect from looking like one that works.
func (r *reader) warnOfUnusedBindings() {
	for _, b := range r.bindings {
		if !b.isUsed {
			r.Warnings = append(r.Warnings, fmt.Sprintf("%s: it applies to no model. Compare its selectors with the labels "+
				"of the models and their Namespaces, which need %s=true if a file has them", b, bindings.IncludeLabelKey))
		}
	}
}
