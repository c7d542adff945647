/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// teamScope selects the files of the namespace and the team that a filter names. An erasure by that filter ignores
// all other files, even if they are unreadable or have old versions.
type teamScope struct {
	matcher *rowfilter.Matcher
	teamBy  string
	// tables are the Iceberg tables in which the team's files or rows were found. After a change of --team-by, that is
	// not only the team's own table.
	tables map[string]bool
}

func newTeamScope(filter table.Filter, teamBy string) teamScope {
	matcher, _ := rowfilter.Compile(table.Filter{}.Within(filter, teamBy)) // It is a part of a valid filter.
	return teamScope{matcher: matcher, teamBy: teamBy, tables: make(map[string]bool)}
}

func allTeams() teamScope {
	return newTeamScope(table.Filter{}, "")
}

func (s teamScope) contains(name block.Name) bool {
	isInOtherTable := name.IsOfOtherTeam(s.matcher.Filter(), s.teamBy) && !s.tables[name.CatalogTable()]
	return name.MayMatch(s.matcher) && !isInOtherTable
}

// refresh makes the next listing of a bucket show what other processes have changed in the scope.
func (s teamScope) refresh(ctx context.Context, bucket objstore.Bucket) {
	catalog, isCatalog := bucket.(objstore.Catalog)
	if team := s.matcher.Filter().Team(s.teamBy); isCatalog && team != "" {
		catalog.Reload(ctx, block.TeamTable(team))
	} else {
		invalidate(bucket)
	}
}
