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
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// revisionAnnotationPrefixes are the prefixes of the annotations that take effect only in a new Revision.
var revisionAnnotationPrefixes = []string{
	autoscaling.GroupName + "/",
	"queue.sidecar." + knativeserving.GroupName + "/",
	"features.knative.dev/",
	// With this annotation of "kubectl rollout restart", an owner asks for a new Revision.
	"kubectl.kubernetes.io/restartedAt",
}

// reservedDomains are the domains of annotations and labels that are only meaningful on the InferenceService itself.
// Keys in these domains and their subdomains are not propagated to the template, except for Revision annotations.
var reservedDomains = []string{"knative.dev", serving.GroupName, "kserve.io", "kubectl.kubernetes.io"}

// EqualIgnoringInformationalMetadata reports whether two user templates differ only in ways that do not justify a new
// Revision: in labels, or in annotations that Knative does not read. Deployment tools change such metadata with every
// release, so it reaches the pods only with the next Revision. ctx must carry Knative Serving's configuration.
func EqualIgnoringInformationalMetadata(ctx context.Context, a, b *sidecar.Template) bool {
	return sidecar.TemplatesEqual(ctx, stripInformationalMetadata(a), stripInformationalMetadata(b))
}

// stripInformationalMetadata returns a copy of template without labels and with only the annotations that Knative
// reads.
func stripInformationalMetadata(template *sidecar.Template) *sidecar.Template {
	template = template.DeepCopy()
	template.Labels = nil
	maps.DeleteFunc(template.Annotations, func(key, _ string) bool { return !isRevisionAnnotation(key) })
	return template
}

// templateAnnotations returns the annotations that are propagated from the InferenceService, plus the autoscaling
// annotations for the component's scaling fields. The fields take precedence.
func templateAnnotations(c Component) map[string]string {
	annotations := make(map[string]string)
	for key, value := range c.InferenceService.Annotations {
		if isRevisionAnnotation(key) || !hasReservedDomain(key) {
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

// templateLabels returns the component's own labels, plus those that are propagated from the InferenceService.
func templateLabels(c Component) map[string]string {
	labels := c.labels()
	for key, value := range c.InferenceService.Labels {
		if !hasReservedDomain(key) {
			labels[key] = value
		}
	}
	return labels
}

// isRevisionAnnotation reports whether Knative reads the annotation from a Revision or its pods.
func isRevisionAnnotation(key string) bool {
	if key == knativeserving.ProgressDeadlineAnnotationKey {
		return true
	}
	return slices.ContainsFunc(revisionAnnotationPrefixes, func(prefix string) bool {
		return strings.HasPrefix(key, prefix)
	})
}

// hasReservedDomain reports whether an annotation or label key is in one of reservedDomains or a subdomain of one.
func hasReservedDomain(key string) bool {
	domain, _, hasDomain := strings.Cut(key, "/")
	return hasDomain && slices.ContainsFunc(reservedDomains, func(reservedDomain string) bool {
		return domain == reservedDomain || strings.HasSuffix(domain, "."+reservedDomain)
	})
}
