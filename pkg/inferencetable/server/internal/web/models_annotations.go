/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// A row does not say whether an attribute comes from an annotation or from a client's header. So an attribute counts as
// an annotation if it has the same value in all of a service's latest requests. At most annotationRequests requests are
// compared, from the annotationWindow before the service's last request.
const (
	annotationRequests = 10
	annotationWindow   = time.Hour
	// annotationBatch is how many rows are read before services with enough requests are dropped from the query.
	annotationBatch = 500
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
		start = max(start, table.NewTimestamp(period.Until.Add(-day)))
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
