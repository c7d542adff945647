/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// ListOptions select the models to list.
type ListOptions struct {
	// Namespace is empty for all namespaces.
	Namespace string
	// Selector matches the labels of the object that gives a model its name.
	Selector labels.Selector
}

// ListModels says how each model is logged, by the rules of Run. It calls no pod, and lists each resource once for all
// namespaces. It fails like Collect. Other reads that fail are in Inventory.Gaps.
func ListModels(ctx context.Context, cluster Cluster, options ListOptions, now time.Time) (*Inventory, error) {
	if options.Namespace != "" && !isNamespaceName(options.Namespace) {
		return nil, fmt.Errorf("invalid namespace %q: correct -n", options.Namespace)
	}
	all := &clusterObjects{Snapshot: Snapshot{Time: now}}
	all.Namespace = cmp.Or(options.Namespace, allNamespaces)
	all.read(newCollector(ctx, cluster))
	if err := cmp.Or(ctx.Err(), all.fatalError()); err != nil {
		return nil, err
	}

	inventory := &Inventory{Items: []ListedModel{}, Gaps: all.gaps()}
	for _, s := range all.split() {
		modelLabels := s.modelLabels()
		for _, model := range findModels(s) {
			if set := labelsOf(model, modelLabels); options.Selector.Matches(set) {
				inventory.Items = append(inventory.Items, describeModel(s, model, set))
			}
		}
	}
	return inventory, nil
}

// clusterObjects are the objects of one namespace, or of allNamespaces.
type clusterObjects struct {
	Snapshot
	services List[corev1.Service]
	// For allNamespaces, these stand in for NamespaceObject and LLMSettings.
	namespaces  List[corev1.Namespace]
	llmSettings List[corev1.ConfigMap]
}

func (o *clusterObjects) read(c *collector) {
	c.readInstallation(&o.Snapshot)
	c.readModels(&o.Snapshot)
	listSelected(c, &o.services, resource{"", "v1", "services"}, o.Namespace, withLabels("!"+serviceLabelKey))
	if o.Namespace == allNamespaces {
		list(c, &o.namespaces, resource{"", "v1", "namespaces"}, "")
		listSelected(c, &o.llmSettings, resource{"", "v1", "configmaps"}, allNamespaces,
			url.Values{"fieldSelector": {"metadata.name=" + llmConfigName}})
	}
	c.reads.Wait()
	if o.Namespace == allNamespaces {
		o.NamespaceObject.Err, o.LLMSettings.Err = o.namespaces.Err, o.llmSettings.Err
	}
}

// gaps describes the failed reads that may hide a model, a binding or a restriction.
func (o *clusterObjects) gaps() (gaps []string) {
	for _, err := range []error{
		o.NamespaceObject.Err, o.LoggerConfig.Err, o.ClusterBindings.Err, o.Bindings.Err, o.InferenceServices.Err,
		o.KnativeServices.Err, o.Revisions.Err, o.KServeServices.Err, o.LLMServices.Err, o.Deployments.Err,
		o.StatefulSets.Err, o.Pods.Err, o.services.Err,
	} {
		if err != nil {
			gaps = append(gaps, sanitize(unread(err).Message))
		}
	}
	for _, err := range slices.Concat(o.ClusterBindings.Malformed, o.Bindings.Malformed) {
		gaps = append(gaps, sanitize(err.Error()))
	}
	return gaps
}

// split returns a Snapshot for each namespace that has objects, sorted by name.
func (o *clusterObjects) split() []*Snapshot {
	snapshots := make(map[string]*Snapshot)
	in := func(namespace string) *Snapshot {
		if snapshots[namespace] == nil {
			snapshots[namespace] = o.emptySnapshot(namespace)
		}
		return snapshots[namespace]
	}
	distribute(o.InferenceServices, func(n string) *List[v1beta1.InferenceService] { return &in(n).InferenceServices })
	distribute(o.Bindings, func(n string) *List[bindingsv1beta1.LoggerBinding] { return &in(n).Bindings })
	distribute(o.KnativeServices, func(n string) *List[KnativeService] { return &in(n).KnativeServices })
	distribute(o.Revisions, func(n string) *List[Revision] { return &in(n).Revisions })
	distribute(o.LLMServices, func(n string) *List[LLMService] { return &in(n).LLMServices })
	distribute(o.KServeServices, func(n string) *List[KServeService] { return &in(n).KServeServices })
	distribute(o.Pods, func(n string) *List[corev1.Pod] { return &in(n).Pods })
	distribute(o.Deployments, func(n string) *List[appsv1.Deployment] { return &in(n).Deployments })
	distribute(o.StatefulSets, func(n string) *List[appsv1.StatefulSet] { return &in(n).StatefulSets })
	distribute(o.services, func(n string) *List[corev1.Service] { return &in(n).Destinations[n].Services })
	for i, namespace := range o.namespaces.Items {
		in(namespace.Name).NamespaceObject.Value = &o.namespaces.Items[i]
	}
	for i, configMap := range o.llmSettings.Items {
		in(configMap.Namespace).LLMSettings.Value = &o.llmSettings.Items[i]
	}
	return slices.SortedFunc(maps.Values(snapshots), func(a, b *Snapshot) int {
		return cmp.Compare(a.Namespace, b.Namespace)
	})
}

// emptySnapshot returns a Snapshot with the cluster's objects and with every error, but without a namespace's objects.
func (o *clusterObjects) emptySnapshot(namespace string) *Snapshot {
	s := o.Snapshot
	s.Namespace = namespace
	s.InferenceServices.Items, s.Bindings.Items, s.KnativeServices.Items, s.Revisions.Items = nil, nil, nil, nil
	s.LLMServices.Items, s.KServeServices.Items = nil, nil
	s.Pods.Items, s.Deployments.Items, s.StatefulSets.Items = nil, nil, nil
	s.Destinations = map[string]*NamespaceObjects{namespace: {Services: List[corev1.Service]{Err: o.services.Err}}}
	return &s
}

type objectPointer[T any] interface {
	*T
	metav1.Object
}

// distribute appends each item to the list of its namespace.
func distribute[T any, P objectPointer[T]](from List[T], listIn func(namespace string) *List[T]) {
	for i := range from.Items {
		to := listIn(P(&from.Items[i]).GetNamespace())
		to.Items = append(to.Items, from.Items[i])
	}
}

// modelLabels returns the labels of the objects that can be models, by RESOURCE/NAME.
func (s *Snapshot) modelLabels() map[string]labels.Set {
	all := make(map[string]labels.Set)
	addLabels(all, sidenoteResource, s.InferenceServices)
	addLabels(all, kserveResource, s.KServeServices)
	addLabels(all, "llmisvc", s.LLMServices)
	addLabels(all, "ksvc", s.KnativeServices)
	addLabels(all, "deployment", s.Deployments)
	addLabels(all, "statefulset", s.StatefulSets)
	addLabels(all, "pod", s.Pods)
	return all
}

func addLabels[T any, P objectPointer[T]](all map[string]labels.Set, resource string, objects List[T]) {
	for i := range objects.Items {
		object := P(&objects.Items[i])
		all[resource+"/"+object.GetName()] = object.GetLabels()
	}
}

// labelsOf returns the labels of a model. If its object is unreadable, they are those that KServe has copied from there.
func labelsOf(m *Model, all map[string]labels.Set) labels.Set {
	for _, key := range []string{m.Resource + "/" + m.Name, "ksvc/" + m.Workload, "deployment/" + m.Workload} {
		if set, exists := all[key]; exists {
			return set
		}
	}
	return nil
}
