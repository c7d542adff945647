/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"crypto/subtle"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/ptr"
	"knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

const (
	// revisionListLifetime is how long polls without a key share one list of a service's Revisions.
	revisionListLifetime = 5 * time.Second
	// revisionListQPS is the rate limit of the API client for those lists. Any pod can cause them, so the client is not
	// the one that confirms settings.
	revisionListQPS = 50
)

// RevisionsFunc returns the Revisions of a Knative Service.
type RevisionsFunc func(ctx context.Context, service *servingv1.Service) ([]servingv1.Revision, error)

// newRevisionsFunc returns a RevisionsFunc that asks the API server. An informer would hold every Revision that Knative
// retains.
func newRevisionsFunc(config *rest.Config) (RevisionsFunc, error) {
	config = rest.CopyConfig(config)
	config.QPS, config.Burst = revisionListQPS, revisionListQPS
	client, err := servingclientset.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, service *servingv1.Service) ([]servingv1.Revision, error) {
		list, err := client.ServingV1().Revisions(service.Namespace).List(ctx, metav1.ListOptions{
			LabelSelector:   labels.Set{serving.ServiceLabelKey: service.Name}.String(),
			ResourceVersion: "0", // The API server's cache is recent enough.
		})
		if err != nil {
			return nil, fmt.Errorf("list Revisions: %w", err)
		}
		return list.Items, nil
	}, nil
}

// Authorize decides whether a poll for the Knative Service "namespace/name" may be answered. key is the poll's key, or
// empty. The status is:
//
//   - 200 if the key is that of the namespace, or if the service has a Revision without a key that can run pods. The
//     sidecars of such a Revision would otherwise never learn of a ban;
//   - 401 for any other poll;
//   - 404 if the Knative Service does not exist;
//   - 503 if the root key or the Revisions are unknown.
func (s *Server) Authorize(ctx context.Context, serviceKey, key string) (status int) {
	namespace, name, _ := strings.Cut(serviceKey, "/")
	service, err := s.ServiceLister.Services(namespace).Get(name)
	if err != nil {
		return http.StatusNotFound
	}

	want := settingsroot.FromContext(s.ConfigStore.ToContext(ctx)).PollKey(namespace)
	if want == "" && key != "" {
		return http.StatusServiceUnavailable
	}
	if key != "" {
		if subtle.ConstantTimeCompare([]byte(key), []byte(want)) == 1 {
			return http.StatusOK
		}
		return http.StatusUnauthorized
	}

	hasKeyless, err := s.hasKeylessRevision(ctx, service)
	switch {
	case err != nil:
		logging.FromContext(ctx).Debugw("Failed to check a poll without a key", "service", serviceKey, "error", err)
		return http.StatusServiceUnavailable
	case hasKeyless:
		return http.StatusOK
	default:
		return http.StatusUnauthorized
	}
}

// hasKeylessRevision reports whether pods of the service can have an agent that polls without a key.
func (s *Server) hasKeylessRevision(ctx context.Context, service *servingv1.Service) (bool, error) {
	if sidecar.PollsWithoutKey(&service.Spec.Template, service) && sidecar.RoutesToLatest(service) {
		return true, nil
	}

	// A rollback changes the service's version, and so takes effect at once.
	id := service.Namespace + "/" + service.Name + "/" + service.ResourceVersion
	find, isShared := s.keyless.LoadOrStore(id, sync.OnceValues(func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
		defer cancel()
		revisions, err := s.Revisions(ctx, service)
		return slices.ContainsFunc(revisions, func(revision servingv1.Revision) bool {
			template := &sidecar.Template{ObjectMeta: revision.ObjectMeta, Spec: revision.Spec}
			return canRunPods(&revision) && sidecar.PollsWithoutKey(template, service)
		}), err
	}))
	if !isShared {
		time.AfterFunc(revisionListLifetime, func() { s.keyless.Delete(id) })
	}
	return find.(func() (bool, error))()
}

// canRunPods reports whether a Revision has pods or may get some. Knative scales one that no Route refers to down to
// zero, whatever its minimum.
func canRunPods(revision *servingv1.Revision) bool {
	return revision.GetRoutingState() != servingv1.RoutingStateReserve || ptr.Int32Value(revision.Status.ActualReplicas) > 0
}

// pollKey returns the key in an Authorization header, or an empty string. An agent's HTTP client takes the key from the
// password of its settings URL.
func pollKey(authorization string) string {
	request := http.Request{Header: http.Header{"Authorization": {authorization}}}
	_, key, _ := request.BasicAuth()
	return key
}
