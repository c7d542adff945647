/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"fmt"

	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/settingsserver"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// NewSettingsFunc returns the function that builds the dynamic settings for a Knative Service from the binding that
// applies to it. For a Knative Service owned by a Sidenote InferenceService, that function returns nil.
func NewSettingsFunc(resolver binding.Resolver) settingsserver.SettingsFunc {
	return func(
		ctx context.Context, builder *settingsserver.Builder, service *servingv1.Service, problems v1beta1.Problems,
	) (*agentconfig.Settings, error) {
		if selection.IsOwnedBySidenote(service) {
			return nil, nil
		}

		clusterConfig := config.FromContext(ctx)
		match, err := resolver.Resolve(service, clusterConfig.Logger)
		if err != nil {
			return nil, fmt.Errorf("resolve binding: %w", err)
		}
		if match == nil {
			// Removing a binding does not create a Revision. The agents stay in the pods, disabled, until the user next
			// changes the template.
			return &agentconfig.Settings{Off: true}, nil
		}

		isSinkLoop := func(url *apis.URL) bool { return targetsService(url, service) }
		builder.ResolveSinks(ctx, service, &match.LoggedService, isSinkLoop, clusterConfig.Logger, problems)
		return builder.Build(ctx, match.LoggedService, clusterConfig, problems)
	}
}

func targetsService(sinkURL *apis.URL, service *servingv1.Service) bool {
	return selection.URLTargetsService(sinkURL, service.Name, service.Namespace, service.Status.URL)
}
