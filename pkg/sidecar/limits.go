/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/serving/pkg/apis/autoscaling"
	"knative.dev/serving/pkg/deployment"
)

// NamespaceLimits are those of a namespace for its pods.
type NamespaceLimits struct {
	Ranges []*corev1.LimitRange
	Quotas []*corev1.ResourceQuota
	// HasRunningPods says that the quotas count pods of the model already.
	HasRunningPods bool
}

func (l NamespaceLimits) items(kind corev1.LimitType) (items []corev1.LimitRangeItem) {
	for _, limits := range l.Ranges {
		items = append(items, only(limits.Spec.Limits, func(item corev1.LimitRangeItem) bool { return item.Type == kind })...)
	}
	return items
}

// defaulted returns the resources of a container as Kubernetes completes them.
func (l NamespaceLimits) defaulted(given corev1.ResourceRequirements) corev1.ResourceRequirements {
	complete := corev1.ResourceRequirements{Requests: make(corev1.ResourceList), Limits: make(corev1.ResourceList)}
	add := func(to, from corev1.ResourceList) {
		for name, quantity := range from {
			if _, found := to[name]; !found {
				to[name] = quantity
			}
		}
	}
	add(complete.Limits, given.Limits)
	add(complete.Requests, given.Requests)
	add(complete.Requests, given.Limits)
	for _, item := range l.items(corev1.LimitTypeContainer) {
		add(complete.Limits, item.Default)
		add(complete.Requests, item.DefaultRequest)
	}
	return complete
}

// fit returns what a container with these resources needs otherwise to be within the LimitRanges.
func (l NamespaceLimits) fit(given corev1.ResourceRequirements) *corev1.ResourceRequirements {
	changed := &corev1.ResourceRequirements{Requests: make(corev1.ResourceList), Limits: make(corev1.ResourceList)}
	complete := l.defaulted(given)
	for name := range given.Requests {
		request := complete.Requests[name]
		limit, isLimited := complete.Limits[name]
		for _, item := range l.items(corev1.LimitTypeContainer) {
			if least, found := item.Min[name]; found {
				request, limit = larger(request, least), larger(limit, least)
			}
			if most, found := item.Max[name]; found {
				request, limit = smaller(request, most), smaller(limit, most)
			}
			limit = larger(limit, request)
			if ratio, found := item.MaxLimitRequestRatio[name]; found {
				least := resource.NewMilliQuantity(int64(math.Ceil(float64(limit.MilliValue())/ratio.AsApproximateFloat64())), limit.Format)
				if name != corev1.ResourceCPU {
					least.RoundUp(0)
				}
				request, isLimited = larger(request, *least), true
			}
		}
		if request.Cmp(given.Requests[name]) != 0 {
			changed.Requests[name] = request
		}
		if isLimited && limit.Cmp(given.Limits[name]) != 0 {
			changed.Limits[name] = limit
		}
	}
	return changed
}

func larger(a, b resource.Quantity) resource.Quantity {
	if a.Cmp(b) < 0 {
		return b
	}
	return a
}

func smaller(a, b resource.Quantity) resource.Quantity {
	if a.Cmp(b) > 0 {
		return b
	}
	return a
}

// refusal says why pods of an owner's template may exist in the namespace, and not with the agent. It has no numbers that
// change with each pod, because it is in a status.
func (l NamespaceLimits) refusal(owner, template *Template) error {
	without, with := l.sum(owner), l.sum(template)
	var reasons []string
	check := func(what string, name corev1.ResourceName, room resource.Quantity, pods int64) {
		least, most := without[name].DeepCopy(), with[name].DeepCopy()
		least.Mul(pods)
		most.Mul(pods)
		if least.Cmp(room) <= 0 && most.Cmp(room) > 0 {
			reasons = append(reasons, fmt.Sprintf("%s has no room for the agent beside the model (%s): raise it, or lower resources of the logger", what, name))
		}
	}
	for _, item := range l.items(corev1.LimitTypePod) {
		for name, most := range item.Max {
			check("a LimitRange for pods", "limits."+name, most, 1)
		}
	}
	agent := l.defaulted(agentOf(template).Resources)
	_, least, _ := autoscaling.MinScaleAnnotation.Get(owner.Annotations)
	replicas, _ := strconv.ParseInt(least, 10, 32)
	replicas = max(replicas, 1)
	for _, quota := range l.Quotas {
		if !countsModels(quota) {
			continue
		}
		for name, hard := range quota.Spec.Hard {
			what := "the ResourceQuota " + quota.Name
			if _, isLimited := agent.Limits[corev1.ResourceCPU]; name == corev1.ResourceLimitsCPU && !isLimited {
				reasons = append(reasons, what+" asks each container for limits.cpu: write that in resources of the logger")
			}
			room := hard.DeepCopy()
			room.Sub(quota.Status.Used[name])
			if _, isRequest := with["requests."+name]; isRequest {
				name = "requests." + name
			}
			check(what, name, room, replicas)
			if !l.HasRunningPods {
				// The next Revision starts beside this one.
				check(what, name, room, 2*replicas)
			}
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	slices.Sort(reasons)
	return errors.New(strings.Join(slices.Compact(reasons), "; "))
}

// sum returns what a pod of a template takes, by the names that a ResourceQuota has. Serving adds queue-proxy to it.
func (l NamespaceLimits) sum(template *Template) corev1.ResourceList {
	queueProxy := corev1.Container{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: deployment.QueueSidecarCPURequestDefault}}}
	total := make(corev1.ResourceList)
	for _, container := range append(slices.Clone(template.Spec.Containers), queueProxy) {
		complete := l.defaulted(container.Resources)
		for prefix, list := range map[corev1.ResourceName]corev1.ResourceList{"requests.": complete.Requests, "limits.": complete.Limits} {
			for name, quantity := range list {
				sum := total[prefix+name]
				sum.Add(quantity)
				total[prefix+name] = sum
			}
		}
	}
	return total
}

// countsModels reports whether a ResourceQuota counts the pods of a model, which run without an end and request something.
func countsModels(quota *corev1.ResourceQuota) bool {
	return quota.Spec.ScopeSelector == nil && !slices.ContainsFunc(quota.Spec.Scopes, func(scope corev1.ResourceQuotaScope) bool {
		return scope != corev1.ResourceQuotaScopeNotTerminating && scope != corev1.ResourceQuotaScopeNotBestEffort
	})
}
