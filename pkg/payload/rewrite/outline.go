/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

// outline summarizes the fields of an object that describe their siblings, such as labels and column names.
type outline struct {
	isRead bool
	// label is that of the object's name for its data, as in {"name":"ssn","data":[1,2]} or {"key":"ssn","value":1}.
	label         *Label
	isTokenTensor bool
	// columns has the labels of the object's column names: {"columns":["age","ssn"],"data":[[41,1]]}.
	columns  *columns
	hasNames bool
	// listed has the labels of parameters.feature_names.
	listed *columns
	// otherColumns has the labels of each other list of names, which applies only to rows of its own width.
	otherColumns []*columns
	// featureColumns is the same for a list of strings in the field "features", which may be a row of data instead.
	featureColumns *columns
	// lists counts the fields that are arrays.
	lists                 int
	hasShape, hasDatatype bool
	// hasModel reports that the object names a model, as a request to an LLM does.
	hasModel bool
	// pathHash hashes the object's JSON path together with its index fields and tensor name, if any. It keeps parallel
	// texts in a stream apart, such as choices 0 and 1.
	pathHash uint64
}

func (o *outline) isTensor() bool {
	return o.hasShape && o.hasDatatype
}

func (w *walker) readOutline(o *outline, object jsonview.Value, s *scope) {
	o.isRead = true
	var name jsonview.Value
	var overridden *Label // The label of the other names, if there are several.
	hasValues, hasRows := false, false
	for key, value := range object.Fields() {
		text := key.Str()
		if value.IsArray() {
			o.lists++
			hasRows = hasRows || isValueField(text) || startsWithRow(value)
		}
		switch text {
		case "name", "key", "Name", "Key", "NAME", "KEY":
			if name.IsString() {
				overridden = overridden.join(w.Matcher.Label(clipName(s.name.text), name.Str()))
			}
			name = value
		case "label", "field": // A form's options and a classifier's answers have these too.
			if !w.isMasking && !name.Exists() {
				name = value
			}
		case "feature", "feature_name", "featureName", "column": // An explanation of a prediction has these.
			if value.IsString() {
				overridden = overridden.join(w.Matcher.Label(clipName(s.name.text), value.Str()))
			}
		case "model":
			o.hasModel = value.IsString()
		case "shape":
			o.hasShape = true
		case "datatype":
			o.hasDatatype = true
		case "parameters":
			o.listed = o.listed.union(w.labelFeatureNames(value))
		case "columns", "names", "headers", "feature_names":
			// Headers that are objects are those of HTTP.
			if names := w.listNames(value); len(names) > 0 && (text != "headers" || value.First().IsString()) {
				o.columns, o.hasNames = o.columns.union(w.labelColumns(names)), names[0] != "0"
			}
		default:
			hasValues = hasValues || isValueField(text)
		}
	}
	if hasRows && o.lists > 1 {
		w.findOtherColumns(o, object)
	}
	switch {
	case w.isMasking && o.isTensor():
		o.columns, o.listed, o.otherColumns, o.featureColumns, o.hasNames = nil, nil, nil, nil, true
	case hasValues && name.IsString():
		o.label = overridden.join(w.Matcher.Label(clipName(s.name.text), name.Str()))
		o.isTokenTensor = o.isTensor() && tokens.IsField(name.Str())
	case hasValues:
		o.label = overridden
	}
	if w.isStream {
		o.pathHash = w.hashObject(object, s)
		if o.isTensor() {
			o.pathHash = w.extendPath(o.pathHash, name.Str(), 0)
		}
	}
}

// isValueField reports whether a field contains the values that a label or a list of column names describes.
func isValueField(name string) bool {
	switch name {
	case "value", "Value", "VALUE", "values", "feature_value", "featureValue",
		"data", "rows", "ndarray", "tensor", "instances", "inputs", "features", "dataframe_split":
		return true
	}
	return false
}

func startsWithRow(list jsonview.Value) bool {
	return strings.HasPrefix(strings.TrimSpace(list.Raw()[1:]), "[")
}

func (w *walker) findOtherColumns(o *outline, object jsonview.Value) {
	const maxLists = 16

	for key, value := range object.Fields() {
		switch name := key.Str(); {
		case !value.IsArray():
		case name == "features":
			o.featureColumns = o.featureColumns.union(w.labelColumns(w.listNames(value)))
		case !isValueField(name) && name != "required" && len(o.otherColumns) < maxLists:
			if listed := w.labelColumns(w.listNames(value)); listed != nil {
				o.otherColumns = append(o.otherColumns, listed)
			}
		}
	}
}

// columnsFor returns the columns that apply to a field of an object whose value is a container. Column names apply only
// to data fields (see isValueField), to the object's only list, and to rows of their own width.
func (w *walker) columnsFor(o *outline, n *name, value jsonview.Value, inherited *columns) (found *columns) {
	switch {
	case o.hasNames && n.isValueField:
		found = o.columns
	case n.isValueField, value.IsArray() && o.lists == 1 && n.text != "shape":
		found = inherited
	}
	if n.isValueField {
		found = found.withListed(o.listed)
	}
	others := o.otherColumns
	if o.featureColumns != nil && n.text != "features" {
		others = append(slices.Clip(others), o.featureColumns)
	}
	if len(others) == 0 || !value.IsArray() {
		return found
	}
	row := value
	if startsWithRow(value) {
		row = value.First()
	} else if !n.isValueField || w.isMasking || n.text == "inputs" {
		return found // A classifier may get as many texts as labels.
	}
	width := row.Len()
	for _, other := range others {
		if len(other.labels) == width && (!w.isMasking || hasWidth(value, width)) {
			found = found.union(other)
		}
	}
	return found
}

// stringBytes is the size of a Go string header.
const stringBytes = 16

// listStrings returns the elements of a list that has only strings, and otherwise nil.
func (p *pass) listStrings(list jsonview.Value) (texts []string) {
	for _, element := range list.Elements() {
		if !element.IsString() || !p.spend(stringBytes) {
			return nil
		}
		texts = append(texts, element.Str())
	}
	return texts
}

// listNames is listStrings, but also takes the objects with which databases describe columns: [{"name":"ssn"}].
func (p *pass) listNames(list jsonview.Value) (names []string) {
	if !list.HasStrings() || !list.First().IsObject() {
		return p.listStrings(list)
	}
	for _, element := range list.Elements() {
		name := p.columnName(element)
		if !name.IsString() || !p.spend(stringBytes) {
			return nil
		}
		names = append(names, name.Str())
	}
	return names
}

// columnName returns the name of a column. Of a repeated key, it prefers a value that a rule selects.
func (p *pass) columnName(column jsonview.Value) (name jsonview.Value) {
	for key, value := range column.Fields() {
		if key.Str() == "name" {
			if name.IsString() && p.label(name.Str()).hasRules() {
				break
			}
			name = value
		}
	}
	return name
}

// labelFeatureNames returns the columns of parameters.feature_names. The names are a list, or a comma-separated string,
// because the Open Inference Protocol allows only scalar parameters.
func (p *pass) labelFeatureNames(parameters jsonview.Value) (found *columns) {
	for key, list := range parameters.Fields() {
		switch {
		case key.Str() != "feature_names":
		case list.IsString() && p.spend(stringBytes*strings.Count(list.Raw(), ",")):
			found = found.union(p.labelColumns(strings.Split(list.Str(), ",")))
		default:
			found = found.union(p.labelColumns(p.listStrings(list)))
		}
	}
	return found
}

// guessHeader returns the columns of the first row of a matrix, which may be its header.
func (p *pass) guessHeader(matrix, row jsonview.Value) *columns {
	cells := p.listStrings(row)
	hasSpace := slices.ContainsFunc(cells, func(cell string) bool { return strings.Contains(cell, " ") })
	header := p.labelHeader(cells, false)
	if header == nil || !p.isMasking {
		return header
	}
	// Nobody has asked for Mask, so it must not take the turns of a chat, or a batch of texts or of their words, for a table.
	if len(cells) < 2 || hasSpace || !hasWidth(matrix, len(cells)) {
		return nil
	}
	return header
}

// hasWidth reports whether all rows of a matrix have a width.
func hasWidth(matrix jsonview.Value, width int) bool {
	for _, row := range matrix.Elements() {
		if row.Len() != width {
			return false
		}
	}
	return true
}

// labelHeader is labelColumns, but ignores cells that look like sentences, which it overwrites. Unless the row is
// certainly a header, any long cell does.
func (p *pass) labelHeader(cells []string, isCertain bool) *columns {
	const maxSpaces = 2

	for i, cell := range cells {
		isLong := strings.Count(strings.TrimSpace(cell), " ") > maxSpaces
		if (isLong && (!isCertain || (!p.isMasking && secretname.IsSentence(cell)))) || strings.ContainsAny(cell, ":=") {
			cells[i] = ""
		}
	}
	return p.labelColumns(cells)
}

var pathSeed = maphash.MakeSeed()

// hashObject returns the hash of an object's path with its index fields, which distinguish parallel texts. An object in
// a list is identified by those, because its position changes from frame to frame.
func (w *walker) hashObject(object jsonview.Value, s *scope) uint64 {
	pathHash := s.pathHash
	for key, value := range object.Fields() {
		name := key.Str()
		// At the top level, TGI counts its tokens in "index", and Anthropic numbers its calls of tools.
		isIndex := name == "index" && (s.depth > 0 || object.Get("delta").Get("partial_json").Exists())
		if isIndex || strings.HasSuffix(name, "_index") {
			pathHash = w.extendPath(w.extendPath(pathHash, name, 0), value.Raw(), 0)
		}
	}
	return pathHash
}

// extendPath returns the hash of a JSON path extended by one step.
func (w *walker) extendPath(pathHash uint64, key string, index int) uint64 {
	if !w.isStream {
		return 0
	}
	return hashStep(pathHash, key, index)
}

func hashStep(parent uint64, key string, index int) uint64 {
	type step struct {
		parent uint64
		key    string
		index  int
	}
	return maphash.Comparable(pathSeed, step{parent: parent, key: key, index: index})
}
