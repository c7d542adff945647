/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"errors"
	"iter"
	"slices"
)

// Scoped returns a Querier that reads only the exchanges of some teams. A scope without teams reads nothing, and a
// filter's own scope can only narrow it further. The inner querier must apply [Filter.Scope].
//
// The name of a file reveals a team, so results say that something is unreadable but not what, and errors lose their
// details unless they are about the caller's input.
func Scoped(inner Querier, scope Scope) Querier {
	scope.Teams = slices.Clone(scope.Teams)
	return scopedQuerier{inner: inner, scope: &scope}
}

// WithoutDetails returns a Querier that reads the exchanges of all teams, and hides what [Scoped] hides besides them.
func WithoutDetails(inner Querier) Querier {
	return scopedQuerier{inner: inner}
}

// scopedQuerier restricts queries to some teams. It must not embed inner, or new methods would bypass the scope.
type scopedQuerier struct {
	inner Querier
	// scope is nil for all teams.
	scope *Scope
}

func (s scopedQuerier) Select(ctx context.Context, query Query) iter.Seq2[*Exchange, error] {
	query.Filter = s.restrict(query.Filter)
	return func(yield func(*Exchange, error) bool) {
		for x, err := range s.inner.Select(ctx, query) {
			if !yield(x, hideDetails(err)) {
				return
			}
		}
	}
}

func (s scopedQuerier) Search(ctx context.Context, query SearchQuery) iter.Seq2[Hit, error] {
	query.Filter = s.restrict(query.Filter)
	return func(yield func(Hit, error) bool) {
		for hit, err := range s.inner.Search(ctx, query) {
			if !yield(hit, hideDetails(err)) {
				return
			}
		}
	}
}

func (s scopedQuerier) Aggregate(ctx context.Context, query AggregateQuery) (Aggregation, error) {
	query.Filter = s.restrict(query.Filter)
	result, err := s.inner.Aggregate(ctx, query)
	result.Unreadable = hideFiles(result.Unreadable)
	return result, hideDetails(err)
}

func (s scopedQuerier) Conversations(ctx context.Context, query ConversationQuery) (ConversationPage, error) {
	query.Filter = s.restrict(query.Filter)
	page, err := s.inner.Conversations(ctx, query)
	page.Unreadable = hideFiles(page.Unreadable)
	return page, hideDetails(err)
}

func (s scopedQuerier) MetadataKeys(ctx context.Context, filter Filter) ([]string, error) {
	keys, err := s.inner.MetadataKeys(ctx, s.restrict(filter))
	return keys, hideDetails(err)
}

func (s scopedQuerier) PreferredEngine(ctx context.Context, filter Filter) (Engine, error) {
	engine, err := s.inner.PreferredEngine(ctx, s.restrict(filter))
	return engine, hideDetails(err)
}

// Removals reports only retention, which applies to all teams. It hides erasures, which may concern another team.
func (s scopedQuerier) Removals(ctx context.Context) (Removals, error) {
	lister, isLister := s.inner.(RemovalLister)
	if !isLister {
		return Removals{}, nil
	}
	all, err := lister.Removals(ctx)
	return Removals{RemovedByRetention: all[RemovedByRetention]}, hideDetails(err)
}

func (s scopedQuerier) restrict(filter Filter) Filter {
	if s.scope == nil {
		return filter
	}
	requested := filter.Scope
	filter.Scope = &Scope{TeamBy: s.scope.TeamBy}
	for _, team := range s.scope.Teams {
		isRequested := requested != nil && requested.TeamBy == s.scope.TeamBy && slices.Contains(requested.Teams, team)
		if requested == nil || isRequested {
			filter.Scope.Teams = append(filter.Scope.Teams, team)
		}
	}
	return filter
}

func newHiddenFile() *UnreadableError {
	return &UnreadableError{File: "some requests", Reason: "ask the operator of the table server"}
}

func hideFiles(files []*UnreadableError) []*UnreadableError {
	if len(files) == 0 {
		return nil
	}
	return []*UnreadableError{newHiddenFile()}
}

func hideDetails(err error) error {
	if _, isUnreadable := AsUnreadable(err); isUnreadable {
		return newHiddenFile()
	}
	if err == nil || errors.Is(err, ErrInvalid) {
		return err
	}
	return hiddenError{cause: err}
}

// hiddenError hides its cause's message, but still matches the cause in errors.Is.
type hiddenError struct{ cause error }

func (e hiddenError) Error() string {
	kinds := []error{ErrBusy, ErrUnavailable, ErrConflict, ErrForbidden, context.Canceled, context.DeadlineExceeded}
	for _, kind := range kinds {
		if errors.Is(e.cause, kind) {
			return kind.Error()
		}
	}
	return "the query failed: ask the operator of the table server"
}

func (e hiddenError) Unwrap() error {
	return e.cause
}

// TeamField returns the name of the [Field] whose values are teams. teamBy is as in a [Scope].
func TeamField(teamBy string) string {
	if teamBy == "" {
		return NamespaceColumn.Name
	}
	return MetadataField(teamBy)
}

// Team returns the one team that Where selects, or "" if it selects several or all.
func (f Filter) Team(teamBy string) string {
	team := f.Only(TeamField(teamBy))
	if team == "" && teamBy != "" {
		return f.Only(MetadataPrefix + teamBy)
	}
	return team
}

// Within returns a copy of the filter that is confined to the namespace and the team that another filter names, if any.
// The team can have several values, such as its name and its pseudonym.
func (f Filter) Within(other Filter, teamBy string) Filter {
	f.TeamBy = teamBy
	if namespace := other.Only(NamespaceColumn.Name); namespace != "" {
		f = f.With(NamespaceColumn.Name, namespace)
	}
	for _, field := range []string{MetadataPrefix + teamBy, TeamField(teamBy)} {
		if teams := other.Accepted(field); teamBy != "" && teams != nil {
			f = f.With(field, "")
			f.Where[TeamField(teamBy)] = teams
		}
	}
	return f
}
