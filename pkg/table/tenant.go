/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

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
func (f Filter) Within(other Filter, teamBy string) Filter {
	if namespace := other.Only(NamespaceColumn.Name); namespace != "" {
		f = f.With(NamespaceColumn.Name, namespace)
	}
	if team := other.Team(teamBy); team != "" {
		f = f.With(TeamField(teamBy), team)
	}
	return f
}
