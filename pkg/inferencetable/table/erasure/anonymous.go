/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// AllServices stands for every service in Request.AllowedAnonymous.
const AllServices = "all"

// AnonymousRows counts the rows of one service that have no user, or no session after an erasure by session.
type AnonymousRows struct {
	Namespace string `json:"namespace,omitempty"`
	Service   string `json:"service"`
	Exchanges int    `json:"exchanges"`
	// IsAccepted is true if Request.AllowedAnonymous covers the service.
	IsAccepted bool `json:"accepted,omitempty"`
}

// countAnonymous counts, per service, the rows without the user or session ID by which the erasure selects. It
// searches all services of the team, because any can hold a copy of a prompt. Call it after erasing the linked rows.
func (l *leftoverCounter) countAnonymous(ctx context.Context) error {
	// A row is also anonymous if a sidecar without a key has dropped an attribute of the filter.
	for _, name := range slices.Sorted(maps.Keys(l.filter.Where)) {
		for _, field := range table.PseudonymFields(name) {
			if field == "user_id" || field == "session_id" {
				continue // Those rows are counted below.
			}
			attribute := cmp.Or(table.ParseField(field).MetadataKey, strings.ReplaceAll(field, "_", ""))
			unkeyed := l.scope().With(table.MetadataField(attribute), "").With(table.UnkeyedMarker(attribute), "true")
			if err := l.addAnonymous(ctx, unkeyed); err != nil {
				return err
			}
		}
	}
	identity := l.matcher.IdentityColumn()
	if identity == nil {
		return nil
	}
	if err := l.reportOtherSpelling(ctx, identity); err != nil {
		return fmt.Errorf("count the requests by %s: %w", identity.Name, err)
	}
	if err := l.reportRedactedIDs(ctx, identity); err != nil {
		return err
	}
	filter := l.scope().Without(identity.Name, table.AnyValue)
	if err := l.keepNumericUser(ctx, filter); err != nil {
		return fmt.Errorf("search the requests without %s: %w", identity.Name, err)
	}
	return l.addAnonymous(ctx, filter)
}

func (l *leftoverCounter) addAnonymous(ctx context.Context, filter table.Filter) error {
	query := table.AggregateQuery{Filter: filter, GroupBy: []string{"namespace", "service"}, Limit: table.MaxGroups}
	found, err := l.Querier.Aggregate(ctx, query)
	if err != nil {
		return fmt.Errorf("count the anonymous requests: %w", err)
	}
	if field := table.TeamField(l.TeamBy); slices.Equal(filter.Where[field], l.team.Where[field]) {
		// Other teams' files must not fail a team's erasure.
		l.result.AddUnreadable(found.Unreadable...)
	}
	acceptsAll := slices.Contains(l.request.AllowedAnonymous, AllServices)
	if len(found.Others) > 0 && !acceptsAll {
		l.result.Remains = append(l.result.Remains, "the anonymous requests of more services than can be listed")
	}
	for _, group := range found.Groups {
		rows := AnonymousRows{Namespace: group.Values[0], Service: group.Values[1], Exchanges: group.Exchanges}
		rows.Exchanges -= l.previewed.count(filter, func(x *table.Exchange) bool {
			return x.Namespace == rows.Namespace && x.Service == rows.Service
		})
		rows.IsAccepted = acceptsAll || slices.Contains(l.request.AllowedAnonymous, rows.Service)
		if rows.Exchanges > 0 {
			l.result.Anonymous = append(l.result.Anonymous, rows)
		}
	}
	return nil
}

// reportOtherSpelling adds a warning to Result.Remains if erasing by a metadata attribute misses rows that the
// corresponding column would match. For example, userid=42 misses a row whose user_id came from its body.
func (l *leftoverCounter) reportOtherSpelling(ctx context.Context, identity *table.Column) error {
	given := l.filter
	given.Engine = table.EngineEmbedded
	for name, values := range given.Where {
		if strings.TrimPrefix(name, table.MetadataPrefix) != identity.Attribute {
			continue
		}
		byColumn := given
		byColumn.Where = maps.Clone(given.Where)
		delete(byColumn.Where, name)
		byColumn.Where[identity.Name] = values
		named, err := table.Count(ctx, l.Querier, byColumn)
		if err != nil {
			return err
		}
		matching, err := table.Count(ctx, l.Querier, given)
		if err != nil {
			return err
		}
		if named.Exchanges > matching.Exchanges {
			l.result.Remains = append(l.result.Remains,
				fmt.Sprintf("requests that have this %[1]s only in their body: erase by %[1]s", identity.Name))
		}
	}
	return nil
}

var numericID = regexp.MustCompile(`^-?[0-9]+$`)

// keepNumericUser reports the anonymous rows that have the user as a JSON number, which earlier releases did not copy to
// user_id. No search finds every spelling of a number, such as 1.2345678E7, so it reads the bodies of all anonymous rows.
// It therefore runs only if those could otherwise be accepted.
func (l *leftoverCounter) keepNumericUser(ctx context.Context, anonymous table.Filter) error {
	users := l.filter.Where["user_id"]
	if len(l.request.AllowedAnonymous) == 0 || !slices.ContainsFunc(users, numericID.MatchString) {
		return nil
	}
	found := l.Querier.Select(ctx, table.Query{Filter: anonymous, Projection: table.WithoutTexts})
	// The count of the anonymous rows reports the unreadable files.
	for x, err := range table.SkipUnreadable(found, nil) {
		if err != nil {
			return err
		}
		isOfUser := slices.Contains(users, x.Decoder().RequestClaims(x.RequestBody()).User.Value)
		if isOfUser && len(l.result.Kept) < maxKept && !l.previewed.contains(x) {
			l.result.Kept = append(l.result.Kept, NewKeptExchange(table.ShortColumns.Apply(x), KeptNumericUser))
		}
	}
	return nil
}
