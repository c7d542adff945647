/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package settingsserver makes the documents that running agents follow, and answers the agents that ask for them.
package settingsserver

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	namespaceinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	pkgreconciler "knative.dev/pkg/reconciler"
	"knative.dev/pkg/resolver"
	"knative.dev/pkg/tracker"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	clusterinformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/clusterloggerbinding"
	loggerbindinginformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/servicecache"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

const (
	// address is that of the port "settings" in the Deployments.
	address = ":8081"
	// timeout bounds the time to read a request, and to write an answer. More than maxRequests at a time are refused.
	timeout     = 5 * time.Second
	maxRequests = 1000
	// forever is the time for which a sink is tracked.
	forever = 100 * 365 * 24 * time.Hour
)

// NoRevision is no name of a Revision: those begin with that of their Knative Service and a dash.
const NoRevision = "none"

// SettingsFunc returns what the agents of a Knative Service follow, or nil if they keep what they have. Without a Revision,
// the metadata are those of the latest one.
type SettingsFunc func(context.Context, *Builder, *servingv1.Service, v1beta1.Problems) (*agentconfig.Settings, error)

// Server answers agents, from the caches of its process. So each replica of a controller has one.
type Server struct {
	Config   pkgreconciler.ConfigStore
	Services servingv1listers.ServiceLister
	Builder  *Builder
	Source   SettingsFunc

	changes atomic.Int64
	making  sync.Mutex
	synced  []cache.InformerSynced
}

// New returns a Server of the injected informers. The documents also follow from the objects of more informers.
func New(ctx context.Context, watcher configmap.Watcher, source SettingsFunc, more ...cache.SharedIndexInformer) *Server {
	services := servicecache.Follow(ctx)
	s := &Server{Services: services.Lister(), Source: source, synced: []cache.InformerSynced{services.Informer().HasSynced}}
	// Replicas count from different numbers, so they have no tag in common.
	s.changes.Store(time.Now().UnixNano())
	s.Config = knativeconfig.NewStore(ctx, watcher, s.changed)
	trust, err := WatchTrustBundles(ctx, s.changed)
	if err != nil {
		logging.FromContext(ctx).Fatalw("Failed to follow the cluster's trust bundles", "error", err)
	}
	sinks := observed{tracker.New(func(types.NamespacedName) { s.changed() }, forever)}
	s.Builder = &Builder{Resolver: resolver.NewURIResolverFromTracker(ctx, sinks), Trust: trust}
	follow := func(informer cache.SharedIndexInformer, handler cache.ResourceEventHandler) {
		informer.AddEventHandler(handler)
		s.synced = append(s.synced, informer.HasSynced)
	}
	decides := binding.SelectionChangeHandler(func(metav1.Object) { s.changed() })
	follow(loggerbindinginformer.Get(ctx).Informer(), decides)
	follow(clusterinformer.Get(ctx).Informer(), decides)
	follow(namespaceinformer.Get(ctx).Informer(), decides)
	for _, informer := range more {
		follow(informer, controller.HandleAll(func(any) { s.changed() }))
	}
	return s
}

// Start answers agents from the time when the caches are full until ctx is done.
func (s *Server) Start(ctx context.Context) {
	logger := logging.FromContext(ctx)
	// Of ten thousand agents, a thousand ask each second. This server takes two thirds of the CPU time of net/http, and open
	// connections would take more memory than all caches.
	server := &fasthttp.Server{
		Handler: func(r *fasthttp.RequestCtx) {
			status, tag, document := s.Lookup(ctx, strings.TrimPrefix(string(r.Path()), "/"), string(r.Request.Header.Peek("If-None-Match")))
			r.SetStatusCode(status)
			r.Response.Header.Set("ETag", tag)
			r.SetBody(document)
		},
		Logger: zap.NewStdLog(logger.Desugar()), GetOnly: true, DisableKeepalive: true, SecureErrorLogMessage: true,
		ReadTimeout: timeout, WriteTimeout: timeout, Concurrency: maxRequests,
	}
	go func() {
		if !cache.WaitForCacheSync(ctx.Done(), s.synced...) {
			return
		}
		// Connections end at once, so none has to be kept alive.
		listener, err := (&net.ListenConfig{KeepAlive: -1}).Listen(ctx, "tcp", address)
		if err == nil {
			context.AfterFunc(ctx, func() { listener.Close() })
			err = server.Serve(listener)
		}
		if err != nil && ctx.Err() == nil {
			logger.Errorw("Failed to answer agents", "error", err)
		}
	}()
}

// changed says that something has changed that documents follow from, other than the Knative Service itself.
func (s *Server) changed() { s.changes.Add(1) }

// observed has one observer of all sinks: a new one would say that a sink has changed.
type observed struct{ tracker.Interface }

// TrackReference implements tracker.Interface.
func (o observed) TrackReference(sink tracker.Reference, _ any) error {
	return o.Interface.TrackReference(sink, new(servingv1.Service))
}

// Lookup returns the status, the tag and the document for the agents of a Knative Service, which is named as namespace/name.
// The tag says what a document was made of, and not what it has. So nothing is made or kept for an agent that gives the
// present one.
func (s *Server) Lookup(ctx context.Context, of, given string) (status int, tag string, document []byte) {
	// What changes from here on gives another tag.
	changes := s.changes.Load()
	namespace, name, _ := strings.Cut(of, "/")
	service, err := s.Services.Services(namespace).Get(name)
	if err != nil {
		return http.StatusNotFound, "", nil
	}
	tag = fmt.Sprintf(`"%s-%x"`, service.ResourceVersion, changes)
	// Nobody says when the kind of a sink appears, because Eventing is installed later.
	untilRetry := fmt.Sprintf(`"%s-%x-%d"`, service.ResourceVersion, changes, time.Now().Unix()/60)
	if given == tag || given == untilRetry {
		return http.StatusNotModified, given, nil
	}
	settings, isTemporary, err := s.make(ctx, service)
	switch {
	case err != nil:
		logging.FromContext(ctx).Errorw("Failed to make the settings of agents", "service", of, "error", err)
		return http.StatusServiceUnavailable, "", nil
	case settings == nil:
		return http.StatusNotFound, "", nil
	case isTemporary:
		tag = untilRetry
	}
	return http.StatusOK, tag, settings.Marshal()
}

// make returns the settings for a Knative Service, or nil, and whether a sink may get an address later. It makes one at a time,
// because to look for a kind that isn't there asks the API server.
//
// Metadata belong to the latest Revision. The others keep what they had, so the events of a canary never have the
// metadata of the other model.
func (s *Server) make(ctx context.Context, service *servingv1.Service) (settings *agentconfig.Settings, isTemporary bool, err error) {
	s.making.Lock()
	defer s.making.Unlock()
	problems := make(v1beta1.Problems)
	settings, err = s.Source(s.Config.ToContext(ctx), s.Builder, service, problems)
	if settings == nil || err != nil {
		return nil, false, err
	}
	if settings.Revision == "" {
		settings.Revision = sidecar.LatestRevision(service)
	}
	if settings.Revision == "" || settings.Revision == NoRevision {
		settings.Revision, settings.Metadata = NoRevision, nil
	}
	return settings, problems.AreTransient(), nil
}
