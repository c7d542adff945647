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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxFilterBytes bounds an encoded filter, which every link of the list repeats.
	maxFilterBytes = 4000
)

// sortParameter is the URL parameter for the list's order. A sorted list shows single exchanges, and does not refresh.
const sortParameter = "_sort"

// costSort orders by cost, which the UI computes because the table stores none. It lists only the most expensive rows.
var costSort = table.Sort{By: "cost", IsDescending: true}

// urlFilter is a filter together with its URL parameters. Links carry the parameters as the user wrote them, except
// that the time range is rewritten to mean the same in every time zone.
type urlFilter struct {
	table.Filter
	// parameters holds the URL parameters for the conditions and the sort order, but not for the time range.
	parameters url.Values
	period     timeRange
	sort       table.Sort
	// page is the path that the filter menus link to. options are that page's own parameters, which the links keep.
	page    string
	options url.Values
	// position has the pairs of URL parameters that select a page of the list.
	position []string
	// paused and chosenRange are the values of pausedParameter and chosenRangeParameter.
	paused, chosenRange string
}

// parseURLFilter parses a page's conditions, time range and _sort. It ignores other parameters that start with "_".
func parseURLFilter(query url.Values, now time.Time) (urlFilter, error) {
	parameters := filterParameters(query)
	if len(parameters.Encode()) > maxFilterBytes {
		return urlFilter{}, table.Invalidf("the filter is too long: it must have at most %d bytes", maxFilterBytes)
	}

	var err error
	filter := urlFilter{parameters: parameters, page: "/"}
	before, paused, chosenRange := query.Get(beforeParameter), query.Get(pausedParameter), query.Get(chosenRangeParameter)
	if len(before+paused+chosenRange) < maxFilterBytes {
		filter.position = []string{beforeParameter, before, pausedParameter, paused, chosenRangeParameter, chosenRange}
		filter.paused, filter.chosenRange = paused, chosenRange
	}
	if filter.period, err = parseTimeRange(parameters, now); err != nil {
		return filter, err
	}
	maps.DeleteFunc(parameters, func(name string, _ []string) bool { return isRangeParameter(name) })
	if filter.Filter, err = table.ParseFilter(parameters, now); err != nil {
		return filter, err
	}
	filter.Since, filter.Until = filter.period.Since, filter.period.Until
	if filter.sort, err = parseListSort(query.Get(sortParameter)); err != nil {
		return filter, err
	}
	if filter.isSorted() {
		parameters.Set(sortParameter, filter.sort.String())
	}
	return filter, nil
}

// filterParameters normalizes a submitted form: it drops blank inputs and duplicates, and turns the search box's
// conditions into parameters. A time range in the box overrides the range picker.
func filterParameters(query url.Values) url.Values {
	typed := table.ExpandSearch(url.Values{table.SearchParameter: query[table.SearchParameter]})
	hasTypedRange := len(rangeParameters(typed)) > 0
	query = maps.Clone(query)
	maps.DeleteFunc(query, func(name string, _ []string) bool {
		isOverridden := hasTypedRange && isRangeParameter(name)
		return isOverridden || (strings.HasPrefix(name, "_") && name != table.WithoutParameter)
	})

	parameters := make(url.Values)
	for name, values := range table.ExpandSearch(query) {
		for _, value := range values {
			// Trim only blank values and times. In other values, surrounding spaces are significant.
			if trimmed := strings.TrimSpace(value); trimmed == "" || isRangeParameter(name) {
				value = trimmed
			}
			isBlank := value == "" && !table.IsComparisonParameter(name)
			if !isBlank && !slices.Contains(parameters[name], value) {
				parameters.Add(name, value)
			}
		}
	}
	return parameters
}

// isEmpty reports whether the filter selects everything in its range.
func (f urlFilter) isEmpty() bool {
	onlySorts := len(f.parameters) == 1 && f.isSorted()
	return len(f.parameters) == 0 || onlySorts
}

func (f urlFilter) isSorted() bool {
	return f.sort != table.Sort{}
}

// searchBox returns the whole filter as text, except for the range and the sort.
func (f urlFilter) searchBox() string {
	var conditions []table.Comparison
	for _, name := range slices.Sorted(maps.Keys(f.parameters)) {
		if name == table.SearchParameter || name == sortParameter {
			continue
		}
		for _, value := range f.parameters[name] {
			conditions = append(conditions, table.ParameterComparison(name, value))
		}
	}
	return table.JoinSearch(conditions, f.parameters.Get(table.SearchParameter))
}

// withoutConditions returns a filter with only the time range of f, for links that drop the other conditions.
func (f urlFilter) withoutConditions() urlFilter {
	return urlFilter{period: f.period, page: "/"}
}

// query returns the filter's parameters. Pairs of a name and a value override them, and an empty value removes one.
func (f urlFilter) query(pairs ...string) url.Values {
	parameters := f.period.parameters()
	maps.Copy(parameters, f.parameters)
	maps.Copy(parameters, f.options)
	for pair := range slices.Chunk(pairs, 2) {
		parameters.Set(pair[0], pair[1])
		if pair[1] == "" {
			parameters.Del(pair[0])
		}
	}
	return parameters
}

// url appends the filter's parameters to path. pairs alternates names and values that override those parameters.
func (f urlFilter) url(path string, pairs ...string) string {
	return strings.TrimSuffix(path+"?"+f.query(pairs...).Encode(), "?")
}

// allTimeURL links to the same page for all time. It is empty if the page already shows all time.
func (f urlFilter) allTimeURL() string {
	if f.period.since == allTime {
		return ""
	}
	return f.url(f.page, table.SinceParameter, allTime, table.UntilParameter, "")
}

// bounded returns the filter with Until set to now if it was open-ended.
func (f urlFilter) bounded(now time.Time) table.Filter {
	filter := f.Filter
	if filter.Until.IsZero() {
		filter.Until = now
	}
	return filter
}

// link is a hyperlink for a template, such as a menu entry. IsCurrent marks it as selected.
type link struct {
	Label, URL string
	IsCurrent  bool
}

// newFilterLink returns a link to a filtered page. Its URL is empty if it would exceed maxFilterBytes.
func newFilterLink(label, pageURL string, isCurrent bool) link {
	if len(pageURL) > len("/?")+maxFilterBytes {
		pageURL = ""
	}
	return link{Label: strutil.Truncate(label, maxNameBytes), URL: pageURL, IsCurrent: isCurrent}
}

// link returns a link to the page with one parameter changed.
func (f urlFilter) link(label, name, value string) link {
	return newFilterLink(label, f.forNewList().url(f.page, name, value), f.parameters.Get(name) == value)
}

// anyValueLink returns a link that removes all conditions on a field.
func (f urlFilter) anyValueLink(field string) link {
	var pairs []string
	for name := range f.parameters {
		if table.ParameterComparison(name, "").Field == field {
			pairs = append(pairs, name, "")
		}
	}
	return newFilterLink("any", f.forNewList().url(f.page, pairs...), len(pairs) == 0)
}

// toggle returns a link that adds a value to the selected values of a field, or removes it.
func (f urlFilter) toggle(field, value string) link {
	values := slices.DeleteFunc(slices.Clone(f.parameters[field]), func(other string) bool { return other == value })
	isCurrent := len(values) < len(f.parameters[field])
	if !isCurrent {
		values = append(values, value)
	}
	f.parameters = maps.Clone(f.parameters)
	f.parameters[field] = values
	if len(values) == 0 {
		delete(f.parameters, field)
	}
	return newFilterLink(usage.ValueLabel(value), f.forNewList().url(f.page), isCurrent)
}

// parseListSort parses the value of sortParameter. It returns the zero value for the default order, newest first.
func parseListSort(text string) (table.Sort, error) {
	if text == costSort.String() {
		return costSort, nil
	}
	sort, err := table.ParseSort(text)
	if sort.By == table.TimeColumn.Name && sort.IsDescending {
		return table.Sort{}, nil
	}
	return sort, err
}

// pageURL is like url, and keeps the page of the list: for the links to a row's details, and for those back.
func (f urlFilter) pageURL(path string, pairs ...string) string {
	return f.url(path, slices.Concat(f.position, pairs)...)
}
