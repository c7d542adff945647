/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// missingRequests counts the requests of a service and a UTC day that were shed, and that no row's weight includes.
type missingRequests struct {
	Day       string `json:"day"`
	Namespace string `json:"namespace"`
	Service   string `json:"service"`
	Requests  uint64 `json:"requests"`
}

// addMissingRequests records what the total lacks. No row gets these requests, because their attributes are unknown.
func (r *Report) addMissingRequests(summaries []completeness.Summary) {
	for _, s := range summaries {
		wholeService := table.Exclusion{{Field: "service", Operator: table.Equal, Value: s.Service}}
		isService := func(exclusion table.Exclusion) bool { return slices.Equal(exclusion, wholeService) }
		if s.MissingRequests > 0 && !slices.ContainsFunc(r.Filter.Exclusions, isService) {
			r.missing = append(r.missing, missingRequests{s.Day.Format(time.DateOnly), s.Namespace, s.Service, s.MissingRequests})
			r.Total.lacksRequests = true
		}
	}
}

// TotalCaveats returns the warnings that must stand beside the total.
func (r *Report) TotalCaveats() []string {
	const maxDays = 10
	if len(r.missing) == 0 {
		return r.hops.caveats
	}
	var counts []string
	for _, m := range r.missing {
		service := strutil.Preview(path.Join(m.Namespace, m.Service))
		counts = append(counts, fmt.Sprintf("%s to %s on %s", strutil.Count(m.Requests, "request"), service, m.Day))
	}
	return append(slices.Clip(r.hops.caveats), "The total is an estimate. It lacks what overloaded sidecars have shed, "+
		"counted for whole UTC days and all teams: "+strutil.JoinFirst(counts, maxDays)+".")
}
