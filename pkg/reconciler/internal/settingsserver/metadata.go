/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/metadatastore"
)

const (
	// maxUnroutedRevisions bounds the size of the settings. Besides the Revisions that the traffic names, the settings
	// cover only the newest ones, whose pods may still be draining.
	maxUnroutedRevisions = 20
	// resyncDelayPerService limits the CPU time spent on resyncs, each of which builds the settings of every service.
	resyncDelayPerService = 5 * time.Millisecond
)

// storedInput returns the input for the stored metadata of a Knative Service's Revisions.
func (s *Server) storedInput(service *servingv1.Service) input {
	query := Query{
		Resource:      appsv1.SchemeGroupVersion.WithResource("controllerrevisions"),
		Namespace:     service.Namespace,
		LabelSelector: metadatastore.ServiceLabelKey + "=" + service.Name,
	}
	return newInput(query, func() []metav1.Object { return s.MetadataStore.Objects(service) })
}

// olderRevisions returns the part of settings that gives the Revisions other than the latest one their metadata.
func (s *Server) olderRevisions(service *servingv1.Service, settings *agentconfig.Settings) *agentconfig.Older {
	isRouted := make(map[string]bool)
	for _, target := range slices.Concat(service.Spec.Traffic, service.Status.Traffic) {
		isRouted[target.RevisionName] = true
	}
	objects := s.MetadataStore.Objects(service)
	slices.SortFunc(objects, func(a, b metav1.Object) int {
		return b.GetCreationTimestamp().Compare(a.GetCreationTimestamp().Time)
	})

	older := &agentconfig.Older{Attributes: settings.ListedAttributes(), Metadata: map[string]map[string]string{}}
	for i, object := range objects {
		revision, metadata := metadatastore.Decode(object)
		if i < maxUnroutedRevisions || isRouted[revision] {
			older.Metadata[revision] = settings.FilterMetadata(metadata, older.Attributes)
		}
	}
	return older
}

// Reconcile stores the metadata of the latest Revision of the Knative Service with the key "namespace/name", if that
// metadata has changed. It implements controller.Reconciler.
func (s *Server) Reconcile(ctx context.Context, key string) error {
	name, _ := cache.ParseObjectName(key) // The informer made the key.
	service, err := s.ServiceLister.Services(name.Namespace).Get(name.Name)
	if err != nil || service.DeletionTimestamp != nil || !sidecar.HasAgent(&service.Spec.Template) {
		return nil //nolint:nilerr // A lister fails only if the object does not exist.
	}

	settings, inputs, err := s.buildSettings(ctx, service, make(v1beta1.Problems))
	if settings == nil || settings.Off || settings.Revision == NoRevision {
		return err
	}
	metadata := settings.MetadataToStore()
	initial := sidecar.InitialMetadata(&service.Spec.Template)
	if maps.Equal(metadata, s.MetadataStore.Get(service.Namespace, settings.Revision, initial)) {
		return nil
	}

	// Every replica stores metadata, so one with a lagging cache must not overwrite newer values.
	if err := s.confirm(ctx, inputs, nil); err != nil {
		return err
	}
	return s.MetadataStore.Put(ctx, service, settings.Revision, metadata)
}

// storeMetadata calls Reconcile for each Knative Service whose settings may have changed, until ctx is done. Polls
// cannot do that, because a Revision may be scaled to zero. Nor can the reconcilers of bindings, because they wait for
// up to minutes, in which a new Revision could become the latest one.
func (s *Server) storeMetadata(ctx context.Context, services cache.SharedInformer) {
	// At the level info, each resync would log a line for every Knative Service.
	logger := logging.FromContext(ctx).WithOptions(zap.IncreaseLevel(zap.WarnLevel))
	impl := controller.NewContext(ctx, s, controller.ControllerOptions{WorkQueueName: "RevisionMetadata", Logger: logger})
	resyncedVersion := s.inputVersion.Load()
	services.AddEventHandler(controller.HandleAll(impl.Enqueue))
	go func() { _ = impl.RunContext(ctx, 1) }() // Only leader election can fail, and it is not used.

	for {
		serviceCount := len(services.GetStore().ListKeys())
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(time.Second, time.Duration(serviceCount)*resyncDelayPerService)):
		}
		if version := s.inputVersion.Load(); version != resyncedVersion {
			resyncedVersion = version
			impl.GlobalResync(services)
		}
	}
}
