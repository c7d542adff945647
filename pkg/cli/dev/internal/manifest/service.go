/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"cmp"
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// knativeService is what bindings read of a Knative Service.
type knativeService struct {
	metav1.ObjectMeta
	template  metav1.ObjectMeta
	namespace metav1.ObjectMeta
}

// addKnativeService adds a model if a binding logs the Knative Service.
func (r *reader) addKnativeService(obj *object) error {
	var spec struct {
		Template metav1.PartialObjectMetadata `json:"template"`
	}
	if len(obj.Spec) > 0 {
		if err := json.Unmarshal(obj.Spec, &spec); err != nil {
			return obj.fieldError("spec", err)
		}
	}
	r.hasModelObjects = true
	service := knativeService{ObjectMeta: obj.Metadata, template: spec.Template.ObjectMeta, namespace: obj.namespace}
	if !r.addBoundModel(service, r.bindingsIn(&service.namespace).Decide(&service)) {
		r.Ignored = append(r.Ignored, obj.String()+" (no binding logs it)")
	}
	return nil
}

// addStandInModel adds a model that all bindings select, so that files without any model can be tried. It is in the
// namespace of the first LoggerBinding.
func (r *reader) addStandInModel() {
	meta := metav1.ObjectMeta{Name: "model", Namespace: metav1.NamespaceDefault}
	if i := slices.IndexFunc(r.bindings, func(b *binding) bool { return b.Namespace != "" }); i >= 0 {
		meta.Name, meta.Namespace = cmp.Or(r.bindings[i].Rank().SubjectName, meta.Name), r.bindings[i].Namespace
	}
	var selected []selection.Binding
	for _, b := range r.bindings {
		if cmp.Or(b.Namespace, meta.Namespace) == meta.Namespace && cmp.Or(b.Rank().SubjectName, meta.Name) == meta.Name {
			selected = append(selected, b.Binding)
		}
	}
	service := knativeService{ObjectMeta: meta, namespace: r.namespace(meta.Namespace)}
	decision := r.bindingsIn(&service.namespace).Combine(selected)
	if !r.addBoundModel(service, decision) && len(selected) > 0 {
		r.addServiceModel(service, decision)
	}
}

// addBoundModel adds the model of a Knative Service, and reports whether a binding logs it.
func (r *reader) addBoundModel(service knativeService, decision selection.Decision) (isLogged bool) {
	if r.use(decision).Winner == nil {
		return false
	}
	r.addServiceModel(service, decision)
	return true
}

func (r *reader) addServiceModel(service knativeService, decision selection.Decision) {
	logged := r.bindingsIn(&service.namespace).ServiceModel(&service, &service.template, decision)
	logged.Logger = cmp.Or(logged.Logger, new(v1beta1.LoggerSpec)) // The amendments of a stand-in need a logger to amend.
	logged.LoggerPath = "spec.logger"
	model, problems := resolve(logged, decision)
	// The binding has passed admission, so a cluster would report these in its status.
	for _, problem := range problems {
		model.Warnings = append(model.Warnings, problem.String())
	}
	for _, ignored := range slices.Concat(decision.Overruled.Strings(), decision.IgnoredAttributes()) {
		model.Warnings = append(model.Warnings, decision.Winner.String()+" takes precedence, and ignores "+ignored)
	}
	r.Models = append(r.Models, model)
}
