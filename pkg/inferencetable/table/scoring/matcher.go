/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package scoring

import (
	"cmp"
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// Matcher selects the scores that an erasure deletes. Those are the scores of its [Targets], or without targets,
// those that have the filter's text or user: see [Matcher.IsNamed]. It is safe for concurrent use.
type Matcher struct {
	filter, text, files *rowfilter.Matcher
	targets             map[string][]*table.Exchange
	voters              []string
}

// NewMatcher returns a Matcher for an erasure's filter and targets. The targets must be in the filter's namespace and
// team. The error matches [table.ErrInvalid].
func NewMatcher(filter table.Filter, targets Targets, teamBy string) (*Matcher, error) {
	rows := targets.Rows()
	m := &Matcher{targets: make(map[string][]*table.Exchange)}
	filter.TeamBy = teamBy
	var err error
	if m.filter, err = rowfilter.Compile(filter); err != nil {
		return nil, err
	}
	m.text, _ = rowfilter.Compile(table.Filter{Text: filter.Text}) // It is a part of the filter.
	m.voters, _ = CutVoters(filter)
	m.files = m.filter
	if len(rows) > 0 {
		byTime := func(a, b *table.Exchange) int { return cmp.Compare(a.Time, b.Time) }
		first, last := slices.MinFunc(rows, byTime).Time, slices.MaxFunc(rows, byTime).Time
		period := table.Filter{Since: first.Time(), Until: (last + 1).Time()}
		m.files, _ = rowfilter.Compile(period.Within(filter, teamBy)) // Any period is valid.
	}
	for _, x := range rows {
		for _, id := range x.ScorableIDs() {
			m.targets[id] = append(m.targets[id], x)
		}
	}
	return m, nil
}

// Files returns a matcher by which files without a matching score can be ruled out.
func (m *Matcher) Files() *rowfilter.Matcher {
	return m.files
}

// CutVoters returns the users that a filter selects and that a score's ID can name, and the filter's other conditions.
// The users are in the form of [pseudonym.Normalize].
func CutVoters(filter table.Filter) (voters []string, rest table.Filter) {
	user := table.MustColumn("user_id")
	for _, field := range []string{user.Name, user.Attribute, table.MetadataPrefix + user.Attribute} {
		for _, id := range filter.Where[field] {
			voters = append(voters, pseudonym.Normalize(id))
		}
		filter = filter.With(field, "")
	}
	namesNobody := func(id string) bool { return id == table.ScoreIDFromUI || id == table.ScoreIDFromCLI }
	return slices.DeleteFunc(voters, namesNobody), filter
}

// SearchTexts returns texts of which each score that the filter names contains at least one.
func (m *Matcher) SearchTexts() []string {
	if text := m.text.Filter().Text; text != "" {
		return []string{text}
	}
	return m.voters
}

// IsNamed reports whether the filter's text occurs in the explanation, the label or the ID of a score. For a filter
// without a text, it reports whether the score's ID is one of the filter's users.
func (m *Matcher) IsNamed(score table.Score) bool {
	if !m.text.Filter().HasWords() {
		return slices.Contains(m.voters, pseudonym.Normalize(score.ID))
	}
	return m.text.Matches(&table.Exchange{
		Output: score.Explanation, Input: score.Label, Reasoning: score.ID, SearchText: searchText(score),
	})
}

// Select narrows a selection of score rows to those that match.
func (m *Matcher) Select(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection,
) (_ rowset.Selection, err error) {
	projection := table.ShortColumns
	switch {
	case len(m.targets) > 0:
		hasTarget := func(v table.Value) bool { return m.targets[v.Text] != nil }
		rows, err = set.Match(ctx, table.CorrelationIDColumn, rows, hasTarget)
	case m.filter.Filter().HasWords():
		projection = table.WithoutBodies
		rows, err = m.filter.Select(ctx, set, rows)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return rowset.MatchByRead(ctx, set, rows, projection, func(row *table.Exchange) bool {
		version := NewVersion(row)
		score := version.Score()
		isSelectedByName := len(m.targets) == 0 && m.IsNamed(score)
		return m.isTargeted(score, version.BelongsTo) || isSelectedByName
	})
}

// MatchesWaiting reports whether to erase a score that is not attached yet. That is so if it may belong to a target or,
// without targets, if the filter names it and it may meet the other conditions. namespaces and where come from
// the score's [table.ScoreRequest].
func (m *Matcher) MatchesWaiting(score table.Score, namespaces []string, where map[string]string) bool {
	teamBy := m.filter.Filter().TeamBy
	mayBelong := func(values func(field string) []string) bool {
		for field, wanted := range where {
			wanted = table.FoldValue(field, wanted, teamBy)
			isWanted := func(value string) bool { return table.FoldValue(field, value, teamBy) == wanted }
			if known := values(field); len(known) > 0 && !slices.ContainsFunc(known, isWanted) {
				return false
			}
		}
		known := values(table.NamespaceColumn.Name)
		isGranted := func(namespace string) bool { return slices.Contains(namespaces, namespace) }
		return namespaces == nil || len(known) == 0 || slices.ContainsFunc(known, isGranted)
	}
	mayMatchFilter := mayBelong(func(field string) []string { return m.filter.Filter().Where[field] })
	if len(m.targets) == 0 {
		return mayMatchFilter && m.IsNamed(score)
	}
	return m.isTargeted(score, func(x *table.Exchange) bool {
		if isWaitingRow(x) {
			return mayMatchFilter
		}
		return mayBelong(func(field string) []string { return rowfilter.MatchingValues(table.ParseField(field), x, teamBy) })
	})
}

func (m *Matcher) isTargeted(score table.Score, isOwner func(*table.Exchange) bool) bool {
	return slices.ContainsFunc(m.targets[score.Exchange], func(x *table.Exchange) bool {
		version, isScore := ParseRow(x)
		isOtherScore := isScore && (version.Name != score.Name || version.ID != score.ID)
		return !isOtherScore && isOwner(x)
	})
}
