/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
	"github.com/sidenote-dev/sidenote/pkg/settings/wildcard"
)

// listedKeys returns the keys and patterns of the annotations and labels that can become attributes.
func (r resolved) listedKeys() (keys []string) {
	m := r.unrestricted
	own := loggerspec.Amendment{MetadataAnnotations: m.Logger.MetadataAnnotations, Metadata: m.Logger.Metadata}
	for _, list := range slices.Concat([]loggerspec.Amendment{own}, m.Amendments.Cluster, m.Amendments.Team) {
		keys = append(keys, list.MetadataAnnotations...)
		for _, entry := range list.Metadata {
			keys = append(keys, cmp.Or(entry.Annotation, entry.Label, entry.NamespaceAnnotation, entry.NamespaceLabel))
		}
	}
	return keys
}

// outline returns the listed annotations and labels, with the same filler for every value that is not empty. Unless
// the values are short in total, the size limit may decide which of them become attributes.
func outline(source metadata.Object, listed []string) (_ metadata.Object, isShort bool) {
	size := 0
	fill := func(values map[string]string) map[string]string {
		filled := make(map[string]string, len(values))
		for key, value := range values {
			if slices.ContainsFunc(listed, func(pattern string) bool { return wildcard.Match(pattern, key) }) {
				filled[key] = strings.Repeat("x", min(len(value), 1))
				size += len(value)
			}
		}
		return filled
	}
	filled := metadata.Object{
		Annotations: fill(source.Annotations), Labels: fill(source.Labels),
		NamespaceAnnotations: fill(source.NamespaceAnnotations), NamespaceLabels: fill(source.NamespaceLabels),
	}
	return filled, size <= metadata.MaxValueBytes
}
