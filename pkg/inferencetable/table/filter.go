/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// Filter selects exchanges. All its conditions must hold, so the zero value selects everything. rowfilter.Compile
// prepares it for use.
type Filter struct {
	// Where maps the name of a [Field] to its accepted values. A value can also be [AnyValue], and a status a class, such
	// as 5xx. Copies of a filter share the map, so change it with [Filter.With].
	Where map[string][]string
	// Comparisons are the conditions with an operator other than [Equal]. A field can have several.
	Comparisons []Comparison
	// Exclusions each leave out the exchanges that they select. An erasure does not accept them.
	Exclusions []Conjunction
	// Text is a phrase of up to 1000 characters that occurs in any string or body of the exchange. Case, JSON
	// escapes, and line breaks or punctuation between its words are ignored. A body can be in UTF-8, UTF-16 or Latin-1.
	Text string
	// Search contains up to 32 words and "quoted phrases". Each must occur as Text does, in any order and in any column.
	// An erasure does not accept it.
	Search string
	// Since and Until bound the time of the exchange. Since is inclusive and Until exclusive. Zero means unbounded.
	Since, Until time.Time
	// Scope limits the result to some teams. Nil means all teams.
	Scope *Scope
	// IDs limits the result to the exchanges with one of these IDs in any of [ExchangeIDColumns]. Nil means all exchanges,
	// and an empty list none. A table server applies it to selections and searches, but our API client sends it only for
	// [Querier.Select].
	IDs []string
	// DerivedFrom limits the result to the exchanges whose derived_from is one of these IDs. Nil means no limit.
	DerivedFrom []string
	// Engine selects the query engine for Aggregate and MetadataKeys. [Filter.Values] does not encode it.
	Engine Engine
	// TeamBy is the metadata attribute whose values are teams, and so match only in their own letter case. The table that
	// evaluates the filter sets it, and it is never part of a URL.
	TeamBy string
}

// Scope is the set of teams whose exchanges a user may read. It is set by the server, and is never part of a URL.
type Scope struct {
	// TeamBy is the metadata attribute whose values are teams. If it is empty, each namespace is a team.
	TeamBy string
	// Teams lists the readable teams. An empty list selects nothing.
	Teams []string
}

// The URL parameters of a filter that are not fields.
const (
	TextParameter   = "text"
	SearchParameter = "search"
	SinceParameter  = "since"
	UntilParameter  = "until"
)

// isFieldParameter reports whether a URL parameter of a filter is the name of a [Field].
func isFieldParameter(name string) bool {
	return name != TextParameter && name != SearchParameter && name != SinceParameter && name != UntilParameter &&
		name != WithoutParameter
}

// ParseFilter is the one parser of filters, and the inverse of [Filter.Values]. docs/table/reference/search.md#filters has the
// grammar. A time without an offset is in the time zone of now. Conditions on the time become Since and Until, except
// with [NotEqual]. It ignores no parameter, not even a blank one, because an erasure would then delete too much. The
// error matches [ErrInvalid].
func ParseFilter(values url.Values, now time.Time) (Filter, error) {
	var filter Filter
	values = ExpandSearch(values)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		isRepeatable := (isFieldParameter(name) && name != TimeColumn.Name) || name == WithoutParameter
		if !isRepeatable && len(values[name]) > 1 {
			return Filter{}, Invalidf("invalid parameter %q: must appear once", name)
		}
		for _, value := range values[name] {
			if err := filter.addParameter(name, value, now); err != nil {
				return Filter{}, err
			}
		}
	}
	if err := filter.Validate(); err != nil {
		return Filter{}, err
	}
	return filter, nil
}

func (f *Filter) addParameter(name, value string, now time.Time) (err error) {
	switch trimmed := strings.TrimSpace(value); {
	case IsComparisonParameter(name):
		err = f.addComparison(ParameterComparison(name, value), now)
	case trimmed == "":
		err = Invalidf("invalid parameter %.100q: must not be blank", name)
	case name == WithoutParameter:
		var exclusion Conjunction
		exclusion, err = ParseConjunction(value)
		f.Exclusions = append(f.Exclusions, exclusion)
	case name == TextParameter:
		f.Text = trimmed
	case name == SearchParameter:
		f.Search = trimmed
		err = checkWords(trimmed)
	case name == SinceParameter || name == UntilParameter:
		err = f.addBound(name, trimmed, now)
	default:
		err = f.addComparison(Comparison{Field: name, Operator: Equal, Value: value}, now)
	}
	return err
}

func (f *Filter) addBound(parameter, text string, now time.Time) error {
	bound, err := parseTime(parameter, text, now)
	if parameter == SinceParameter {
		f.narrow(bound, time.Time{})
	} else {
		f.narrow(time.Time{}, bound)
	}
	return err
}

// Validate returns an error that names the first invalid condition and the remedy, and matches [ErrInvalid].
func (f Filter) Validate() error {
	for name, values := range f.Where {
		if len(values) == 0 {
			return Invalidf("missing value for %s", name)
		}
	}
	for _, comparison := range f.Comparisons {
		if comparison.Operator == Equal {
			return Invalidf("invalid comparison %.100q: an equality belongs in Where", comparison)
		}
	}
	for _, comparison := range f.Conditions() {
		if err := comparison.validate(); err != nil {
			return err
		}
		if err := comparison.validateValue(); err != nil {
			return err
		}
	}
	for _, exclusion := range f.Exclusions {
		if err := exclusion.validate(); err != nil {
			return err
		}
	}
	if len(f.TextConditions()) > search.MaxTerms {
		return Invalidf("too many conditions on input and output: use at most %d", search.MaxTerms)
	}
	if err := search.Validate(f.Search, f.Text); err != nil {
		return Invalidf("%w", err)
	}
	return nil
}

// Values returns the filter as URL parameters, without its scope and its lists of IDs.
func (f Filter) Values() url.Values {
	values := make(url.Values)
	for _, comparison := range f.Conditions() {
		values.Add(comparison.Parameter())
	}
	for _, exclusion := range f.Exclusions {
		values.Add(WithoutParameter, exclusion.String())
	}
	if f.Text != "" {
		values.Set(TextParameter, f.Text)
	}
	if f.Search != "" {
		values.Set(SearchParameter, quoteConditions(f.Search))
	}
	if !f.Since.IsZero() {
		values.Set(SinceParameter, f.Since.UTC().Format(time.RFC3339Nano))
	}
	if !f.Until.IsZero() {
		values.Set(UntilParameter, f.Until.UTC().Format(time.RFC3339Nano))
	}
	return values
}

// Clauses groups the filter's conditions so that an exchange must satisfy at least one in every group. Each field of
// Where forms a group, sorted by name, followed by one group for each of Comparisons.
func (f Filter) Clauses() [][]Comparison {
	var clauses [][]Comparison
	for _, name := range slices.Sorted(maps.Keys(f.Where)) {
		var clause []Comparison
		for _, value := range f.Where[name] {
			clause = append(clause, Comparison{Field: name, Operator: Equal, Value: value})
		}
		clauses = append(clauses, clause)
	}
	return slices.AppendSeq(clauses, slices.Chunk(f.Comparisons, 1))
}

// Conditions returns the conditions of all [Filter.Clauses].
func (f Filter) Conditions() []Comparison {
	return slices.Concat(f.Clauses()...)
}

// AllConditions returns [Filter.Conditions], and then those of the exclusions.
func (f Filter) AllConditions() []Comparison {
	return append(f.Conditions(), slices.Concat(f.Exclusions...)...)
}

// With returns a copy of the filter in which a field must have this value, instead of its values in Where. The empty
// value removes the field from Where.
func (f Filter) With(field, value string) Filter {
	where := map[string][]string{}
	maps.Copy(where, f.Where)
	where[field] = []string{value}
	if value == "" {
		delete(where, field)
	}
	f.Where = where
	return f
}

// Without returns a copy of the filter in which a field must also differ from this value, or be NULL. With [AnyValue],
// the field must be NULL.
func (f Filter) Without(field, value string) Filter {
	differs := Comparison{Field: field, Operator: NotEqual, Value: value}
	f.Comparisons = append(slices.Clip(f.Comparisons), differs)
	return f
}

// Accepted returns the values to which Where restricts a field. It returns nil if Where omits the field, or accepts
// [AnyValue].
func (f Filter) Accepted(field string) []string {
	if slices.Contains(f.Where[field], AnyValue) {
		return nil
	}
	return f.Where[field]
}

// Only returns the single value that Where accepts for a field, or "" if Where accepts several or all.
func (f Filter) Only(field string) string {
	if values := f.Accepted(field); len(values) == 1 {
		return values[0]
	}
	return ""
}

// Admits reports whether Where accepts any value of a field, or lists this one. Values are literal: 5xx does not admit
// 503.
func (f Filter) Admits(field, value string) bool {
	values := f.Accepted(field)
	return values == nil || slices.Contains(values, value)
}

// HasIDs reports whether the filter has a list in IDs or DerivedFrom.
func (f Filter) HasIDs() bool {
	return f.IDs != nil || f.DerivedFrom != nil
}

// HasWords reports whether the filter has a Text or a Search, and so reads the bodies.
func (f Filter) HasWords() bool {
	return f.Text != "" || f.Search != ""
}

// ReadsTexts reports whether the filter searches text, by words or as in input:refund. Trino cannot run such filters.
func (f Filter) ReadsTexts() bool {
	return f.HasWords() || len(f.TextConditions()) > 0
}

// WithoutTexts returns a copy of the filter without its words, and without the conditions such as input:refund.
func (f Filter) WithoutTexts() Filter {
	f.Text, f.Search = "", ""
	f.Comparisons = slices.DeleteFunc(slices.Clone(f.Comparisons), Comparison.searchesText)
	return f
}

// TextConditions returns the conditions such as input:refund.
func (f Filter) TextConditions() []Comparison {
	return slices.DeleteFunc(slices.Clone(f.Comparisons), func(c Comparison) bool { return !c.Operator.SearchesText() })
}

var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly}

// resolveDay converts a time such as "today", "yesterday 14:00", "2026-12-21 14:00" or "14:00" to one of timeLayouts.
func resolveDay(text string, now time.Time) string {
	day, clock, _ := strings.Cut(text, " ")
	if isClock(text) {
		day, clock = "today", text
	}
	// Calculate in UTC, where daylight saving time cannot shift the result to another day.
	today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
	switch day {
	case "today":
		day = today.Format(time.DateOnly)
	case "yesterday":
		day = today.AddDate(0, 0, -1).Format(time.DateOnly)
	}
	if clock == "" {
		return day
	}
	return day + "T" + clock
}

// isClock reports whether a time lacks its date, as 14:00 does.
func isClock(text string) bool {
	hour, _, hasColon := strings.Cut(text, ":")
	return hasColon && len(hour) <= len("14")
}

// ParseBounds returns the filter of the parameters since and until, each of which may be blank.
func ParseBounds(since, until string, now time.Time) (Filter, error) {
	values := url.Values{SinceParameter: {since}, UntilParameter: {until}}
	maps.DeleteFunc(values, func(_ string, list []string) bool { return strings.TrimSpace(list[0]) == "" })
	return ParseFilter(values, now)
}

func parseTime(parameter, text string, now time.Time) (time.Time, error) {
	if number, hasUnit := strings.CutSuffix(text, "d"); hasUnit {
		// Limit the days, because a larger number could overflow into the future and make an erasure select everything.
		const maxDays = 100_000
		if days, err := strconv.Atoi(number); err == nil && days >= 0 && days <= maxDays {
			return now.AddDate(0, 0, -days), nil
		}
	}
	if age, err := time.ParseDuration(text); err == nil && age >= 0 {
		return now.Add(-age), nil
	}
	// Accept a time as the commands print it. Go would read an abbreviation that the local zone lacks as UTC.
	printed, err := time.ParseInLocation(time.DateTime+" MST", text, now.Location())
	hasKnownZone := printed.Location() == now.Location() || printed.Location() == time.UTC
	if err == nil && hasKnownZone && printed.After(time.Time{}) {
		return printed, nil
	}
	for _, layout := range timeLayouts {
		// Accept the zero time only as the start of a period. As its end, a filter would read it as "no upper limit".
		parsed, err := time.ParseInLocation(layout, resolveDay(text, now), now.Location())
		if err == nil && (parsed.After(time.Time{}) || parameter == SinceParameter) {
			return parsed, nil
		}
	}
	return time.Time{}, Invalidf("invalid time %q for %s: must be a duration such as 24h or 7d, "+
		`today, yesterday, or a time such as 2026-12-21, 14:00, "2026-12-21 14:00" or "yesterday 14:00"`, text, parameter)
}

// Field is something to filter or group by: a short column, a metadata attribute, a score (see [ScoresColumn]),
// [ToolField], or "id", which stands for any of [IDColumns]. Its name is the same in URLs, the web UI and --where.
type Field struct {
	// Columns hold the field's value. A filter needs a match in only one of them.
	Columns []*Column
	// MetadataKey is the name of the attribute or the score, if Columns is a map column.
	MetadataKey string
}

const (
	anyIDField = "id"
	// ToolField is the field that matches any one name in [Exchange.CalledTools]. Grouping by it uses the whole list.
	ToolField = "tool"
	// MetadataPrefix selects a metadata attribute whose name collides with a column or a URL parameter.
	MetadataPrefix = "metadata."
)

// ExchangeIDColumns are the columns that name one request, unlike a trace ID.
var ExchangeIDColumns = []*Column{
	CorrelationIDColumn, MustColumn("request_id"), MustColumn("client_request_id"), MustColumn("response_id"),
}

// IDColumns are the columns that the field "id" stands for.
var IDColumns = append(slices.Clip(ExchangeIDColumns), MustColumn("trace_id"))

// IndexedColumns lists the columns whose exact values can be looked up in a block's index. Adding a column that
// existing files already store requires a new index version.
var IndexedColumns = append(slices.Clip(IDColumns),
	MustColumn("user_id"), MustColumn("session_id"), MustColumn("derived_from"))

// ParseField returns the field with the given name. Any name that is neither one of [ColumnFields] nor score.NAME is a
// metadata attribute.
func ParseField(name string) Field {
	if score, isScore := strings.CutPrefix(name, ScorePrefix); isScore {
		return Field{Columns: []*Column{ScoresColumn}, MetadataKey: score}
	}
	if name == anyIDField {
		return Field{Columns: IDColumns}
	}
	if name == ToolField {
		return Field{Columns: []*Column{MustColumn("called_tools")}}
	}
	if column, exists := LookupColumn(name); exists && isFilterable(column) {
		return Field{Columns: []*Column{column}}
	}
	return Field{Columns: []*Column{MetadataColumn}, MetadataKey: strings.TrimPrefix(name, MetadataPrefix)}
}

// IsMetadata reports whether the field is a metadata attribute.
func (f Field) IsMetadata() bool {
	return f.Columns[0] == MetadataColumn
}

// ColumnFields returns the sorted names of all fields except the metadata attributes.
func ColumnFields() []string {
	return sortedFields(anyIDField, ToolField)
}

// sortedFields returns the given names and the names of the filterable columns, sorted.
func sortedFields(names ...string) []string {
	for _, column := range RequestFile.Columns() {
		if isFilterable(column) {
			names = append(names, column.Name)
		}
	}
	slices.Sort(names)
	return names
}

// MetadataField returns the name of the field for a metadata attribute.
func MetadataField(attribute string) string {
	_, isColumn := LookupColumn(attribute)
	isTaken := isColumn || !ParseField(attribute).IsMetadata() || !isFieldParameter(attribute)
	// The web UI and the API begin their own URL parameters with an underscore.
	hasReservedPrefix := strings.HasPrefix(attribute, MetadataPrefix) || strings.HasPrefix(attribute, "_")
	if isTaken || hasReservedPrefix {
		return MetadataPrefix + attribute
	}
	return attribute
}

// isFilterable reports whether a column can be a [Field]. The time cannot, because filters use Since and Until.
func isFilterable(column *Column) bool {
	return column.IsShort() && column.Type != TypeMap && column.Type != TypeTimestamp
}
