/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"fmt"
	"slices"
)

// Amendment lists the attributes that a binding adds to another object's logger.
type Amendment struct {
	// Source names the binding, as in "ClusterLoggerBinding billing".
	Source              string
	MetadataAnnotations []string
	Metadata            []MetadataSource
}

// Amendments are those that hold for a logger, each list in the order of precedence. The cluster's attributes come
// before the team's, and within each scope the logger's come first.
type Amendments struct {
	Cluster, Team []Amendment
	// IsLoggerClusterScoped is true if the logger is that of a ClusterLoggerBinding.
	IsLoggerClusterScoped bool
}

// metadataTiers returns the entries of the logger and its amendments. An earlier tier takes precedence for names and
// towards the limits. All of the cluster's entries share the first tier, so that a model's annotations, which a team
// controls, cannot displace one of them through another binding's pattern.
func (r *resolver) metadataTiers() (cluster []metadataEntry, team [][]metadataEntry) {
	amendments := r.policy.Amendments
	own := Amendment{MetadataAnnotations: r.spec.MetadataAnnotations, Metadata: r.spec.Metadata}
	if amendments.IsLoggerClusterScoped {
		cluster = own.entries()
	} else {
		team = append(team, own.entries())
	}
	for _, amendment := range amendments.Cluster {
		cluster = append(cluster, amendment.entries()...)
	}
	for i := range cluster {
		cluster[i].isClusterScoped = true
	}
	for _, amendment := range amendments.Team {
		team = append(team, amendment.entries())
	}
	return cluster, team
}

// claimNames makes each entry the owner of its attribute's name, unless that has an owner. It does so even if the entry
// is invalid or has no value. It returns the entries that have not lost their name to another object's.
func (r *metadataResolver) claimNames(entries []metadataEntry) []metadataEntry {
	return slices.DeleteFunc(entries, func(entry metadataEntry) bool {
		owner, isOwned := r.owners[entry.Attribute]
		switch {
		case entry.Attribute == "":
			return false
		case !isOwned:
			r.owners[entry.Attribute] = entry
			return false
		case owner.amendment == entry.amendment:
			return false // addListed reports the duplicate.
		case owner.MetadataSource != entry.MetadataSource:
			r.problems = append(r.problems, Problem{
				Fields:    []string{r.fieldPath(entry.position)},
				Reason:    AttributeMissing,
				Message:   fmt.Sprintf("%s: %v", entry, takenNameError(owner, entry)),
				Remedy:    "remove the entry, or " + r.renameRemedy(entry),
				Amendment: entry.amendment,
			})
		}
		return true
	})
}

func takenNameError(owner, entry metadataEntry) error {
	switch owner.amendment {
	case entry.amendment:
		return fmt.Errorf("attribute %q is already used by %s", owner.Attribute, owner)
	case "":
		return fmt.Errorf("attribute %q is already used by the logger that applies", owner.Attribute)
	default:
		return fmt.Errorf("attribute %q is reserved by %s", owner.Attribute, owner.amendment)
	}
}

// blame calls resolve, and attributes the problems that it records to the object that has the entry.
func (r *resolver) blame(entry metadataEntry, resolve func()) {
	first := len(r.problems)
	resolve()
	for i := first; i < len(r.problems); i++ {
		r.problems[i].Amendment = entry.amendment
	}
}
