/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// isFetch reports whether a row with a response ID has read a stored response. The path tells, also for a call that
// cancels the response, and if the request event with the method is lost.
func isFetch(x *table.Exchange) bool {
	return x.Method == "GET" || strings.Contains(x.Path, x.ResponseID)
}

// followFetches selects the GET requests that fetched the stored responses of rows. For a background request, only the
// GET contains the answer, and a GET has no body that could identify the user.
func (s *selector) followFetches(ctx context.Context, rows []*table.Exchange, depth int) error {
	creators := make(map[string][]*table.Exchange)
	earliest := table.MaxTimestamp
	for _, x := range rows {
		// Follow only the request that created a response. A fetch may read another user's response.
		isCreator := len(x.ResponseID) >= hop.MinUniqueIDBytes && !isFetch(x)
		// Search for GETs of the response only in an erasure by user or session, or for a call to the Responses API.
		// Otherwise erasing a month of chats would rescan all newer files for each batch of rows.
		isWorthSearch := s.matcher.HasIdentity() || strings.HasSuffix(x.Path, "/responses")
		if isCreator && isWorthSearch {
			creators[x.ResponseID] = append(creators[x.ResponseID], x)
			earliest = min(earliest, x.Time)
		}
	}
	if len(creators) == 0 {
		return nil
	}

	filter := s.team
	filter.IDs, filter.Since = slices.Sorted(maps.Keys(creators)), earliest.Time().Add(-clockMargin)
	return s.readBatches(ctx, s.excludingCreators(filter, creators), s.unreadable, func(fetches []*table.Exchange) error {
		var own, ofOtherUsers []*table.Exchange
		for _, x := range fetches {
			if !isFetch(x) {
				continue
			}
			for _, creator := range creators[x.ResponseID] {
				isLinked := x.Service == creator.Service && x.Tenant(s.TeamBy) == creator.Tenant(s.TeamBy)
				if isLinked && namesOtherUser(x, creator) {
					ofOtherUsers = append(ofOtherUsers, x)
				} else if isLinked {
					own = append(own, x)
				}
			}
		}
		if err := s.keep(ctx, ofOtherUsers, KeptOtherUser); err != nil {
			return err
		}
		return s.take(ctx, own, depth+1)
	})
}
