/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/logger/metadata"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// A row does not say whether an attribute comes from an annotation or from a client's header. So the annotations of a
// service are the attributes on which its last annotationRequests agree, within annotationWindow of the last request.
const (
	annotationRequests = 10
	annotationWindow   = time.Hour
	// annotationBatch is after how many rows the search drops the services with enough requests.
	annotationBatch = 500
)

// annotationSample has the attributes on which some requests of a service agree.
type annotationSample struct {
	attributes map[string]string
	requests   int
	// since begins the service's annotationWindow.
	since time.Time
}

// needs reports whether the sample lacks the requests of a time.
func (s *annotationSample) needs(t time.Time) bool {
	return s.requests < annotationRequests && t.After(s.since)
}

func (s *annotationSample) add(x *table.Exchange) {
	if s.requests == 0 {
		s.attributes = maps.Clone(x.Metadata)
	}
	s.requests++
	maps.DeleteFunc(s.attributes, func(name, value string) bool {
		// Attributes such as userid and header.x_tenant always describe a request.
		_, isDefined := cloudevent.Lookup(name)
		return isDefined || metadata.ValidateName(name) != nil || x.Metadata[name] != value
	})
}

// sampleAnnotations returns a sample for each service. It reads backwards in time for all services at once, and skips
// to the last request of the next one. It stays within the period, whose files the page has just read, so the sample of
// a silent service is empty.
func sampleAnnotations(
	ctx context.Context, querier table.Querier, period table.Filter, services []*usage.Service,
) (map[serviceKey]*annotationSample, error) {
	samples := make(map[serviceKey]*annotationSample)
	for _, service := range services {
		since := service.LastRequest.Time().Add(-annotationWindow)
		samples[serviceKey{service.Namespace, service.Name}] = &annotationSample{since: since}
	}
	start, cursor := table.NewTimestamp(period.Since), table.NewTimestamp(period.Until)
	if period.Engine == table.EngineTrino {
		// The table server has read no file yet, and must not read a long period.
		start = max(start, table.NewTimestamp(period.Until.Add(-day)))
	}
	for {
		var names, namespaces []string
		var end table.Timestamp
		for _, service := range services {
			sample := samples[serviceKey{service.Namespace, service.Name}]
			if service.Name != "" && !service.IsSilent() && sample.needs(cursor.Time()) {
				names, namespaces = append(names, service.Name), append(namespaces, service.Namespace)
				// LastRequest is rounded down to a second.
				end = max(end, table.NewTimestamp(service.LastRequest.Time().Add(time.Second)))
			}
		}
		end = min(end, cursor)
		if len(names) == 0 || end <= start {
			return samples, nil
		}

		cursor = max(start, table.NewTimestamp(end.Time().Add(-annotationWindow-time.Second)))
		filter := table.Filter{Where: map[string][]string{"service": names}, Since: cursor.Time(), Until: end.Time()}
		if !slices.Contains(namespaces, "") {
			filter.Where["namespace"] = namespaces
		}
		query := table.Query{Filter: filter, Projection: table.ShortColumns, Limit: annotationBatch}
		rows := 0
		for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
			if err != nil {
				return nil, fmt.Errorf("read the annotations of the services: %w", err)
			}
			if sample := samples[serviceKey{x.Namespace, x.Service}]; sample != nil && sample.needs(x.Time.Time()) {
				sample.add(x)
			}
			rows++
			if rows == annotationBatch {
				cursor = x.Time
			}
		}
	}
}
