/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"

	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// Settings returns what the agents of Knative Services follow.
func Settings(bindings binding.Resolver) settingsserver.SettingsFunc {
	return func(ctx context.Context, documents *settingsserver.Builder, service *servingv1.Service, problems v1beta1.Problems) (*agentconfig.Settings, error) {
		if binding.IsOwnedBySidenote(service) {
			return nil, nil
		}
		bound, err := bindings.Resolve(service)
		if err != nil {
			return nil, err
		}
		if bound == nil {
			// To switch the logger off costs nothing: the agents stay until the owner's next Revision, and send nothing.
			return &agentconfig.Settings{Off: true}, nil
		}
		cluster := config.FromContext(ctx)
		isSelf := func(url *apis.URL) bool {
			return sidecar.URLTargetsService(url, service.Name, service.Namespace, service.Status.URL)
		}
		documents.ResolveSinks(ctx, service, &bound.Subject, isSelf, cluster.Logger, problems)
		return documents.Settings(ctx, bound.Subject, cluster, problems)
	}
}
