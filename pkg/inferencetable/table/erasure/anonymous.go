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
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// AllServices stands for every service in Request.AllowedAnonymous.
const AllServices = "all"

// AnonymousRows counts the rows of one service that name no user, or no session after an erasure by session.
type AnonymousRows struct {
	Namespace string `json:"namespace,omitempty"`
	Service   string `json:"service"`
	Exchanges int    `json:"exchanges"`
	// IsAccepted is true if Request.AllowedAnonymous covers the service.
	IsAccepted bool `json:"accepted,omitempty"`
}

// countAnonymous counts, per service, the rows that lack the user or session ID by which the erasure selects. It
// searches all services of the team, because any can hold a copy of a prompt. Call it after erasing the linked rows.
func (w *walker) countAnonymous(ctx context.Context) error {
	// A row is also anonymous if a sidecar without a key has dropped an attribute of the filter.
	for _, name := range slices.Sorted(maps.Keys(w.request.Filter.Where)) {
		for _, field := range table.PseudonymFields(name) {
			if field == "user_id" || field == "session_id" {
				continue // Those rows are counted below.
			}
			attribute := cmp.Or(table.ParseField(field).MetadataKey, strings.ReplaceAll(field, "_", ""))
			unkeyed := w.scope().With(table.MetadataField(attribute), "").With(table.UnkeyedMarker(attribute), "true")
			if err := w.addAnonymous(ctx, unkeyed); err != nil {
				return err
			}
		}
	}
	identity := w.matcher.IdentityColumn()
	if identity == nil {
		return nil
	}
	if err := w.reportOtherSpelling(ctx, identity); err != nil {
		return fmt.Errorf("count the requests by %s: %w", identity.Name, err)
	}
	if err := w.reportRedactedIDs(ctx, identity); err != nil {
		return err
	}
	filter := w.scope().Without(identity.Name, table.AnyValue)
	if err := w.keepNumericUser(ctx, filter); err != nil {
		return fmt.Errorf("search the requests without %s: %w", identity.Name, err)
	}
	return w.addAnonymous(ctx, filter)
}

func (w *walker) addAnonymous(ctx context.Context, filter table.Filter) error {
	query := table.AggregateQuery{Filter: filter, GroupBy: []string{"namespace", "service"}, Limit: table.MaxGroups}
	found, err := w.Querier.Aggregate(ctx, query)
	if err != nil {
		return fmt.Errorf("count the anonymous requests: %w", err)
	}
	if field := table.TeamField(w.TeamBy); slices.Equal(filter.Where[field], w.team.Where[field]) {
		// Other teams' files must not fail a team's erasure.
		w.result.AddUnreadable(found.Unreadable...)
	}
	acceptsAll := slices.Contains(w.request.AllowedAnonymous, AllServices)
	if len(found.Others) > 0 && !acceptsAll {
		w.result.Remains = append(w.result.Remains, "the anonymous requests of more services than can be listed")
	}
	for _, group := range found.Groups {
		rows := AnonymousRows{Namespace: group.Values[0], Service: group.Values[1], Exchanges: group.Exchanges}
		rows.Exchanges -= w.countPreviewed(filter, func(x *table.Exchange) bool {
			return x.Namespace == rows.Namespace && x.Service == rows.Service
		})
		rows.IsAccepted = acceptsAll || slices.Contains(w.request.AllowedAnonymous, rows.Service)
		if rows.Exchanges > 0 {
			w.result.Anonymous = append(w.result.Anonymous, rows)
		}
	}
	return nil
}

// countPreviewed counts the linked rows that a dry run has left in place, among those that match and are accepted.
func (w *walker) countPreviewed(filter table.Filter, accepts func(*table.Exchange) bool) (count int) {
	matcher, _ := rowfilter.Compile(filter.WithoutTexts()) // A query has accepted it.
	for _, x := range w.previewed {
		if accepts(x) && matcher.Matches(x) {
			count++
		}
	}
	return count
}

// reportOtherSpelling adds a warning to Result.Remains if erasing by a metadata attribute misses rows that the
// corresponding column would match. For example, userid=42 misses a row whose user_id came from its body.
func (w *walker) reportOtherSpelling(ctx context.Context, identity *table.Column) error {
	given := w.request.Filter
	given.Engine = table.EngineEmbedded
	for name, values := range given.Where {
		if strings.TrimPrefix(name, table.MetadataPrefix) != identity.Attribute {
			continue
		}
		byColumn := given
		byColumn.Where = maps.Clone(given.Where)
		delete(byColumn.Where, name)
		byColumn.Where[identity.Name] = values
		named, err := table.Count(ctx, w.Querier, byColumn)
		if err != nil {
			return err
		}
		matching, err := table.Count(ctx, w.Querier, given)
		if err != nil {
			return err
		}
		if named.Exchanges > matching.Exchanges {
			w.result.Remains = append(w.result.Remains,
				fmt.Sprintf("requests that have this %[1]s only in their body: erase by %[1]s", identity.Name))
		}
	}
	return nil
}

var numericID = regexp.MustCompile(`^-?[0-9]+$`)

// keepNumericUser reports the anonymous rows that name the user by a JSON number, which earlier releases did not copy to
// user_id. No search finds every spelling of a number, such as 1.2345678E7, so it reads the bodies of all anonymous rows.
// It therefore runs only if those could otherwise be accepted.
func (w *walker) keepNumericUser(ctx context.Context, anonymous table.Filter) error {
	users := w.request.Filter.Where["user_id"]
	if len(w.request.AllowedAnonymous) == 0 || !slices.ContainsFunc(users, numericID.MatchString) {
		return nil
	}
	found := w.Querier.Select(ctx, table.Query{Filter: anonymous, Projection: table.WithoutTexts})
	// The count of the anonymous rows reports the unreadable files.
	for x, err := range table.SkipUnreadable(found, nil) {
		if err != nil {
			return err
		}
		isHers := slices.Contains(users, x.Decoder().RequestClaims(x.RequestBody()).User.Value)
		if isHers && len(w.result.Kept) < maxKept && w.previewed[hop.NewRef(x)] == nil {
			w.result.Kept = append(w.result.Kept, NewKeptExchange(table.ShortColumns.Apply(x), KeptNumericUser))
		}
	}
	return nil
}
