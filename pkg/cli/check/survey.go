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

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// Survey holds the objects of one namespace or of all. It lists each resource once, and calls no pod.
type Survey struct {
	Snapshot
	// Namespaces lists all namespaces. [SurveyModels] does not read them for a single namespace.
	Namespaces List[corev1.Namespace]
	// Gaps describes the failed reads that may hide a model, a binding or a restriction.
	Gaps []string

	services List[corev1.Service]
	// llmSettings replaces LLMSettings if the survey covers all namespaces.
	llmSettings List[corev1.ConfigMap]
}

// SurveyModels reads what [Snapshot.Coverage] needs. namespace is empty for all namespaces. It fails like [Collect].
func SurveyModels(ctx context.Context, cluster Cluster, namespace string, now time.Time) (*Survey, error) {
	if namespace != "" && !isNamespaceName(namespace) {
		return nil, fmt.Errorf("invalid namespace %q: correct -n", namespace)
	}
	v := &Survey{Snapshot: Snapshot{Time: now}}
	v.Namespace = cmp.Or(namespace, allNamespaces)

	c := newCollector(ctx, cluster)
	c.readInstallation(&v.Snapshot)
	c.readModels(&v.Snapshot)
	listSelected(c, &v.services, resource{"", "v1", "services"}, v.Namespace, withLabels("!"+serviceLabelKey))
	if v.Namespace == allNamespaces {
		list(c, &v.Namespaces, resource{"", "v1", "namespaces"}, "")
		listSelected(c, &v.llmSettings, resource{"", "v1", "configmaps"}, allNamespaces,
			url.Values{"fieldSelector": {"metadata.name=" + llmConfigName}})
	}
	c.reads.Wait()
	if v.Namespace == allNamespaces {
		v.NamespaceObject.Err, v.LLMSettings.Err = v.Namespaces.Err, v.llmSettings.Err
	}
	if err := cmp.Or(ctx.Err(), v.fatalError()); err != nil {
		return nil, err
	}
	v.Gaps = v.findGaps()
	return v, nil
}

// SurveyBindings reads only what decides the settings of sidecars. namespace is empty for all namespaces. It fails if
// the Knative Services cannot be listed, or if ctx is done.
func SurveyBindings(ctx context.Context, cluster Cluster, namespace string) (*Survey, error) {
	v := new(Survey)
	v.Namespace = cmp.Or(namespace, allNamespaces)

	c := newCollector(ctx, cluster)
	c.readInstallation(&v.Snapshot)
	c.readManagedModels(&v.Snapshot)
	list(c, &v.Namespaces, resource{"", "v1", "namespaces"}, "")
	c.reads.Wait()
	v.NamespaceObject.Err = v.Namespaces.Err

	// This one matters only to the limits of maxPayloadBytes and resources, so its defaults will do.
	agent := readConfig(c, &v.Snapshot, config.AgentConfigName, config.NewAgentFromConfigMap)
	v.config.Agent = cmp.Or(agent.Value, v.config.Agent)
	if err := cmp.Or(ctx.Err(), v.KnativeServices.Err); err != nil {
		return nil, err
	}

	v.Gaps = v.findGaps()
	for _, err := range v.InferenceServices.Malformed {
		v.Gaps = append(v.Gaps, sanitize(err.Error()))
	}
	if v.Bindings.IsAbsent {
		v.Gaps = append(v.Gaps, "the control plane is not installed")
	}
	return v, nil
}

// Config returns the configuration of the control plane, with the defaults for what could not be read.
func (v *Survey) Config() *config.Config {
	return v.config
}

func (v *Survey) findGaps() (gaps []string) {
	for _, err := range []error{
		v.NamespaceObject.Err, v.LoggerConfig.Err, v.ClusterBindings.Err, v.Bindings.Err, v.InferenceServices.Err,
		v.KnativeServices.Err, v.Revisions.Err, v.KServeServices.Err, v.LLMServices.Err, v.Deployments.Err,
		v.StatefulSets.Err, v.Pods.Err, v.services.Err,
	} {
		if err != nil {
			gaps = append(gaps, sanitize(unread(err).Message))
		}
	}
	for _, err := range slices.Concat(v.ClusterBindings.Malformed, v.Bindings.Malformed) {
		gaps = append(gaps, sanitize(err.Error()))
	}
	return gaps
}

// Split returns a Snapshot for each namespace that has objects, sorted by name.
func (v *Survey) Split() []*Snapshot {
	snapshots := make(map[string]*Snapshot)
	in := func(namespace string) *Snapshot {
		if snapshots[namespace] == nil {
			snapshots[namespace] = v.emptySnapshot(namespace)
		}
		return snapshots[namespace]
	}
	distribute(v.InferenceServices, func(n string) *List[v1beta1.InferenceService] { return &in(n).InferenceServices })
	distribute(v.Bindings, func(n string) *List[bindingsv1beta1.LoggerBinding] { return &in(n).Bindings })
	distribute(v.KnativeServices, func(n string) *List[KnativeService] { return &in(n).KnativeServices })
	distribute(v.Revisions, func(n string) *List[Revision] { return &in(n).Revisions })
	distribute(v.LLMServices, func(n string) *List[LLMService] { return &in(n).LLMServices })
	distribute(v.KServeServices, func(n string) *List[KServeService] { return &in(n).KServeServices })
	distribute(v.Pods, func(n string) *List[corev1.Pod] { return &in(n).Pods })
	distribute(v.Deployments, func(n string) *List[appsv1.Deployment] { return &in(n).Deployments })
	distribute(v.StatefulSets, func(n string) *List[appsv1.StatefulSet] { return &in(n).StatefulSets })
	distribute(v.services, func(n string) *List[corev1.Service] { return &in(n).Destinations[n].Services })
	for i, namespace := range v.Namespaces.Items {
		in(namespace.Name).NamespaceObject.Value = &v.Namespaces.Items[i]
	}
	for i, configMap := range v.llmSettings.Items {
		in(configMap.Namespace).LLMSettings.Value = &v.llmSettings.Items[i]
	}
	return slices.SortedFunc(maps.Values(snapshots), func(a, b *Snapshot) int {
		return cmp.Compare(a.Namespace, b.Namespace)
	})
}

// emptySnapshot returns a Snapshot with the cluster's objects and with every error, but without a namespace's objects.
func (v *Survey) emptySnapshot(namespace string) *Snapshot {
	s := v.Snapshot
	s.Namespace = namespace
	s.InferenceServices.Items, s.Bindings.Items, s.KnativeServices.Items, s.Revisions.Items = nil, nil, nil, nil
	s.LLMServices.Items, s.KServeServices.Items = nil, nil
	s.Pods.Items, s.Deployments.Items, s.StatefulSets.Items = nil, nil, nil
	s.Destinations = map[string]*NamespaceObjects{namespace: {Services: List[corev1.Service]{Err: v.services.Err}}}
	return &s
}

type objectPointer[T any] interface {
	*T
	metav1.Object
}

// distribute adds each item to the list of its namespace. The API server sorts the items by namespace, so that list can
// usually be a part of from instead of a copy.
func distribute[T any, P objectPointer[T]](from List[T], listIn func(namespace string) *List[T]) {
	for rest := from.Items; len(rest) > 0; {
		namespace, end := P(&rest[0]).GetNamespace(), 1
		for end < len(rest) && P(&rest[end]).GetNamespace() == namespace {
			end++
		}
		if to := listIn(namespace); to.Items == nil {
			to.Items = slices.Clip(rest[:end])
		} else {
			to.Items = append(to.Items, rest[:end]...)
		}
		rest = rest[end:]
	}
}
