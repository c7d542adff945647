/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file overrides the descriptions of fields whose types come from Knative or Kubernetes. The upstream
// descriptions are long, or mention feature flags and behavior that do not apply to Sidenote.

const (
	urlDescription                = "URL is the resolved URL."
	observedGenerationDescription = "ObservedGeneration is the metadata.generation that the controller last reconciled."
)

// loggerDescriptions is keyed by the path relative to a logger.
var loggerDescriptions = map[string]string{
	"delivery.retry": "Retry is the maximum number of retries after the first attempt, from 0 to 1000. If it is not " +
		"set, there is no limit. With a dead letter sink, it is 10, and failures in an outage do not count.",
	"delivery.backoffPolicy": "BackoffPolicy determines the delay before the nth retry: backoffDelay * 2^(n-1) for " +
		"exponential, or backoffDelay * n for linear. Defaults to exponential.",
	"delivery.backoffDelay": "BackoffDelay is the delay before the first retry, as an ISO 8601 duration such as " +
		"PT0.5S. Defaults to PT0.2S.",
	"delivery.timeout": "Timeout is the timeout of each delivery attempt, as an ISO 8601 duration from PT0.1S to " +
		"PT10M. Defaults to PT30S.",
	"delivery.retryAfterMax": "RetryAfterMax caps the delay that a 429 or 503 response can request with " +
		"Retry-After, as an ISO 8601 duration. PT0S ignores the header. Defaults to PT20S.",
	"delivery.deadLetterSink": "DeadLetterSink receives the events that could not be delivered to the sink. " +
		"If it is not set, the sidecar can make a last attempt with the sink, with a shortened body or without one. " +
		"An event that still fails is lost.",
	"resources.limits":   "Limits sets the sidecar container's limits for cpu, memory and ephemeral-storage.",
	"resources.requests": "Requests sets the sidecar container's requests for cpu, memory and ephemeral-storage.",
}

// destinationDescriptions is keyed by the path relative to a sink or a dead letter sink.
var destinationDescriptions = map[string]string{
	"CACerts": "CACerts are PEM-encoded CA certificates to trust for this sink, in addition to the system roots " +
		"and the cluster's trust bundles.",
	"audience": "Audience is the OIDC audience of the sink. It must be the audience of the referenced object, " +
		"or be listed in allowed-audiences in the config-logger ConfigMap.",
	"ref":            "Ref refers to an Addressable, such as a Broker or a Knative Service.",
	"ref.address":    "Address selects one of the referenced object's addresses by name. Defaults to the first.",
	"ref.apiVersion": "APIVersion is the API version of the referenced object.",
	"ref.kind":       "Kind is the kind of the referenced object.",
	"ref.name":       "Name is the name of the referenced object.",
	"uri":            "URI is an absolute http or https URL. If ref is set, it is resolved relative to that address.",
}

// subjectDescriptions is keyed by the path relative to the subject of a LoggerBinding.
var subjectDescriptions = map[string]string{
	"apiVersion": "APIVersion must be serving.knative.dev/v1. Required.",
	"kind":       "Kind must be Service. Required.",
	"name":       "Name is the name of a Knative Service. Mutually exclusive with selector.",
	"namespace":  "Namespace must be the namespace of the LoggerBinding, which is also the default.",
	"selector": "Selector selects Knative Services by label. An empty selector matches all Knative Services in " +
		"the namespace. Mutually exclusive with name.",
}

// inferenceServiceDescriptions returns the overrides for the InferenceService CRD, keyed by field path.
func inferenceServiceDescriptions() map[string]string {
	descriptions := map[string]string{
		"status.observedGeneration":                     observedGenerationDescription,
		"status.address.url":                            urlDescription,
		"status.logger.sink.url":                        urlDescription,
		"status.logger.deadLetterSink.url":              urlDescription,
		"status.components{}.logger.sink.url":           urlDescription,
		"status.components{}.logger.deadLetterSink.url": urlDescription,
	}
	for _, component := range components {
		addLoggerDescriptions(descriptions, "spec."+component+".logger", "the namespace of the InferenceService")
	}
	return descriptions
}

// bindingDescriptions returns the overrides for a binding CRD, keyed by field path. Only a LoggerBinding has a subject.
func bindingDescriptions(hasSubject bool) map[string]string {
	descriptions := map[string]string{
		"status.observedGeneration": observedGenerationDescription,
		"status.sink.url":           urlDescription,
		"status.deadLetterSink.url": urlDescription,
	}
	addLoggerDescriptions(descriptions, "spec.logger", "the namespace of the bound Knative Service")
	if hasSubject {
		addDescriptions(descriptions, "spec.subject", subjectDescriptions)
	}
	return descriptions
}

// addLoggerDescriptions adds the overrides for the logger at loggerPath. defaultNamespace describes the namespace that
// a sink reference defaults to.
func addLoggerDescriptions(descriptions map[string]string, loggerPath, defaultNamespace string) {
	addDescriptions(descriptions, loggerPath, loggerDescriptions)
	for _, sinkPath := range []string{loggerPath + ".sink", loggerPath + ".delivery.deadLetterSink"} {
		addDescriptions(descriptions, sinkPath, destinationDescriptions)
		descriptions[sinkPath+".ref.namespace"] = "Namespace is the namespace of the referenced object. Defaults to " +
			defaultNamespace + "."
	}
}

// addDescriptions copies the entries of src to dst, prefixing their keys with parentPath.
func addDescriptions(dst map[string]string, parentPath string, src map[string]string) {
	for path, description := range src {
		dst[parentPath+"."+path] = description
	}
}

// overrideDescriptions applies descriptions, which is keyed by field path. It fails if a path is not in the schema.
func overrideDescriptions(root schema, descriptions map[string]string) error {
	unusedDescriptions := maps.Clone(descriptions)
	walkSchema("", root, func(path string, node schema) {
		path = strings.TrimPrefix(path, ".")
		if description, ok := descriptions[path]; ok {
			node["description"] = description
			delete(unusedDescriptions, path)
		}
	})

	if len(unusedDescriptions) > 0 {
		paths := slices.Sorted(maps.Keys(unusedDescriptions))
		return fmt.Errorf("descriptions refer to fields that are not in the schema: %q", paths)
	}
	return nil
}
