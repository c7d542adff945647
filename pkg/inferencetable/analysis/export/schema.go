/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxColumns bounds the columns of an export, because clients can invent names. The widest single exchange fits.
	maxColumns = 2 * rows.MaxColumns
	maxOrigins = 1000
	// maxListed bounds the lists in notes and errors.
	maxListed = 10
)

// The names of columns that both the output and a file of labels have.
const (
	correlationIDName = "correlation_id"
	requestIDName     = "request_id"
	responseIDName    = "response_id"
	rowName           = "row"
)

// WeightName is the column of an export of rows that holds the sampling weight.
const WeightName = "sampled_rate"

var fixedFields = []flatparquet.Field{
	{Name: "time", Kind: flatparquet.Time},
	{Name: correlationIDName, Kind: flatparquet.Text},
	{Name: requestIDName, Kind: flatparquet.Text},
	{Name: rowName, Kind: flatparquet.Number},
	{Name: "revision", Kind: flatparquet.Text},
	{Name: WeightName, Kind: flatparquet.Number},
}

// role says what a column holds. It prefixes the name after a collision.
type role string

const (
	featureRole   role = "feature"
	outputRole    role = "output"
	scoreRole     role = "score"
	labelRole     role = "label"
	attributeRole role = "attribute"
)

// origin is the model that an exchange went to.
type origin struct {
	namespace, service, component, model string
}

// String returns the CLI flags that select this model, such as "--where namespace=prod --where service=shop".
func (o origin) String() string {
	var flags []string
	for _, condition := range [][2]string{
		{"namespace", o.namespace}, {"service", o.service}, {"component", o.component}, {"model", o.model},
	} {
		if condition[1] != "" {
			flags = append(flags, "--where "+condition[0]+"="+strutil.Preview(condition[1]))
		}
	}
	return strings.Join(flags, " ")
}

// schema collects the columns of the exchanges, and then lays out the file.
type schema struct {
	// columns is in the order of their first appearance. The index of a column is its ID.
	columns []*column
	ids     map[columnKey]int
	// listColumns counts the columns of further lists, which have a limit of their own.
	listColumns int
	// features[origin][id] is true if column id is a feature of that origin. Slices end at their last true element.
	features map[origin][]bool

	fields     []flatparquet.Field
	takenNames map[string]bool
}

// addFrame counts the values of a frame, and appends the IDs of its columns to ids. key says what the columns hold.
func (s *schema) addFrame(ids []int, key columnKey, frame *rows.Frame, rowCount int, hasFailed bool) ([]int, error) {
	for i, name := range frame.Names {
		key.name = name
		id, isKnown := s.ids[key]
		if !isKnown {
			if key.list != "" {
				s.listColumns++
			} else if len(s.columns)-s.listColumns == maxColumns {
				return nil, table.Invalidf("the requests have more than %d different features and outputs: "+
					"select fewer with --where, --since or --until", maxColumns)
			}
			id = len(s.columns)
			s.ids[key] = id
			s.columns = append(s.columns, &column{columnKey: key})
		}
		ids = append(ids, id)

		column := s.columns[id]
		column.rows += rowCount
		counts := &column.valueCounts
		if hasFailed {
			counts = &column.failed
		}
		for row := range rowCount {
			counts.count(frame.Row(row)[i])
		}
	}
	return ids, nil
}

func (s *schema) addOrigin(x *table.Exchange, featureIDs []int) error {
	key := origin{namespace: x.Namespace, service: x.Service, component: x.Component, model: x.Model}
	features, isKnown := s.features[key]
	if !isKnown && len(s.features) == maxOrigins {
		return table.Invalidf("the requests went to more than %d models: select one, for example with %s", maxOrigins, key)
	}
	for _, id := range featureIDs {
		for len(features) <= id {
			features = append(features, false)
		}
		features[id] = true
	}
	s.features[key] = features
	return nil
}

// checkOrigins fails if the models have different features. If several models share features, it returns a note.
func (s *schema) checkOrigins() (notes []string, err error) {
	origins := maps.Clone(s.features)
	for key := range s.features {
		// Drop the service's entry without a model name. It comes from failed or pending requests, not another model.
		if key.model != "" {
			key.model = ""
			delete(origins, key)
		}
	}
	if len(origins) < 2 {
		return nil, nil
	}

	var lines []string
	for key := range origins {
		lines = append(lines, key.String())
	}
	slices.Sort(lines)
	if len(lines) > maxListed {
		lines = append(lines[:maxListed], fmt.Sprintf("and %d more", len(lines)-maxListed))
	}
	choices := "\n  " + strings.Join(lines, "\n  ")
	features := slices.Collect(maps.Values(origins))
	if len(slices.CompactFunc(features, slices.Equal)) > 1 {
		return nil, table.Invalidf("the requests went to %d models with different features. Select one:%s",
			len(lines), choices)
	}
	return []string{fmt.Sprintf("The file mixes the rows of %d models. To select one:%s", len(lines), choices)}, nil
}

// withRole returns the columns of a role, without those of further lists.
func (s *schema) withRole(role role) []*column {
	return slices.DeleteFunc(slices.Clone(s.columns), func(c *column) bool { return c.role != role || c.list != "" })
}

// place appends columns to the fields of the file. A column whose name is taken gets its role as a prefix. Names are
// compared case-insensitively, as in SQL.
func (s *schema) place(columns []*column) {
	if s.fields == nil {
		s.fields = slices.Clone(fixedFields)
		s.takenNames = make(map[string]bool)
		for _, field := range fixedFields {
			s.claim(field.Name)
		}
	}
	// Claim the original names first, so that a prefixed name never displaces an original.
	for _, column := range columns {
		if s.claim(column.name) {
			column.fieldName = column.name
		}
	}
	for _, column := range columns {
		for attempt := 1; column.fieldName == ""; attempt++ {
			name := string(column.role) + "_" + column.name
			if attempt > 1 {
				name = fmt.Sprintf("%s_%d", name, attempt)
			}
			if s.claim(name) {
				column.fieldName = name
			}
		}
		column.position = len(s.fields)
		// Drift detection reads neither further lists nor attributes from the traffic, so it skips them in a reference.
		isExtra := column.list != "" || column.role == attributeRole
		s.fields = append(s.fields, flatparquet.Field{Name: column.fieldName, Kind: column.kind(), IsExtra: isExtra})
	}
}

func (s *schema) claim(name string) bool {
	name = strings.ToLower(name)
	isFree := !s.takenNames[name]
	s.takenNames[name] = true
	return isFree
}

// displacedName matches a name that schema.place gives to a feature or an output whose own name is taken.
var displacedName = regexp.MustCompile(fmt.Sprintf(`^(?:%s|%s)_((.+?)(?:_[2-9])?)$`, featureRole, outputRole))

// OriginalNames takes the column names of a file. If the file is an export of rows, it returns the names after the
// fixed columns, with each renamed feature or output under its own name again, such as Time for feature_Time. A model
// can also have a feature named feature_time, so the names that isOriginal accepts stay unchanged.
func OriginalNames(fields []string, isOriginal func(name string) bool) (names []string, isExport bool) {
	hasName := func(field flatparquet.Field, name string) bool { return field.Name == name }
	if !slices.EqualFunc(fixedFields, fields[:min(len(fields), len(fixedFields))], hasName) {
		return nil, false
	}
	isTaken := make(map[string]bool)
	for _, field := range fields {
		isTaken[strings.ToLower(field)] = true
	}

	names = slices.Clone(fields[len(fixedFields):])
	for i, field := range names {
		match := displacedName.FindStringSubmatch(field)
		if match == nil || isOriginal(field) {
			continue
		}
		// Try the name with its numeric suffix first, and then without it.
		for _, name := range match[1:] {
			if isTaken[strings.ToLower(name)] && !slices.Contains(names, name) {
				names[i] = name
				break
			}
		}
	}
	return names, true
}

// describeColumns returns notes on columns that were renamed, mix types, are absent from some rows, or are redacted.
func describeColumns(columns []*column, totalRows int) []string {
	var renamed, mixed, misfits, partial []string
	redacted := make(map[flatparquet.Kind][]string)
	for _, c := range slices.SortedFunc(slices.Values(columns), func(a, b *column) int {
		return cmp.Compare(a.position, b.position)
	}) {
		name := strutil.Preview(c.fieldName)
		if c.fieldName != c.name {
			renamed = append(renamed, strutil.Preview(c.name)+" to "+name)
		}
		if deciding := c.deciding(); deciding.texts > 0 && deciding.numbers > 0 {
			counts := strutil.Count(deciding.numbers, "number") + ", " + strutil.Count(deciding.texts, "string")
			mixed = append(mixed, name+" ("+counts+")")
		}
		if c.failed.texts > 0 && c.kind() == flatparquet.Number {
			misfits = append(misfits, name+" ("+strutil.Count(c.failed.texts, "row")+")")
		}
		if c.role == featureRole && c.rows < totalRows {
			partial = append(partial, name+" ("+strutil.Count(totalRows-c.rows, "row")+")")
		}
		if count := c.redacted + c.failed.redacted; count > 0 {
			redacted[c.kind()] = append(redacted[c.kind()], name+" ("+strutil.Count(count, "row")+")")
		}
	}

	var notes []string
	addNote := func(heading string, items []string) {
		if len(items) > 0 {
			notes = append(notes, heading+": "+strutil.JoinFirst(items, maxListed))
		}
	}
	addNote("Renamed, because the name is taken", renamed)
	addNote("Written as text, because the type varies", mixed)
	addNote("NULL where a failed request has text instead of a number", misfits)
	addNote("NULL where a request lacks the feature", partial)
	addNote("A placeholder where the value was redacted", redacted[flatparquet.Text])
	addNote("NULL where the number was redacted", redacted[flatparquet.Number])
	return notes
}
