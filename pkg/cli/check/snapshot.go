/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/version"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// Options select what to check.
type Options struct {
	// Namespace is the namespace of the models.
	Namespace string
	// Name is NAME or RESOURCE/NAME of one model. Empty selects all.
	Name string
	// Triggers names the Triggers that must match.
	Triggers []string
	// MaxPods is the number of pods whose agent is asked for its status. 0 means DefaultMaxPods.
	MaxPods int
}

// Snapshot is everything that the steps know about a cluster.
type Snapshot struct {
	Options
	// Time is when the snapshot was taken.
	Time time.Time

	// Models are the models that Options.Name selects.
	Models []*Model
	// otherNames are the names of all models, for a suggestion if Options.Name selects none.
	otherNames []string

	Version Item[version.Info]
	// Groups are the API groups of the cluster. It is nil if they could not be read.
	Groups []string
	// System lists the Deployments of Sidenote, Knative and KServe.
	System List[appsv1.Deployment]
	// ServingConfig is Knative Serving's ConfigMap config-deployment. It is read only if a Revision is to log in
	// queue-proxy.
	ServingConfig Item[corev1.ConfigMap]
	// LoggerConfig is the ConfigMap config-logger in Sidenote's namespace. config has it, or else the defaults.
	LoggerConfig    Item[config.Logger]
	config          *config.Config
	ClusterBindings List[bindingsv1beta1.ClusterLoggerBinding]
	NamespaceObject Item[corev1.Namespace]
	// The objects of Options.Namespace that the control plane reads or writes.
	InferenceServices List[v1beta1.InferenceService]
	Bindings          List[bindingsv1beta1.LoggerBinding]
	KnativeServices   List[KnativeService]
	// Revisions lists the namespace's Revisions, except those that no Route refers to any longer.
	Revisions List[Revision]

	// KServe's LLMInferenceServices of Options.Namespace, and the ConfigMap that their agents follow.
	LLMServices List[LLMService]
	LLMSettings Item[corev1.ConfigMap]

	// The other objects of Options.Namespace. Deployments omits the ones that Knative creates for Revisions.
	Pods           List[corev1.Pod]
	Deployments    List[appsv1.Deployment]
	StatefulSets   List[appsv1.StatefulSet]
	KServeServices List[KServeService]
	// KServeConfigs lists the ConfigMaps named inferenceservice-config in all namespaces.
	KServeConfigs List[corev1.ConfigMap]

	// Destinations holds the objects that events pass through, for the namespaces of the models, sinks and subscribers.
	Destinations map[string]*NamespaceObjects
	// FilterLog holds the subscriber failures that an in-memory Broker has logged. It is empty for other sinks.
	FilterLog FilterLog

	// bindings combines Bindings and ClusterBindings. findModels sets it.
	bindings selection.Namespace
	// These index Revisions and Pods. findModels sets them.
	revisionsByName map[string]*Revision
	podsByRevision  map[string][]*corev1.Pod
	terminatingPods []*corev1.Pod
}

func (s *Snapshot) indexRevisions() {
	s.revisionsByName = make(map[string]*Revision)
	for i := range s.Revisions.Items {
		s.revisionsByName[s.Revisions.Items[i].Name] = &s.Revisions.Items[i]
	}
	s.podsByRevision, s.terminatingPods = make(map[string][]*corev1.Pod), nil
	for i := range s.Pods.Items {
		pod := &s.Pods.Items[i]
		revision := pod.Labels[revisionLabelKey]
		s.podsByRevision[revision] = append(s.podsByRevision[revision], pod)
		if pod.DeletionTimestamp != nil {
			s.terminatingPods = append(s.terminatingPods, pod)
		}
	}
}

// List is the outcome of listing a resource. A step must not conclude anything from Items if Err is set.
type List[T any] struct {
	Items []T
	// Malformed names the items that are decoded only in part. Only listEach keeps such items.
	Malformed []malformedError
	// IsAbsent is true if the cluster does not have the resource, because its CRD is not installed. Err is then nil.
	IsAbsent bool
	// Err is why the read failed. [unread] turns it into a result.
	Err error
}

// Item is the outcome of getting one object. Both fields are nil if it does not exist.
type Item[T any] struct {
	Value *T
	// Err is why the read failed. [unread] turns it into a result.
	Err error
}
