/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// A row does not say whether an attribute comes from an annotation or from a client's header. So a service is labeled
// with the attributes that have the same value in all its requests of the period. The candidates are those that agree
// in at most annotationRequests requests, from the annotationWindow before the service's last request.
const (
	annotationRequests = 10
	annotationWindow   = time.Hour
	// annotationBatch is how many rows are read before services with enough requests are dropped from the query.
	annotationBatch    = 500
	maxAnnotationNames = 20
)

// annotationSample holds the attributes whose values are equal in all sampled requests of a service.
type annotationSample struct {
	attributes map[string]string
	requests   int
	// since and until bound the period to sample: the annotationWindow that ends with the service's last request.
	since, until table.Timestamp
}

// needs reports whether the sample is still incomplete, and t lies within its window.
func (s *annotationSample) needs(t table.Timestamp) bool {
	return s.requests < annotationRequests && t > s.since
}

func (s *annotationSample) add(x *table.Exchange) {
	if s.requests == 0 {
		s.attributes = maps.Clone(x.Metadata)
	}
	s.requests++
	maps.DeleteFunc(s.attributes, func(name, value string) bool {
		// Drop attributes that vary, and those that always describe one request, such as userid and header.x_tenant.
		_, isDefined := cloudevent.Lookup(name)
		return isDefined || metadata.ValidateName(name) != nil || x.Metadata[name] != value
	})
}

// findAnnotations returns the attributes that all requests of each service have in common.
func findAnnotations(
	ctx context.Context, querier table.Querier, period table.Filter, services []*usage.Service,
) (map[serviceKey]map[string]string, error) {
	samples, err := sampleAnnotations(ctx, querier, period, services)
	if err != nil {
		return nil, err
	}
	candidates := make(url.Values)
	for _, sample := range samples {
		for name, value := range sample.attributes {
			candidates.Add(name, value)
		}
	}
	rows := make(map[serviceKey]int)
	for _, service := range services {
		for _, component := range service.Components {
			rows[serviceKey{service.Namespace, service.Name}] += component.Logged
		}
	}

	// Each name costs a query, and clients can invent names. The most widely used ones come first.
	names := slices.SortedFunc(maps.Keys(candidates), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(candidates[b]), len(candidates[a])), cmp.Compare(a, b))
	})
	annotations := make(map[serviceKey]map[string]string)
	for _, name := range names[:min(len(names), maxAnnotationNames)] {
		query := table.AggregateQuery{
			Filter: period.OnlyInferences(), GroupBy: []string{"namespace", "service", table.MetadataField(name)},
			Limit: table.MaxGroups,
		}
		// Select the candidates, because another service may have a value for each of its users.
		slices.Sort(candidates[name])
		query.Filter.Where = url.Values{table.MetadataField(name): slices.Compact(candidates[name])}
		result, err := querier.Aggregate(ctx, query)
		if err != nil {
			return nil, fmt.Errorf("count the requests with an annotation: %w", err)
		}
		for _, group := range result.Groups {
			key, value := serviceKey{group.Values[0], group.Values[1]}, group.Values[2]
			if sample := samples[key]; sample == nil || sample.attributes[name] != value || group.Exchanges < rows[key] {
				continue
			}
			if annotations[key] == nil {
				annotations[key] = make(map[string]string)
			}
			annotations[key][name] = value
		}
	}
	return annotations, nil
}

// sampleAnnotations returns a sample for each service that has requests in the period. It reads backwards in time for
// all services at once, because a query for each service would open the same files up to maxModelRows times.
func sampleAnnotations(
	ctx context.Context, querier table.Querier, period table.Filter, services []*usage.Service,
) (map[serviceKey]*annotationSample, error) {
	samples := make(map[serviceKey]*annotationSample)
	for _, service := range services {
		if service.Name != "" && !service.IsSilent() {
			last := service.LastRequest.Time() // Rounded down to a second.
			samples[serviceKey{service.Namespace, service.Name}] = &annotationSample{
				since: table.NewTimestamp(last.Add(-annotationWindow)), until: table.NewTimestamp(last.Add(time.Second)),
			}
		}
	}
	start, cursor := table.NewTimestamp(period.Since), table.NewTimestamp(period.Until)
	if period.Engine == table.EngineTrino {
		// The period is long enough to need Trino, but the queries below read the files directly. Read only its last day.
		start = max(start, table.NewTimestamp(period.Until.Add(-site.Day)))
	}
	for {
		where, end := pendingServices(samples, cursor)
		if len(where) == 0 || end <= start {
			return samples, nil
		}
		cursor = max(start, table.NewTimestamp(end.Time().Add(-annotationWindow-time.Second)))
		filter := table.Filter{Where: where, Since: cursor.Time(), Until: end.Time()}
		query := table.Query{Filter: filter, Projection: table.ShortColumns, Limit: annotationBatch}
		rows := 0
		for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
			if err != nil {
				return nil, fmt.Errorf("read the annotations of the services: %w", err)
			}
			if sample := samples[serviceKey{x.Namespace, x.Service}]; sample != nil && sample.needs(x.Time) {
				sample.add(x)
			}
			rows++
			if rows == annotationBatch {
				cursor = x.Time
			}
		}
	}
}

// pendingServices returns the conditions and the end time of the next query, for services with incomplete samples.
func pendingServices(samples map[serviceKey]*annotationSample, cursor table.Timestamp) (url.Values, table.Timestamp) {
	where := make(url.Values)
	var end table.Timestamp
	for key, sample := range samples {
		if sample.needs(cursor) {
			where.Add("service", key.name)
			where.Add("namespace", key.namespace)
			end = max(end, sample.until)
		}
	}
	if slices.Contains(where["namespace"], "") {
		where.Del("namespace")
	}
	return where, min(end, cursor)
}
