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
	parameters url.Values
}

// parseURLFilter ignores the UI's own parameters, whose names begin with an underscore.
func parseURLFilter(query url.Values, now time.Time) (urlFilter, error) {
	parameters := make(url.Values)
	for name := range query {
		if value := query.Get(name); !strings.HasPrefix(name, "_") && strings.TrimSpace(value) != "" {
			parameters.Set(name, value)
		}
	}
	if len(parameters.Encode()) > maxFilterBytes {
		return urlFilter{}, table.Invalidf("the filter is too long: it must have at most %d bytes", maxFilterBytes)
	}

	filter, err := table.ParseFilter(parameters, now)
	return urlFilter{Filter: filter, parameters: parameters}, err
}

// isEmpty reports whether the filter selects everything.
func (f urlFilter) isEmpty() bool {
	return len(f.parameters) == 0
}

// url returns a path with the filter's parameters. Pairs of a name and a value override them, and an empty value
// removes one.
func (f urlFilter) url(path string, pairs ...string) string {
	parameters := maps.Clone(f.parameters)
	for pair := range slices.Chunk(pairs, 2) {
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

// link returns a link to the list with one parameter changed.
func (f urlFilter) link(label, name, value string) link {
	return link{Label: label, URL: f.url("/", name, value), IsCurrent: f.parameters.Get(name) == value}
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
	// TriggerURL is empty if the filter is.
	TriggerURL string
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

var timePresets = []struct{ label, since string }{
	{"any time", ""},
	{"last hour", "1h"},
	{"last 24 hours", "24h"},
	{"last 7 days", "7d"},
	{"last 30 days", "30d"},
}

// newFilterForm has menus for the common fields, for those of the filter, and for the given metadata attributes.
func newFilterForm(filter urlFilter, attributes []string) filterForm {
	form := filterForm{Text: filter.Text, Time: newTimeMenu(filter)}
	if !filter.isEmpty() {
		form.TriggerURL = filter.url("/trigger")
	}

	others := slices.Collect(maps.Keys(filter.Where))
	for _, attribute := range attributes {
		others = append(others, attributeField(attribute))
	}
	others = slices.DeleteFunc(others, func(name string) bool { return slices.Contains(commonFields, name) })
	slices.Sort(others)

	for _, name := range slices.Concat(commonFields, slices.Compact(others)) {
		form.Fields = append(form.Fields, fieldMenu{
			Name:      name,
			Value:     filter.parameters.Get(name),
			ValuesURL: filter.url("/values/" + url.PathEscape(name)),
		})
	}
	return form
}

func newTimeMenu(filter urlFilter) timeMenu {
	menu := timeMenu{
		SinceText: filter.parameters.Get(table.SinceParameter),
		UntilText: filter.parameters.Get(table.UntilParameter),
		Since:     filter.Since,
		Until:     filter.Until,
	}
	for _, preset := range timePresets {
		menu.Presets = append(menu.Presets, link{
			Label:     preset.label,
			URL:       filter.url("/", table.SinceParameter, preset.since, table.UntilParameter, ""),
			IsCurrent: menu.SinceText == preset.since && menu.UntilText == "",
		})
	}
	return menu
}
