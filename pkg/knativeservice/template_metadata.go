/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"knative.dev/serving/pkg/apis/autoscaling"
	knativeserving "knative.dev/serving/pkg/apis/serving"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// knativePrefixes begin the annotations that Knative reads from a Revision or
// its pods. All others of Knative's stay on the InferenceService.
var knativePrefixes = []string{
	autoscaling.GroupName + "/",
	"queue.sidecar." + knativeserving.GroupName + "/",
	"features.knative.dev/",
}

// keptDomains are the domains of annotations and labels that mean something on the InferenceService alone.
var keptDomains = []string{"knative.dev", serving.GroupName, "kserve.io", "kubectl.kubernetes.io"}

// staysWithOwner reports whether an annotation or a label doesn't go to the template.
func staysWithOwner(key string) bool {
	domain, _, hasDomain := strings.Cut(key, "/")
	return hasDomain && slices.ContainsFunc(keptDomains, func(kept string) bool {
		return domain == kept || strings.HasSuffix(domain, "."+kept)
	})
}

// templateAnnotations returns the annotations of the template: the owner's, and what Knative reads there.
func templateAnnotations(c Component) map[string]string {
	annotations := knativeAnnotations(c)
	for key, value := range c.InferenceService.Annotations {
		if !staysWithOwner(key) {
			annotations[key] = value
		}
	}
	return annotations
}

// knativeAnnotations returns the annotations that Knative reads from a template.
func knativeAnnotations(c Component) map[string]string {
	annotations := make(map[string]string)
	for key, value := range c.InferenceService.Annotations {
		if readByKnative(key) {
			annotations[key] = value
		}
	}
	if replicas := c.Spec.MinReplicas; replicas != nil {
		annotations[autoscaling.MinScaleAnnotationKey] = strconv.Itoa(int(*replicas))
	}
	if replicas := c.Spec.MaxReplicas; replicas != nil {
		annotations[autoscaling.MaxScaleAnnotationKey] = strconv.Itoa(int(*replicas))
	}
	if target := c.Spec.ScaleTarget; target != nil {
		annotations[autoscaling.TargetAnnotationKey] = strconv.Itoa(int(*target))
	}
	if metric := c.Spec.ScaleMetric; metric != "" {
		annotations[autoscaling.MetricAnnotationKey] = string(metric)
	}
	return annotations
}

// templateLabels returns the labels of the template: the owner's, and ours.
func templateLabels(c Component) map[string]string {
	labels := c.labels()
	for key, value := range c.InferenceService.Labels {
		if !staysWithOwner(key) {
			labels[key] = value
		}
	}
	return labels
}

// TemplatesEquivalent reports whether an owner changed nothing of a component that needs a Revision: the model's part, and what
// Knative reads. Tools write other annotations and labels with each release, and pods get those with their next
// Revision.
func TemplatesEquivalent(ctx context.Context, a, b *sidecar.Template) bool {
	a, b = a.DeepCopy(), b.DeepCopy()
	for _, template := range []*sidecar.Template{a, b} {
		template.Labels = nil
		maps.DeleteFunc(template.Annotations, func(key, _ string) bool { return !readByKnative(key) })
	}
	return sidecar.TemplatesEqual(ctx, a, b)
}

// readByKnative reports whether Knative reads an annotation of a Revision or its pods.
func readByKnative(key string) bool {
	return key == knativeserving.ProgressDeadlineAnnotationKey ||
		slices.ContainsFunc(knativePrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}
