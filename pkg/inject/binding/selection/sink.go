/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/network"
	"knative.dev/pkg/ptr"
)

// Sink says where the logger of a Knative Service sends its events.
type Sink struct {
	// description is an object, as in "Broker compliance/default", or the origin of a URL, whose rest may hold a secret.
	description string
	// name is all that the logger says about the sink. address is its URL, or empty if that is not known.
	name, address string
	// audience and addressName, from the fields audience and ref.address, change only how the sink is reached.
	audience, addressName string
}

// NewSink returns the sink of a Knative Service in a namespace. resolved is the sink's address, or nil.
func NewSink(destination *duckv1.Destination, namespace string, resolved *duckv1.Addressable) (sink Sink) {
	ref, uri := destination.Ref, destination.URI
	sink.audience = ptr.StringValue(destination.Audience)
	if ref == nil {
		sink.description, sink.name, sink.address = uri.URL().Scheme+"://"+uri.URL().Host, uri.String(), uri.String()
		return sink
	}
	sink.addressName = ptr.StringValue(ref.Address)
	sink.description = ref.Kind + " " + path.Join(ref.Namespace, ref.Name)
	if ref.Namespace == namespace {
		sink.description = ref.Kind + " " + ref.Name
	}
	sink.name = fmt.Sprintln(ref.APIVersion, sink.description, uri)
	if resolved != nil {
		sink.address = resolved.URL.String()
	}
	return sink
}

// Is reports whether two sinks of one Knative Service have the same name, or are known to have the same address.
func (s Sink) Is(other Sink) bool {
	return s.name == other.name || (s.address != "" && s.address == other.address)
}

func namesNamespace(destination *duckv1.Destination, namespace string) bool {
	return destination != nil && destination.Ref != nil && destination.Ref.Namespace == namespace
}

// isService reports whether a destination is a Knative Service. No binding logs its own sink.
func isService(destination *duckv1.Destination, name, namespace string) bool {
	ref := destination.Ref
	if ref == nil {
		return URLTargetsService(destination.URI, name, namespace, nil)
	}
	return ref.Kind == "Service" && ref.Name == name && cmp.Or(ref.Namespace, namespace) == namespace
}

// URLTargetsService reports whether sinkURL points to the named Knative Service, by its cluster-local hostname or by
// the hostname of externalURL. externalURL may be nil.
func URLTargetsService(sinkURL *apis.URL, name, namespace string, externalURL *apis.URL) bool {
	sinkHost := canonicalHostname(sinkURL)
	serviceHost := network.GetServiceHostname(name, namespace)

	// Within the namespace, the DNS search path also resolves short forms such as "name" and "name.namespace".
	if sinkHost == serviceHost || strings.HasPrefix(serviceHost, sinkHost+".") {
		return true
	}
	return externalURL != nil && sinkHost == canonicalHostname(externalURL)
}

// canonicalHostname returns the hostname of a URL in lowercase and without a trailing dot.
func canonicalHostname(url *apis.URL) string {
	return strings.ToLower(strings.TrimSuffix(url.URL().Hostname(), "."))
}
