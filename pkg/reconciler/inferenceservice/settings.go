/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package inferenceservice

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	v1beta1listers "github.com/sidenote-dev/sidenote/pkg/client/listers/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/knativeservice"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// Settings returns what the agents of InferenceServices follow.
func Settings(inferenceServices v1beta1listers.InferenceServiceLister, bindings binding.Resolver) settingsserver.SettingsFunc {
	return func(ctx context.Context, documents *settingsserver.Builder, service *servingv1.Service, problems v1beta1.Problems) (*agentconfig.Settings, error) {
		if !binding.IsOwnedBySidenote(service) {
			return nil, nil
		}
		is, err := inferenceServices.InferenceServices(service.Namespace).Get(metav1.GetControllerOfNoCopy(service).Name)
		if apierrors.IsNotFound(err) {
			return nil, nil // It is being deleted.
		}
		if err != nil {
			return nil, err
		}
		for _, component := range is.Spec.Components() {
			c := reconciliation{&Reconciler{Bindings: bindings}, knativeservice.NewComponent(is, component), problems}
			if is.ServiceName(component) != service.Name || c.Spec.Logger == nil {
				continue
			}
			_, settings, err := c.settings(ctx, documents)
			record := sidecar.GetInjectionRecord(&service.Spec.Template)
			if settings != nil && (record == nil || !knativeservice.TemplatesEquivalent(ctx, &record.Template, knativeservice.MakeTemplate(c.Component))) {
				// The metadata are those of a model that isn't there yet, or is refused.
				settings.Revision = settingsserver.NoRevision
			}
			return settings, err
		}
		// To switch the logger off costs nothing: the agents stay until the owner's next Revision, and send nothing.
		return &agentconfig.Settings{Off: true}, nil
	}
}
