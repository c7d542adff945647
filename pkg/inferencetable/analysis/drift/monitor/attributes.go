/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package monitor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// maxHistoricValues is how many distinct values an attribute may take in the history and still describe the model. Two
// values allow the model's owner to change an annotation once.
const maxHistoricValues = 2

// personalAttributes identify a caller, so events omit them even if their value is constant.
var personalAttributes = []string{
	cloudevent.UserID, cloudevent.SessionID, cloudevent.ThreadID, cloudevent.ParentThreadID,
}

// modelAttributes returns the identifying attributes of a model's latest exchange, and the metadata attributes that
// describe the model and not a single request.
func (m *Monitor) modelAttributes(
	ctx context.Context, service drift.Service, today drift.Period,
) (map[string]string, error) {
	latest, err := m.latestExchange(ctx, service, today)
	if err != nil {
		return nil, err
	}

	// Add the team first, so that it fits within the limits of a metadata.Set. The team is constant, because the
	// service's exchanges were selected by team.
	attributes := make(metadata.Set)
	names := append([]string{m.options.TeamBy}, slices.Sorted(maps.Keys(latest.Metadata))...)
	for _, name := range names {
		value := latest.Metadata[name]
		if value == "" {
			continue
		}
		if err := attributes.Add(name, value); err != nil {
			continue
		}
		belongs := !slices.Contains(personalAttributes, name)
		if belongs && name != m.options.TeamBy {
			if belongs, err = m.isConstant(ctx, service, today, name, value); err != nil {
				return nil, err
			}
		}
		if !belongs {
			delete(attributes, name)
		}
	}

	maps.Copy(attributes, sink.ModelAttributes(latest))
	return attributes, nil
}

func (m *Monitor) latestExchange(
	ctx context.Context, service drift.Service, today drift.Period,
) (*table.Exchange, error) {
	query := table.Query{Filter: today.Restrict(service.Filter), Projection: table.ShortColumns, Limit: 1}
	for x, err := range table.SkipUnreadable(m.options.Querier.Select(ctx, query), nil) {
		if err != nil {
			return nil, err
		}
		// Check the tenant again: a filter without a namespace or a team also matches tenants that appeared later.
		isOfTeam := m.options.TeamBy == "" || x.Metadata[m.options.TeamBy] == service.Team
		if isOfTeam && x.Namespace == service.Namespace && x.Service == service.Name {
			return x, nil
		}
	}
	return nil, errors.New("its requests have changed during the check")
}

// isConstant infers whether an attribute comes from an annotation rather than a request header, which the table does
// not record. All of today's exchanges must carry the value, or must have switched to it once, and the history may
// contain at most one other value.
func (m *Monitor) isConstant(
	ctx context.Context, service drift.Service, today drift.Period, name, value string,
) (bool, error) {
	field := table.MetadataField(name)
	history := drift.Period{Since: today.History()[0].Since, Until: today.Until}
	counts, err := table.CountBy(ctx, m.options.Querier, history.Restrict(service.Filter), field)
	if err != nil || len(counts.Groups) > maxHistoricValues {
		return false, err
	}

	others := today.Restrict(service.Filter).Without(field, value)
	query := table.Query{Filter: others, Projection: table.ShortColumns, Limit: 1}
	for x, err := range table.SkipUnreadable(m.options.Querier.Select(ctx, query), nil) {
		if err != nil || x.Metadata[name] == "" {
			return false, err
		}
		// x is today's last exchange with a different value of the attribute. The attribute changed only once if all of
		// today's earlier exchanges carry the same value as x.
		before := drift.Period{Since: today.Since, Until: x.Time.Time().Add(time.Microsecond)}
		exceptions := before.Restrict(service.Filter).Without(field, x.Metadata[name])
		count, err := table.Count(ctx, m.options.Querier, exceptions)
		return err == nil && count.Exchanges == 0, err
	}
	return true, nil
}
