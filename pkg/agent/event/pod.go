/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"cmp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// Pod is what a sidecar knows about the place where it runs. A field is empty if it is unknown.
type Pod struct {
	// Revision is the Knative Revision.
	Revision string
	// Service is the Knative Service, as "<namespace>/<name>", or "<name>" if the namespace is unknown.
	Service string
	// InKubernetes is false for a process outside a pod.
	InKubernetes bool
	// Instance identifies one run of the sidecar. capture.New chooses it.
	Instance string
	// PseudonymKey is the key for redact.pseudonyms, or nil.
	PseudonymKey *pseudonym.Key
	// IsUnconfirmed is true while the sidecar follows its arguments, because its controller has not answered yet.
	IsUnconfirmed bool
}

// ReadPod reads the environment variables of a sidecar or of queue-proxy. namespace applies if they specify none.
//
// Knative sets the K_ variables in user containers, and the SERVING_ variables in queue-proxy, from where KServe copies
// them to its agent.
func ReadPod(getenv func(string) string, namespace string) Pod {
	namespace = cmp.Or(getenv("SERVING_NAMESPACE"), namespace)
	return Pod{
		Revision: cmp.Or(getenv("K_REVISION"), getenv("SERVING_REVISION")),
		Service:  strings.TrimPrefix(namespace+"/"+cmp.Or(getenv("K_SERVICE"), getenv("SERVING_SERVICE")), "/"),
		// The kubelet sets this variable in every container, even with enableServiceLinks: false.
		InKubernetes: getenv("KUBERNETES_SERVICE_HOST") != "",
	}
}
