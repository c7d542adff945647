/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"fmt"
	"path"

	duckv1 "knative.dev/pkg/apis/duck/v1"
)

// Sink says where the logger of a Knative Service sends its events.
type Sink struct {
	// description is an object, as in "Broker compliance/default", or the origin of a URL, whose rest may hold a secret.
	description string
	// name is all that the logger says about the sink. address is its URL, or empty if that is not known.
	name, address string
}

// NewSink returns the sink of a Knative Service in a namespace. resolved is the sink's address, or nil.
func NewSink(destination *duckv1.Destination, namespace string, resolved *duckv1.Addressable) (sink Sink) {
	ref, uri := destination.Ref, destination.URI
	if ref == nil {
		return Sink{description: uri.URL().Scheme + "://" + uri.URL().Host, name: uri.String(), address: uri.String()}
	}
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
