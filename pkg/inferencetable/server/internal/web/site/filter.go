/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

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
	// MaxFilterBytes bounds an encoded filter, which every link of the list repeats.
	MaxFilterBytes = 4000
)

// SortParameter is the URL parameter for the list's order. A sorted list shows single exchanges, and does not refresh.
const SortParameter = "_sort"

// CostSort orders by cost, which the UI computes because the table stores none. It lists only the most expensive rows.
var CostSort = table.Sort{By: "cost", IsDescending: true}

// Filter is a filter together with its URL parameters. Links carry the parameters as the user wrote them, except
// that the time range is rewritten to mean the same in every time zone.
type Filter struct {
	table.Filter
	// Parameters holds the URL parameters for the conditions and the sort order, but not for the time range.
	Parameters url.Values
	Period     TimeRange
	Sort       table.Sort
	// Page is the path that the filter menus link to. options are that page's own parameters, which the links keep.
	Page    string
	Options url.Values
	// position has the pairs of URL parameters that select a page of the list.
	position []string
	// paused and chosenRange are the values of PausedParameter and chosenRangeParameter.
	paused, chosenRange string
}

// parseURLFilter parses a page's conditions, time range and _sort. It ignores other parameters that start with "_".
func parseURLFilter(query url.Values, now time.Time) (Filter, error) {
	parameters := filterParameters(query)
	if len(parameters.Encode()) > MaxFilterBytes {
		return Filter{}, table.Invalidf("the filter is too long: it must have at most %d bytes", MaxFilterBytes)
	}

	var err error
	filter := Filter{Parameters: parameters, Page: "/"}
	before, paused, chosenRange := query.Get(BeforeParameter), query.Get(PausedParameter), query.Get(chosenRangeParameter)
	if len(before+paused+chosenRange) < MaxFilterBytes {
		filter.position = []string{BeforeParameter, before, PausedParameter, paused, chosenRangeParameter, chosenRange}
		filter.paused, filter.chosenRange = paused, chosenRange
	}
	if filter.Period, err = parseTimeRange(parameters, now); err != nil {
		return filter, err
	}
	maps.DeleteFunc(parameters, func(name string, _ []string) bool { return isRangeParameter(name) })
	if filter.Filter, err = table.ParseFilter(parameters, now); err != nil {
		return filter, err
	}
	filter.Since, filter.Until = filter.Period.Since, filter.Period.Until
	if filter.Sort, err = parseListSort(query.Get(SortParameter)); err != nil {
		return filter, err
	}
	if filter.IsSorted() {
		parameters.Set(SortParameter, filter.Sort.String())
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

// IsEmpty reports whether the filter selects everything in its range.
func (f Filter) IsEmpty() bool {
	onlySorts := len(f.Parameters) == 1 && f.IsSorted()
	return len(f.Parameters) == 0 || onlySorts
}

// IsSorted reports whether the list has another order than newest first.
func (f Filter) IsSorted() bool {
	return f.Sort != table.Sort{}
}

// SearchBox returns the whole filter as text, except for the range and the sort.
func (f Filter) SearchBox() string {
	var conditions []table.Comparison
	for _, name := range slices.Sorted(maps.Keys(f.Parameters)) {
		if name == table.SearchParameter || name == SortParameter {
			continue
		}
		for _, value := range f.Parameters[name] {
			conditions = append(conditions, table.ParameterComparison(name, value))
		}
	}
	return table.JoinSearch(conditions, f.Parameters.Get(table.SearchParameter))
}

// WithoutConditions returns a filter with only the time range of f, for links that drop the other conditions.
func (f Filter) WithoutConditions() Filter {
	return Filter{Period: f.Period, Page: "/"}
}

// WithGroup narrows the links of a filter to the requests in which a field has a value. The empty value is NULL.
func (f Filter) WithGroup(field, value string) Filter {
	if value == "" {
		field, value = field+"!", table.AnyValue
	}
	f.Options = f.Query(field, value)
	return f
}

// Query returns the filter's parameters. Pairs of a name and a value override them, and an empty value removes one.
func (f Filter) Query(pairs ...string) url.Values {
	parameters := f.Period.parameters()
	maps.Copy(parameters, f.Parameters)
	maps.Copy(parameters, f.Options)
	for pair := range slices.Chunk(pairs, 2) {
		parameters.Set(pair[0], pair[1])
		if pair[1] == "" {
			parameters.Del(pair[0])
		}
	}
	return parameters
}

// URL appends the filter's parameters to path. pairs alternates names and values that override those parameters.
func (f Filter) URL(path string, pairs ...string) string {
	return strings.TrimSuffix(path+"?"+f.Query(pairs...).Encode(), "?")
}

// AllTimeURL links to the same page for all time. It is empty if the page already shows all time.
func (f Filter) AllTimeURL() string {
	if f.Period.since == AllTime {
		return ""
	}
	return f.URL(f.Page, table.SinceParameter, AllTime, table.UntilParameter, "")
}

// Bounded returns the filter with Until set to now if it was open-ended.
func (f Filter) Bounded(now time.Time) table.Filter {
	filter := f.Filter
	if filter.Until.IsZero() {
		filter.Until = now
	}
	return filter
}

// Link is a hyperlink for a template, such as a menu entry. IsCurrent marks it as selected.
type Link struct {
	Label, URL string
	IsCurrent  bool
}

// NewFilterLink returns a link to a filtered page. Its URL is empty if it would exceed MaxFilterBytes.
func NewFilterLink(label, pageURL string, isCurrent bool) Link {
	if len(pageURL) > len("/?")+MaxFilterBytes {
		pageURL = ""
	}
	return Link{Label: strutil.Truncate(label, MaxNameBytes), URL: pageURL, IsCurrent: isCurrent}
}

// Link returns a link to the page with one parameter changed.
func (f Filter) Link(label, name, value string) Link {
	return NewFilterLink(label, f.ForNewList().URL(f.Page, name, value), f.Parameters.Get(name) == value)
}

// AnyValueLink returns a link that removes all conditions on a field.
func (f Filter) AnyValueLink(field string) Link {
	var pairs []string
	for name := range f.Parameters {
		if table.ParameterComparison(name, "").Field == field {
			pairs = append(pairs, name, "")
		}
	}
	return NewFilterLink("any", f.ForNewList().URL(f.Page, pairs...), len(pairs) == 0)
}

// Toggle returns a link that adds a value to the selected values of a field, or removes it.
func (f Filter) Toggle(field, value string) Link {
	values := slices.DeleteFunc(slices.Clone(f.Parameters[field]), func(other string) bool { return other == value })
	isCurrent := len(values) < len(f.Parameters[field])
	if !isCurrent {
		values = append(values, value)
	}
	f.Parameters = maps.Clone(f.Parameters)
	f.Parameters[field] = values
	if len(values) == 0 {
		delete(f.Parameters, field)
	}
	return NewFilterLink(usage.ValueLabel(value), f.ForNewList().URL(f.Page), isCurrent)
}

// parseListSort parses the value of SortParameter. It returns the zero value for the default order, newest first.
func parseListSort(text string) (table.Sort, error) {
	if text == CostSort.String() {
		return CostSort, nil
	}
	sort, err := table.ParseSort(text)
	if sort.By == table.TimeColumn.Name && sort.IsDescending {
		return table.Sort{}, nil
	}
	return sort, err
}

// PageURL is like url, and keeps the page of the list: for the links to a row's details, and for those back.
func (f Filter) PageURL(path string, pairs ...string) string {
	return f.URL(path, slices.Concat(f.position, pairs)...)
}
