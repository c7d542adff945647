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

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxFilterBytes bounds an encoded filter, which every link of the list repeats.
	maxFilterBytes = 4000
	// defaultPeriod is what charts and value lists cover if the filter has no start.
	defaultPeriod = 24 * time.Hour
	// aggregationTimeout bounds the queries for charts and value lists.
	aggregationTimeout = 20 * time.Second
)

// urlFilter is a filter together with its URL parameters. Links repeat the parameters as the user wrote them, so a
// relative time such as 24h stays relative.
type urlFilter struct {
	table.Filter
	// parameters include sortParameter.
	parameters url.Values
	sort       table.Sort
	// page is the path to which the menus lead, and options are its own parameters, which they keep.
	page    string
	options url.Values
}

// parseURLFilter ignores the UI's own parameters, whose names begin with an underscore, except for the sort. The
// conditions in the search box become parameters of their own, and override the menus' parameters.
func parseURLFilter(query url.Values, now time.Time) (urlFilter, error) {
	parameters, err := filterParameters(query)
	if err != nil {
		return urlFilter{}, err
	}
	if len(parameters.Encode()) > maxFilterBytes {
		return urlFilter{}, table.Invalidf("the filter is too long: it must have at most %d bytes", maxFilterBytes)
	}

	filter := urlFilter{parameters: parameters, page: "/"}
	if filter.Filter, err = table.ParseFilter(parameters, now); err != nil {
		return filter, err
	}
	if filter.sort, err = parseListSort(query.Get(sortParameter)); err != nil {
		return filter, err
	}
	if filter.isSorted() {
		parameters.Set(sortParameter, filter.sort.String())
	}
	return filter, nil
}

func filterParameters(query url.Values) (url.Values, error) {
	parameters := make(url.Values)
	conditions, search := table.SplitSearch(query.Get(table.SearchParameter))
	for _, condition := range conditions {
		if err := condition.AddTo(parameters); err != nil {
			return nil, err
		}
	}
	if search != "" {
		parameters.Set(table.SearchParameter, search)
	}

	for name, values := range query {
		switch {
		case strings.HasPrefix(name, "_") || name == table.SearchParameter:
		case table.IsComparisonParameter(name):
			parameters[name] = append(parameters[name], values...)
		case !parameters.Has(name) && strings.TrimSpace(values[0]) != "":
			parameters.Set(name, values[0])
		}
	}
	return parameters, nil
}

// isEmpty reports whether the filter selects everything.
func (f urlFilter) isEmpty() bool {
	return len(f.parameters) == 0 || len(f.parameters) == 1 && f.isSorted()
}

func (f urlFilter) isSorted() bool {
	return f.sort != table.Sort{}
}

// searchBox returns the search, after the conditions whose parameters have no menu.
func (f urlFilter) searchBox(hasMenu func(parameter string) bool) string {
	var conditions []table.Comparison
	for _, name := range slices.Sorted(maps.Keys(f.parameters)) {
		if name == table.SearchParameter || name == sortParameter || hasMenu(name) {
			continue
		}
		for _, value := range f.parameters[name] {
			conditions = append(conditions, table.ParameterComparison(name, value))
		}
	}
	return table.JoinSearch(conditions, f.parameters.Get(table.SearchParameter))
}

// hasMenu reports whether the form shows a parameter outside the search box.
func hasMenu(parameter string) bool {
	isInBox := parameter == table.TextParameter || parameter == table.TimeColumn.Name
	return !isInBox && !table.IsComparisonParameter(parameter)
}

// isTimeCondition reports whether a parameter is a condition such as time>24h.
func isTimeCondition(parameter string) bool {
	return table.ParameterComparison(parameter, "").Field == table.TimeColumn.Name
}

// url returns a path with the filter's parameters. Pairs of a name and a value override them, and an empty value
// removes one. A new end of the period also removes the conditions on the time.
func (f urlFilter) url(path string, pairs ...string) string {
	parameters := make(url.Values)
	maps.Copy(parameters, f.parameters)
	maps.Copy(parameters, f.options)
	for pair := range slices.Chunk(pairs, 2) {
		if pair[0] == table.UntilParameter {
			maps.DeleteFunc(parameters, func(name string, _ []string) bool { return isTimeCondition(name) })
		}
		parameters.Set(pair[0], pair[1])
		if pair[1] == "" {
			parameters.Del(pair[0])
		}
	}
	if len(parameters) == 0 {
		return path
	}
	return path + "?" + parameters.Encode()
}

// bounded returns the filter with both a start and an end.
func (f urlFilter) bounded(now time.Time) table.Filter {
	filter := f.Filter
	if filter.Until.IsZero() {
		filter.Until = now
	}
	if filter.Since.IsZero() {
		filter.Since = filter.Until.Add(-defaultPeriod)
	}
	return filter
}

// link is an entry of a menu, or a tag.
type link struct {
	Label, URL string
	IsCurrent  bool
}

// link returns a link to the page with one parameter changed. It has no URL if that filter would be too long.
func (f urlFilter) link(label, name, value string) link {
	result := link{Label: strutil.Truncate(label, maxNameBytes), IsCurrent: f.parameters.Get(name) == value}
	if pageURL := f.url(f.page, name, value); len(pageURL) <= len("/?")+maxFilterBytes {
		result.URL = pageURL
	}
	return result
}

// attributeField returns the field that filters by a metadata attribute. For userid that is the column user_id.
func attributeField(attribute string) string {
	for _, column := range table.Columns {
		if attribute != "" && column.Attribute == attribute {
			return column.Name
		}
	}
	return table.MetadataField(attribute)
}

// filterForm is the view of the search box and the menus.
type filterForm struct {
	Text   string
	Fields []fieldMenu
	Time   timeMenu
	// Sort is nil on a page without a list.
	Sort *sortMenu
	// Options are the parameters of the page.
	Options url.Values
	// ClearURL is empty unless the filter has a condition.
	ClearURL string
}

type fieldMenu struct {
	Name, Value string
	// ValuesURL loads the values that exist.
	ValuesURL string
}

type timeMenu struct {
	// SinceText and UntilText are as the user wrote them.
	SinceText, UntilText string
	Since, Until         time.Time
	Presets              []link
}

// commonFields always have a menu.
var commonFields = []string{"service", "status", "failed", "model", "user_id"}

type timePreset struct{ label, since, until string }

var listPresets = []timePreset{
	{"any time", "", ""},
	{"last hour", "1h", ""},
	{"last 24 hours", "24h", ""},
	{"last 7 days", "7d", ""},
	{"last 30 days", "30d", ""},
}

// newFilterForm has menus for the common fields, for the fields in the filter, and for the given metadata attributes
// and other fields.
func newFilterForm(filter urlFilter, attributes []string, presets []timePreset, fields ...string) filterForm {
	form := filterForm{Text: filter.searchBox(hasMenu), Time: newTimeMenu(filter, presets), Options: filter.options}
	if !filter.isEmpty() {
		form.ClearURL = urlFilter{options: filter.options}.url(filter.page)
	}

	others := append(slices.Collect(maps.Keys(filter.Where)), fields...)
	for _, attribute := range attributes {
		others = append(others, attributeField(attribute))
	}
	others = slices.DeleteFunc(others, func(name string) bool { return slices.Contains(commonFields, name) })
	slices.Sort(others)

	for _, name := range slices.Concat(commonFields, slices.Compact(others)) {
		form.Fields = append(form.Fields, fieldMenu{
			Name:      name,
			Value:     filter.parameters.Get(name),
			ValuesURL: filter.url(strings.TrimSuffix(filter.page, "/") + "/values/" + url.PathEscape(name)),
		})
	}
	return form
}

func newTimeMenu(filter urlFilter, presets []timePreset) timeMenu {
	menu := timeMenu{
		SinceText: filter.parameters.Get(table.SinceParameter),
		UntilText: filter.parameters.Get(table.UntilParameter),
		Since:     filter.Since,
		Until:     filter.Until,
	}
	for _, preset := range presets {
		menu.Presets = append(menu.Presets, link{
			Label:     preset.label,
			URL:       filter.url(filter.page, table.SinceParameter, preset.since, table.UntilParameter, preset.until),
			IsCurrent: menu.SinceText == preset.since && menu.UntilText == preset.until,
		})
	}
	return menu
}
