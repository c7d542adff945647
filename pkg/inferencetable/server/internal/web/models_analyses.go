/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"fmt"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/driftpage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

type serviceKey struct{ namespace, name string }

// serviceAnalyses records which services have input features to analyze, which have several Revisions to compare, and
// which have drifted.
type serviceAnalyses struct {
	hasFeatures, hasRevisions map[serviceKey]bool
	drifted                   map[serviceKey][]monitor.Check
}

// findAnalyses finds the services that have input features, several Revisions or drift, without reading bodies. It
// includes a drift check only if the querier can see that team's requests, so that nothing leaks between teams.
func (s *queryPages) findAnalyses(ctx context.Context, querier table.Querier, period table.Filter) (serviceAnalyses, error) {
	type componentKey struct {
		serviceKey
		component string
	}
	type tenantKey struct {
		componentKey
		team string
	}

	found := serviceAnalyses{map[serviceKey]bool{}, map[serviceKey]bool{}, map[serviceKey][]monitor.Check{}}
	query := table.AggregateQuery{Filter: period, GroupBy: []string{"namespace", "service", "path"}, Limit: table.MaxGroups}
	paths, err := querier.Aggregate(ctx, query)
	if err != nil {
		return found, fmt.Errorf("list the paths of the services: %w", err)
	}
	for _, group := range paths.Groups {
		if contents.Predicts(payload.ForPath(group.Values[2])) {
			found.hasFeatures[serviceKey{group.Values[0], group.Values[1]}] = true
		}
	}

	query.GroupBy = []string{"namespace", "service", "component", "revision"}
	if s.teamBy != "" {
		query.GroupBy = append(query.GroupBy, table.MetadataField(s.teamBy))
	}
	revisions, err := querier.Aggregate(ctx, query)
	if err != nil {
		return found, fmt.Errorf("list the Revisions of the services: %w", err)
	}
	isVisible, firstRevisions := map[tenantKey]bool{}, map[componentKey]string{}
	for _, group := range revisions.Groups {
		key := tenantKey{componentKey: componentKey{serviceKey{group.Values[0], group.Values[1]}, group.Values[2]}}
		if s.teamBy != "" {
			key.team = group.Values[4]
		}
		isVisible[key] = true
		switch revision, first := group.Values[3], firstRevisions[key.componentKey]; {
		case first == "":
			firstRevisions[key.componentKey] = revision
		case revision != "" && revision != first:
			found.hasRevisions[key.serviceKey] = true
		}
	}

	if s.drift == nil {
		return found, nil
	}
	for _, check := range s.drift() {
		key := serviceKey{check.Service.Namespace, check.Service.Name}
		if !isVisible[tenantKey{componentKey{key, check.Service.Component}, check.Service.Team}] {
			continue
		}
		// A drift check proves that the model has input features, even if its URL path is not a known prediction path.
		found.hasFeatures[key] = true
		if check.Drifted > 0 && period.Until.After(check.Period.Since) {
			found.drifted[key] = append(found.drifted[key], check)
		}
	}
	return found, nil
}

// driftLabel describes a model that has drifted.
type driftLabel struct {
	// Model is the drifted model's name, or empty if it equals the service's name. URL links to the comparison.
	Model, URL string
	Columns    int
	CheckedAt  time.Time
}

// newDriftLabel returns the label for a drift check, with a link to the same comparison on the Features page.
func newDriftLabel(check monitor.Check) driftLabel {
	service, period := check.Service, check.Period
	// Round up to a whole second, which is easier to read in links and commands.
	period.Until = period.Until.Truncate(time.Second).Add(time.Second)
	label := driftLabel{URL: driftpage.URL(service, period), Columns: check.Drifted, CheckedAt: check.Period.Until}
	if service.Model != service.Name {
		label.Model = service.Model
	}
	return label
}
