/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/pkg/kmap"
	"knative.dev/serving/pkg/apis/autoscaling"
	"knative.dev/serving/pkg/apis/serving"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// The prefixes of resource names in a ResourceQuota, as in "requests.cpu".
const (
	requestsPrefix = "requests."
	limitsPrefix   = "limits."
)

// NamespaceLimits holds the constraints that a namespace puts on the resources of its pods.
type NamespaceLimits struct {
	Ranges []*corev1.LimitRange
	Quotas []*corev1.ResourceQuota
	// HasRunningPods is true if the usage in Quotas already includes pods of the model.
	HasRunningPods bool
	// QueueProxy are the resources of the container that Knative Serving adds to each pod.
	QueueProxy corev1.ResourceRequirements
}

// forTemplate applies the annotations with which a template overrides the resources of queue-proxy.
func (l NamespaceLimits) forTemplate(template *Template) NamespaceLimits {
	requests, limits := make(corev1.ResourceList), make(corev1.ResourceList)
	for name, keys := range queueProxyAnnotations {
		for i, list := range []corev1.ResourceList{requests, limits} {
			if quantity, err := resource.ParseQuantity(keys[i].Value(template.Annotations)); err == nil {
				list[name] = quantity
			}
		}
	}
	copyMissing(requests, l.QueueProxy.Requests)
	copyMissing(limits, l.QueueProxy.Limits)
	l.QueueProxy = corev1.ResourceRequirements{Requests: requests, Limits: limits}
	return l
}

// queueProxyAnnotations has the annotations for the request and for the limit of each resource.
var queueProxyAnnotations = map[corev1.ResourceName][2]kmap.KeyPriority{
	corev1.ResourceCPU: {serving.QueueSidecarCPUResourceRequestAnnotation, serving.QueueSidecarCPUResourceLimitAnnotation},
	corev1.ResourceMemory: {
		serving.QueueSidecarMemoryResourceRequestAnnotation, serving.QueueSidecarMemoryResourceLimitAnnotation,
	},
	corev1.ResourceEphemeralStorage: {
		serving.QueueSidecarEphemeralStorageResourceRequestAnnotation,
		serving.QueueSidecarEphemeralStorageResourceLimitAnnotation,
	},
}

func (l NamespaceLimits) limitRangeItems(limitType corev1.LimitType) []corev1.LimitRangeItem {
	var items []corev1.LimitRangeItem
	for _, limitRange := range l.Ranges {
		for _, item := range limitRange.Spec.Limits {
			if item.Type == limitType {
				items = append(items, item)
			}
		}
	}
	return items
}

// withDefaults returns a container's resources after defaulting by Kubernetes: a missing request defaults to the
// explicit limit, and anything still missing comes from the LimitRanges.
func (l NamespaceLimits) withDefaults(resources corev1.ResourceRequirements) corev1.ResourceRequirements {
	result := corev1.ResourceRequirements{Requests: make(corev1.ResourceList), Limits: make(corev1.ResourceList)}
	copyMissing(result.Limits, resources.Limits)
	copyMissing(result.Requests, resources.Requests)
	copyMissing(result.Requests, resources.Limits)
	for _, item := range l.limitRangeItems(corev1.LimitTypeContainer) {
		copyMissing(result.Limits, item.Default)
		copyMissing(result.Requests, item.DefaultRequest)
	}
	return result
}

// copyMissing copies the entries of src that dst does not have.
func copyMissing(dst, src corev1.ResourceList) {
	for name, quantity := range src {
		if _, found := dst[name]; !found {
			dst[name] = quantity
		}
	}
}

// limitRangeOverrides returns the requests and limits that must be overridden for a container with the given resources
// to satisfy the LimitRanges. It ignores a resource, such as CPU, for which the container has no request.
func (l NamespaceLimits) limitRangeOverrides(resources corev1.ResourceRequirements) *corev1.ResourceRequirements {
	overrides := &corev1.ResourceRequirements{Requests: make(corev1.ResourceList), Limits: make(corev1.ResourceList)}
	effective := l.withDefaults(resources)

	for name := range resources.Requests {
		request := effective.Requests[name]
		limit, needsLimit := effective.Limits[name]
		for _, item := range l.limitRangeItems(corev1.LimitTypeContainer) {
			request = clampToRange(request, name, item)
			limit = maxQuantity(clampToRange(limit, name, item), request)
			if maxRatio, found := item.MaxLimitRequestRatio[name]; found {
				request = maxQuantity(request, minRequestForRatio(name, limit, maxRatio))
				needsLimit = true
			}
		}

		if request.Cmp(resources.Requests[name]) != 0 {
			overrides.Requests[name] = request
		}
		if needsLimit && limit.Cmp(resources.Limits[name]) != 0 {
			overrides.Limits[name] = limit
		}
	}
	return overrides
}

// restrictsMemoryLimit reports whether the namespace penalizes a high memory limit on the agent. That is the case if a
// ResourceQuota counts limits.memory, or if a LimitRange would reject the limit or require a higher request for it. In
// any other namespace a high limit is harmless, because the scheduler reserves only the request.
func (l NamespaceLimits) restrictsMemoryLimit(
	userContainers []corev1.Container, agent corev1.ResourceRequirements,
) bool {
	const memory = corev1.ResourceMemory

	for _, quota := range l.Quotas {
		// Unlike matchScopes, assume that a quota applies unless its scope is Terminating. A needlessly small
		// memory limit does less harm than a pod that the quota rejects.
		_, countsLimits := quota.Spec.Hard[corev1.ResourceLimitsMemory]
		if countsLimits && !slices.Contains(quota.Spec.Scopes, corev1.ResourceQuotaScopeTerminating) {
			return true
		}
	}

	usage := l.podUsage(append(slices.Clone(userContainers), corev1.Container{Resources: agent}))
	podLimit := usage[corev1.ResourceLimitsMemory]
	podRequest := usage[corev1.ResourceRequestsMemory]
	for _, item := range l.limitRangeItems(corev1.LimitTypePod) {
		if podMax, found := item.Max[memory]; found && podLimit.Cmp(podMax) > 0 {
			return true
		}
		maxRatio, found := item.MaxLimitRequestRatio[memory]
		if found && podRequest.Cmp(minRequestForRatio(memory, podLimit, maxRatio)) < 0 {
			return true
		}
	}

	overrides := l.limitRangeOverrides(agent)
	_, changesLimit := overrides.Limits[memory]
	_, changesRequest := overrides.Requests[memory]
	return changesLimit || changesRequest
}

// clampToRange clamps a quantity to the minimum and maximum that item sets for the named resource, if any.
func clampToRange(quantity resource.Quantity, name corev1.ResourceName, item corev1.LimitRangeItem) resource.Quantity {
	if lowerBound, found := item.Min[name]; found && quantity.Cmp(lowerBound) < 0 {
		quantity = lowerBound
	}
	if upperBound, found := item.Max[name]; found && quantity.Cmp(upperBound) > 0 {
		quantity = upperBound
	}
	return quantity
}

// minRequestForRatio returns the smallest request for which limit/request does not exceed maxRatio. Requests for
// resources other than CPU are rounded up to a whole number.
func minRequestForRatio(name corev1.ResourceName, limit, maxRatio resource.Quantity) resource.Quantity {
	milliValue := math.Ceil(float64(limit.MilliValue()) / maxRatio.AsApproximateFloat64())
	request := resource.NewMilliQuantity(int64(milliValue), limit.Format)
	if name != corev1.ResourceCPU {
		request.RoundUp(0)
	}
	return *request
}

func maxQuantity(a, b resource.Quantity) resource.Quantity {
	if a.Cmp(b) < 0 {
		return b
	}
	return a
}

// checkCapacity returns an error if the namespace admits the pods of userTemplate but would reject the pods of
// injectedTemplate. The error goes into a status, so it omits usage figures, which change with every pod. It checks
// the quotas for which matchScopes returns scope.
func (l NamespaceLimits) checkCapacity(userTemplate, injectedTemplate *Template, scope scopeMatch) error {
	l = l.forTemplate(userTemplate)
	check := capacityCheck{
		withoutAgent: l.podUsage(userTemplate.Spec.Containers),
		withAgent:    l.podUsage(injectedTemplate.Spec.Containers),
		violations:   make(map[string]string),
	}

	for _, item := range l.limitRangeItems(corev1.LimitTypePod) {
		for name, podMax := range item.Max {
			check.requireFit("a LimitRange for pods", limitsPrefix+name, podMax, 1)
		}
	}

	replicas := minReplicas(userTemplate)
	agentResources := l.withDefaults(findAgentContainer(injectedTemplate).Resources)
	_, agentHasCPULimit := agentResources.Limits[corev1.ResourceCPU]
	for _, quota := range l.Quotas {
		if matchScopes(quota, &userTemplate.Spec.PodSpec) != scope {
			continue
		}
		constraint := "ResourceQuota " + quota.Name
		for name, hardLimit := range quota.Spec.Hard {
			if name == corev1.ResourceLimitsCPU && !agentHasCPULimit {
				check.violations[constraint+" requires limits.cpu on every container"] = "set it in the logger's resources"
			}

			available := hardLimit.DeepCopy()
			available.Sub(quota.Status.Used[name])
			// In a quota, "cpu" is short for "requests.cpu".
			if _, isShortName := check.withAgent[requestsPrefix+name]; isShortName {
				name = requestsPrefix + name
			}
			check.requireFit(constraint, name, available, replicas)
			if !l.HasRunningPods {
				// Also check for twice the replicas, because a rollout runs two Revisions at once. The model has no pods yet,
				// so the quota's current usage includes neither Revision.
				check.requireFit(constraint, name, available, 2*replicas)
			}
		}
	}
	return check.err()
}

// capacityCheck collects the constraints that a pod exceeds only because of the agent.
type capacityCheck struct {
	// withoutAgent and withAgent are the usage of one pod, keyed by ResourceQuota resource name.
	withoutAgent corev1.ResourceList
	withAgent    corev1.ResourceList

	// violations maps each message to its remedy.
	violations map[string]string
}

// requireFit records a violation if the given number of pods fit into available without the agent, but not with it.
func (c *capacityCheck) requireFit(
	constraint string, name corev1.ResourceName, available resource.Quantity, pods int64,
) {
	fits := func(podUsage corev1.ResourceList) bool {
		total := podUsage[name].DeepCopy()
		total.Mul(pods)
		return total.Cmp(available) <= 0
	}
	if fits(c.withoutAgent) && !fits(c.withAgent) {
		message := fmt.Sprintf("injecting the sidecar would exceed %s (%s)", constraint, name)
		c.violations[message] = "raise it, or lower the logger's resources"
	}
}

// err returns the distinct violations in a stable order, or nil if there are none.
func (c *capacityCheck) err() error {
	if len(c.violations) == 0 {
		return nil
	}
	messages := slices.Sorted(maps.Keys(c.violations))
	var remedies []string
	for _, message := range messages {
		remedies = append(remedies, c.violations[message])
	}
	return fixable.Error{Message: strings.Join(messages, "; "), Remedy: strings.Join(slices.Compact(remedies), "; ")}
}

// minReplicas returns the min-scale annotation of a template, but at least 1.
func minReplicas(template *Template) int64 {
	_, value, _ := autoscaling.MinScaleAnnotation.Get(template.Annotations)
	replicas, _ := strconv.ParseInt(value, 10, 32)
	return max(replicas, 1)
}

// podUsage returns the total requests and limits of a pod's containers, keyed by ResourceQuota resource name. It
// includes the queue-proxy container that Knative Serving adds.
func (l NamespaceLimits) podUsage(containers []corev1.Container) corev1.ResourceList {
	usage := make(corev1.ResourceList)
	for _, container := range append(slices.Clone(containers), corev1.Container{Resources: l.QueueProxy}) {
		resources := l.withDefaults(container.Resources)
		addUsage(usage, requestsPrefix, resources.Requests)
		addUsage(usage, limitsPrefix, resources.Limits)
	}
	return usage
}

func addUsage(usage corev1.ResourceList, prefix corev1.ResourceName, list corev1.ResourceList) {
	for name, quantity := range list {
		total := usage[prefix+name]
		total.Add(quantity)
		usage[prefix+name] = total
	}
}
