/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"errors"
	"fmt"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/json"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/apis/duck"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	pkgreconciler "knative.dev/pkg/reconciler"
	"knative.dev/pkg/system"
	"knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// servicesName is the name of the webhook of Knative Services. The API server calls
// webhooks in the order of the names of their configurations: this one must come
// after Serving's defaulting, webhook.serving.knative.dev.
const servicesName = "webhook.sidenote.dev"

// servicesPath is in the configuration, too.
const servicesPath = "/services"

// NewServicesController makes the mutating webhook that gives Knative Services the
// agent of a LoggerBinding.
func NewServicesController(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
	store := config.NewStore(logging.FromContext(ctx).Named("config-store"))
	store.WatchConfigs(watcher)
	services := &servicesAdmission{
		caBundle: newCABundle(ctx, servicesName),
		bindings: binding.NewResolver(ctx),
		cluster:  store.Load,
		serving:  knativeconfig.NewServingStore(ctx),
	}
	return services.newController(ctx, services)
}

// servicesAdmission gives Knative Services the agent. It isn't a
// StatelessAdmissionController, so no request reaches it before its caches are
// complete.
type servicesAdmission struct {
	*caBundle
	bindings binding.Resolver
	cluster  func() *config.Config
	serving  pkgreconciler.ConfigStore
}

// Path implements AdmissionController.
func (*servicesAdmission) Path() string { return servicesPath }

// Admit implements AdmissionController. It refuses only what our own controller may
// not do: logging must not stand in the way of serving.
func (s *servicesAdmission) Admit(ctx context.Context, request *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	response := &admissionv1.AdmissionResponse{Allowed: true}
	patch, err := s.patch(request)
	switch {
	case err != nil && isOfController(request):
		refusal := apierrors.NewForbidden(servingv1.Resource("services"), request.Name, err).Status()
		return &admissionv1.AdmissionResponse{Result: &refusal}
	case err != nil:
		logging.FromContext(ctx).Errorw("A Knative Service is admitted as it is", "namespace", request.Namespace, "name", request.Name, "error", err)
	case len(patch) > 0:
		response.Patch, response.PatchType = patch, new(admissionv1.PatchTypeJSONPatch)
	}
	return response
}

// patch returns the JSON patch that makes the template of a Knative Service what it
// is stored as, or nothing.
func (s *servicesAdmission) patch(request *admissionv1.AdmissionRequest) ([]byte, error) {
	if request.SubResource != "" || (request.Operation != admissionv1.Create && request.Operation != admissionv1.Update) {
		return nil, nil
	}
	updated, err := serviceOf(request, request.Object.Raw)
	if err != nil || updated == nil || updated.DeletionTimestamp != nil {
		return nil, err
	}
	old, err := serviceOf(request, request.OldObject.Raw)
	if err != nil {
		return nil, err
	}
	if old != nil {
		// A client may leave it out.
		updated.Status = old.Status
	}
	var before, after map[string]any
	for _, object := range []*map[string]any{&before, &after} {
		if err := json.Unmarshal(request.Object.Raw, object); err != nil {
			return nil, fmt.Errorf("read the Knative Service: %w", err)
		}
	}
	spec, isObject := after["spec"].(map[string]any)
	if !isObject {
		// Serving refuses it.
		return nil, nil
	}
	var template *sidecar.Template
	if isOfController(request) {
		template, err = s.rollOut(request, spec, old, updated)
	} else {
		template, err = s.admit(old, updated)
	}
	if err != nil {
		return nil, err
	}
	if spec["template"], err = carryOver(spec["template"], &updated.Spec.Template, template); err != nil {
		return nil, fmt.Errorf("write the template: %w", err)
	}
	updated.Spec.Template = *template
	if old != nil && equality.Semantic.DeepEqual(old.Spec, updated.Spec) {
		keepModifier(after, old)
	}
	patch, err := duck.CreatePatch(before, after)
	if err != nil || len(patch) == 0 {
		return nil, err
	}
	return patch.MarshalJSON()
}

// isOfController reports whether the controller of bindings sends a request.
func isOfController(request *admissionv1.AdmissionRequest) bool {
	return request.UserInfo.Username == "system:serviceaccount:"+system.Namespace()+":controller"
}

// rollOut returns the template that a Knative Service gets when the controller asks
// for a Revision: the stored one, with what a binding gives it now. The template that
// the controller sends has to agree, and is dropped. So its token can't change a model.
func (s *servicesAdmission) rollOut(request *admissionv1.AdmissionRequest, spec map[string]any, old, updated *servingv1.Service) (*sidecar.Template, error) {
	var stored struct {
		Spec map[string]any `json:"spec"`
	}
	if err := json.Unmarshal(request.OldObject.Raw, &stored); err != nil {
		return nil, fmt.Errorf("read the stored Knative Service: %w", err)
	}
	asked := updated.Spec.Template.Annotations[bindings.RecordAnnotationKey]
	spec["template"], updated.Spec.Template = stored.Spec["template"], *old.Spec.Template.DeepCopy()
	template, err := s.admit(nil, updated)
	if err != nil {
		return nil, err
	}
	if template.Annotations[bindings.RecordAnnotationKey] != asked || equality.Semantic.DeepEqual(template, &old.Spec.Template) {
		return nil, errors.New("the controller may only add the agent that a binding asks for")
	}
	return template, nil
}

// keepModifier takes back who changed the Knative Service last. Serving's defaulting
// saw the template without the agent and wrote another user, and its validation
// refuses another one where the specification stays as it was.
func keepModifier(object map[string]any, old *servingv1.Service) {
	metadata, _ := object["metadata"].(map[string]any)
	annotations, _ := metadata["annotations"].(map[string]any)
	if annotations[serving.UpdaterAnnotation] != nil {
		annotations[serving.UpdaterAnnotation] = old.Annotations[serving.UpdaterAnnotation]
	}
}

// admit returns the template that a Knative Service is stored with.
func (s *servicesAdmission) admit(old, updated *servingv1.Service) (template *sidecar.Template, err error) {
	ctx := apis.WithinParent(s.serving.ToContext(context.Background()), updated.ObjectMeta)
	var stored *sidecar.Template
	if old != nil {
		stored = &old.Spec.Template
	}
	template = sidecar.Admit(ctx, stored, &updated.Spec.Template, func(owner *sidecar.Template) *sidecar.Agent {
		// KServe's metadata is in the template.
		bare := updated.DeepCopy()
		bare.Spec.Template = *owner
		var bound *binding.Match
		if bound, err = s.bindings.Resolve(bare); bound == nil || bound.IsOwnSink(bare) {
			return nil
		}
		agent := bound.DesiredAgent(ctx, s.cluster())
		if sidecar.CheckInjectable(ctx, owner, agent) != nil {
			// The controller says so in the status of the binding.
			return nil
		}
		return agent
	})
	return template, err
}

// serviceOf reads the Knative Service of a request, or returns nil if there is none.
func serviceOf(request *admissionv1.AdmissionRequest, raw []byte) (*servingv1.Service, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	service := new(servingv1.Service)
	if err := json.Unmarshal(raw, service); err != nil {
		return nil, fmt.Errorf("read the Knative Service: %w", err)
	}
	if service.Namespace == "" {
		service.Namespace = request.Namespace
	}
	return service, nil
}
