/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// aggregationTimeout bounds the queries for charts and value lists.
const aggregationTimeout = 20 * time.Second

// attributeField returns the field that filters by a metadata attribute. For userid that is the column user_id.
func attributeField(attribute string) string {
	for _, column := range table.Columns {
		if attribute != "" && column.Attribute == attribute {
			return column.Name
		}
	}
	return table.MetadataField(attribute)
}

// fieldLabel is what a menu or a tag calls a field: "user" for user_id, and "helpful score" for score.helpful.
func fieldLabel(field string) string {
	if name, isScore := strings.CutPrefix(field, table.ScorePrefix); isScore {
		return name + " score"
	}
	if field == "user_id" || field == "session_id" {
		return strings.TrimSuffix(field, "_id")
	}
	return field
}

// filterForm is the template data for the search box, which shows the filter as text, and for the menus that edit it.
type filterForm struct {
	Text   string
	Fields []fieldMenu
	// Sort is the order of the list, which a new filter keeps.
	Sort string
	// Options holds the time range and the page's own URL parameters, which the form preserves.
	Options url.Values
	// ClearURL links to the page without any conditions. It is empty if the filter has none.
	ClearURL string
	// AllTimeURL repeats the search without a time range. It is offered when nothing matches.
	AllTimeURL string
	// Searched describes the filter's conditions and search words. It is shown when nothing matches.
	Searched string
}

type fieldMenu struct {
	Name string
	// Values are the alternatives that the field must equal, and Comparisons its other conditions, such as ">800".
	Values, Comparisons []string
	// ValuesURL loads the menu's values. The browser first updates it with the current text of the search box.
	ValuesURL string
}

// commonFields are the fields for which the filter form always shows a menu.
var commonFields = []string{"service", "status", "failed", "model", table.ToolField, "user_id"}

// newFilterForm builds menus for the common fields, for the fields in the filter, and for the given metadata attributes
// and other fields.
func newFilterForm(filter site.Filter, attributes []string, fields ...string) filterForm {
	cleared := site.Filter{Period: filter.Period, Options: filter.Options}
	form := filterForm{Text: filter.SearchBox(), Options: cleared.Query(), AllTimeURL: filter.AllTimeURL()}
	if !filter.IsEmpty() {
		form.ClearURL = cleared.URL(filter.Page)
		form.Searched = filter.ExplainEmpty()
	}

	others := append(slices.Collect(maps.Keys(filter.Where)), fields...)
	comparisons := make(map[string][]string)
	for _, c := range filter.Comparisons {
		if !c.Operator.SearchesText() && c.Field != table.TimeColumn.Name {
			others, comparisons[c.Field] = append(others, c.Field), append(comparisons[c.Field], string(c.Operator)+c.Value)
		}
	}
	for _, attribute := range attributes {
		others = append(others, attributeField(attribute))
	}
	others = slices.DeleteFunc(others, func(name string) bool { return slices.Contains(commonFields, name) })
	slices.Sort(others)

	for _, name := range slices.Concat(commonFields, slices.Compact(others)) {
		path := strings.TrimSuffix(filter.Page, "/") + "/values/" + url.PathEscape(name)
		form.Fields = append(form.Fields, fieldMenu{
			Name:        name,
			Values:      filter.Parameters[name],
			Comparisons: comparisons[name],
			ValuesURL:   cleared.URL(path, table.SearchParameter, form.Text, site.SortParameter, filter.Sort.String()),
		})
	}
	return form
}
