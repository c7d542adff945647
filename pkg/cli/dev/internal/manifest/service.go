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
