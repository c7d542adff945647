/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"slices"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/revisioncache"
)

// unloggedReason says why some of the subject's traffic is not logged. It returns "" if all of it is, or will be
// once a pending Revision has taken over. state is the result of evaluate, which must have been called.
func (s *subject) unloggedReason(state bindingsv1beta1.SubjectState) string {
	service := s.service
	agent := templateAgent(service)
	logs := func(agent *sidecar.ContainerOptions) bool {
		return s.desiredAgent.CanRun(agent) && !s.desiredAgent.IsUnserved(agent)
	}
	hasUnloggedOlder := slices.ContainsFunc(s.olderRevisions, func(r revisioncache.Revision) bool { return !logs(r.Agent) })
	servesOnlyOlder := len(s.olderRevisions) > 0 && len(s.olderRevisions) == len(revisioncache.Routes(service))
	isLogged := !hasUnloggedOlder && (servesOnlyOlder || logs(agent))
	isDeployingAgent := logs(agent) && !service.IsReady() && !service.IsFailed()
	hasServed := service.Status.LatestReadyRevisionName != ""

	switch {
	case s.match.SinkRefused:
		return "sink_refused"
	case isLogged, isDeployingAgent, !hasServed, s.match.IsOwnSink(service):
		return ""
	case logs(agent):
		return "older_revision"
	case s.desiredAgent.IsUnserved(agent):
		return "waiting"
	case agent != nil:
		return "queue_proxy"
	case state == bindingsv1beta1.SubjectNotBound:
		return "obstacle"
	default:
		return "waiting"
	}
}
