/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

// maxDepth is the number of levels of JSON that are read. Each level scans its value again.
const maxDepth = 32

// stringBytes is the size of a Go string header (pointer and length).
const stringBytes = 16

// partBytes is the memory of an entry in walker.parts.
const partBytes = 32

var pathSeed = maphash.MakeSeed()

// walker traverses JSON and collects the edits that redact it. The JSON is a whole body, or is embedded in a string.
type walker struct {
	editor
	// nesting is how many more levels of documents within strings may be parsed.
	nesting int

	// isBody is true for a whole body, and false for JSON embedded in a string, which leaves the fields below unset.
	isBody     bool
	topColumns columns
	// copies collects the edits that remove other forms of a text, such as its token IDs or speech. The edits that redact
	// the text itself go to the embedded editor.
	copies editor
	// structure returns the spans that decoding depends on, such as roles. It is lazy, as most bodies need no edit.
	structure func() []payload.Span
	// isStream reports that the strings at the same path in each frame are the pieces of one text.
	isStream bool
	// parts maps the body offset of each JSON string that is a piece of a longer text to that text's key in splitTexts.
	parts      map[int]place
	splitTexts map[place]*splitText
	// harmless holds short strings that need no edit, each with its field's name, because records repeat them.
	harmless map[[2]string]bool
}

func (p *pass) newWalker(text string, nesting int) *walker {
	return &walker{editor: editor{pass: p, text: text}, nesting: nesting}
}

// newBodyWalker returns the walker of a whole body, which is JSON unless it consists of server-sent events.
func (p *pass) newBodyWalker(text string, isEvents bool) *walker {
	decoder, data := p.source.Decoder, jsonview.Bytes(text)
	w := p.newWalker(text, maxNesting)
	w.isBody = true
	w.topColumns = p.features
	w.copies = w.editor
	w.structure = sync.OnceValue(func() []payload.Span { return decoder.Structure(data) })
	w.splitTexts = map[place]*splitText{}
	w.parts = map[int]place{}
	w.harmless = map[[2]string]bool{}
	hasFrames := isEvents || (!p.source.IsRequest && hasSeveralFrames(decoder, text))
	w.isStream = hasFrames && !decoder.Protocol().HasWholeFrames()
	for i, split := range payload.SplitTexts(data) {
		// Decide whether to redact these strings as one text. A stream's strings are normally joined across frames instead.
		// The exception is a list within one frame whose joined text contains a sensitive value.
		isJoined := !w.isStream || (split.IsList && len(p.findInText(split.Text, maxNesting)) > 0)
		if isJoined && p.spend(partBytes*len(split.Spans)) {
			for _, span := range split.Spans {
				w.parts[span.Start] = place{splitText: i + 1}
			}
		}
	}
	return w
}

// hasSeveralFrames reports whether JSON is a stream: several documents, or the array in which Gemini sends its frames.
func hasSeveralFrames(decoder payload.Decoder, text string) bool {
	for first := range bodyparse.Documents(text) {
		isFollowed := strings.TrimSpace(text[first.End:]) != ""
		isArrayOfFrames := text[first.Start] == '[' && decoder.Family() == payload.FamilyLLM
		return isFollowed || isArrayOfFrames
	}
	return false
}

// scope is the context that a JSON value inherits from its enclosing objects and arrays.
type scope struct {
	depth int
	// key is the name of the nearest field.
	key string
	// isMasked reports that the value must be masked, because its field or an enclosing one has a sensitive name.
	isMasked bool
	// columns marks the sensitive positions in each list of scalars within the value.
	columns columns
	// pathHash is the hash of the value's JSON path, which links its pieces across frames. It is set only in a stream.
	pathHash uint64
}

func (w *walker) walk(value gjson.Result, s scope) {
	switch {
	case w.err != nil, value.Type == gjson.Null, value.Raw == `""`:
	case value.Type != gjson.JSON && s.isMasked && !w.isStructure(value):
		w.replaceValue(value, `"`+payload.Mask+`"`)
	case value.Type == gjson.String:
		w.walkString(value, s)
	case value.Type != gjson.JSON:
	case !s.isMasked && s.columns == nil && !strings.Contains(value.Raw, `"`): // It has only numbers.
	case s.depth >= maxDepth && s.isMasked:
		w.replaceValue(value, `"`+payload.Mask+`"`)
	case s.depth >= maxDepth:
		w.refuseIfSensitive(value.Raw)
	case value.IsObject():
		w.walkObject(value, s)
	default:
		w.walkArray(value, s)
	}
}

func (w *walker) replaceValue(value gjson.Result, replacement string) {
	w.replace(value.Index, value.Index+len(value.Raw), replacement)
}

func (w *walker) removeCopy(value gjson.Result) {
	w.copies.replace(value.Index, value.Index+len(value.Raw), "null")
}

func (w *walker) isStructure(value gjson.Result) bool {
	if !w.isBody {
		return false
	}
	spans := w.structure()
	i, _ := slices.BinarySearchFunc(spans, value.Index+1, func(span payload.Span, end int) int { return span.End - end })
	return i < len(spans) && spans[i].Start <= value.Index
}

func (w *walker) walkString(value gjson.Result, s scope) {
	at, isPiece := w.parts[value.Index]
	switch {
	case isPiece && len(w.findAfterLabel(s.key, value.Str)) > 0: // For example, "phone":["4155552671"," 4155552672"].
		isPiece = false
	case w.isStream && !isPiece:
		at, isPiece = place{pathHash: s.pathHash}, true
	}
	if !isPiece {
		w.rewriteString(value, s.key)
		return
	}
	span := payload.Span{Start: value.Index, End: value.Index + len(value.Raw)}
	w.addPiece(at, piece{Span: span, isQuoted: true}, value.Str)
}

func (w *walker) rewriteString(value gjson.Result, key string) {
	const maxHarmlessBytes, maxHarmless = 64, 1024
	mayRepeat := w.isBody && len(key)+len(value.Str) <= maxHarmlessBytes
	if mayRepeat && w.harmless[[2]string{key, value.Str}] {
		return
	}
	edits := w.findInText(value.Str, w.nesting)
	mayRepeat = mayRepeat && len(edits) == 0
	// Do not redact by name in a tool's description, where "email: The customer's address" only documents a parameter.
	if len(edits) > 0 && key == "description" && w.isStructure(value) {
		w.sparesNames = true
		edits = w.findInText(value.Str, w.nesting)
		w.sparesNames = false
	}
	if len(edits) == 0 {
		edits = w.findAfterLabel(key, value.Str)
	}
	if len(edits) > 0 {
		w.replaceValue(value, quote(applyToText(value.Str, edits)))
	} else if mayRepeat && len(w.harmless) < maxHarmless {
		w.harmless[[2]string{key, value.Str}] = true
	}
}

func (w *walker) walkArray(array gjson.Result, s scope) {
	length := 0
	if s.columns != nil {
		for range jsonview.Elements(array) {
			length++
		}
	}
	s.depth++
	for i, element := range jsonview.Elements(array) {
		inner := s
		if element.Type != gjson.JSON {
			inner.isMasked = s.isMasked || s.columns.covers(i, length)
			inner.pathHash = w.extendPath(s.pathHash, "", i)
		}
		if w.isBody && isTokenObject(element) {
			w.removeCopy(element)
			continue
		}
		w.walk(element, inner)
		// The first row of a matrix can be its header: [["age","ssn"],[41,"x"]].
		if i == 0 && s.columns == nil && !s.isMasked && element.IsArray() {
			s.columns = w.findHeader(w.listStrings(element))
		}
	}
}

// listStrings returns the elements of a list that has only strings, and otherwise nil.
func (p *pass) listStrings(list gjson.Result) []string {
	var texts []string
	for _, element := range jsonview.Elements(list) {
		if element.Type != gjson.String || !p.spend(stringBytes) {
			return nil
		}
		texts = append(texts, element.Str)
	}
	return texts
}

// findListedColumns returns the sensitive columns among parameters.feature_names, or fallback if there are none. The
// names are a list, or a comma-separated string, because the Open Inference Protocol allows only scalar parameters.
func (p *pass) findListedColumns(parameters gjson.Result, fallback columns) columns {
	list := parameters.Get("feature_names")
	if !list.Exists() {
		return fallback
	}
	names := p.listStrings(list)
	if list.Type == gjson.String && p.spend(stringBytes*strings.Count(list.Str, ",")) {
		names = strings.Split(list.Str, ",")
	}
	if found := p.findColumns(names); found != nil {
		return found
	}
	return fallback
}

// extendPath returns the hash of a JSON path extended by one step. An object in a list is identified by its "index"
// field, because its position changes from frame to frame.
func (w *walker) extendPath(pathHash uint64, key string, index int) uint64 {
	if !w.isStream {
		return 0
	}
	type step struct {
		parent uint64
		key    string
		index  int
	}
	return maphash.Comparable(pathSeed, step{parent: pathHash, key: key, index: index})
}

// outline summarizes the fields of an object that describe their siblings, such as labels and column names.
type outline struct {
	// label is the object's name for its data, such as "ssn" in {"name":"ssn","data":[1,2]} or {"key":"ssn","value":1}.
	label string
	// columns marks the sensitive entries of the object's column names: {"columns":["age","ssn"],"data":[[41,1]]}.
	columns  columns
	hasNames bool
	// lists counts the fields that are arrays.
	lists                 int
	hasShape, hasDatatype bool
	// hasModel reports that the object names a model, as a request to an LLM does.
	hasModel bool
	// pathHash hashes the object's JSON path together with its index fields and tensor name, if any. It keeps parallel
	// texts in a stream apart, such as choices 0 and 1.
	pathHash uint64
}

func (w *walker) readOutline(object gjson.Result, s scope) outline {
	o := outline{pathHash: s.pathHash}
	var parameters gjson.Result
	for key, value := range jsonview.Fields(object) {
		if value.IsArray() {
			o.lists++
		}
		switch key {
		case "name", "key":
			o.label = value.Str
		case "model":
			o.hasModel = value.Type == gjson.String
		case "shape":
			o.hasShape = true
		case "datatype":
			o.hasDatatype = true
		case "parameters":
			parameters = value
		case "columns", "names", "headers", "feature_names":
			names := w.listStrings(value)
			o.columns, o.hasNames = w.findColumns(names), len(names) > 0 && names[0] != "0"
		}
		// Index fields distinguish parallel texts. Ignore a top-level "index", which TGI uses as a token counter.
		isNestedIndex := key == "index" && s.depth > 0
		if isNestedIndex || strings.HasSuffix(key, "_index") {
			o.pathHash = w.extendPath(o.pathHash, key, int(value.Int()))
		}
	}
	if listed := w.findListedColumns(parameters, nil); listed != nil {
		o.columns, o.hasNames = listed, true
	}
	if o.isTensor() {
		o.pathHash = w.extendPath(o.pathHash, o.label, 0)
	}
	return o
}

func (o outline) isTensor() bool {
	return o.hasShape && o.hasDatatype
}

func (w *walker) walkObject(object gjson.Result, s scope) {
	o := w.readOutline(object, s)
	isTokenTensor := o.isTensor() && tokens.IsField(o.label)
	isLabelled := o.label != "" && (w.isSensitive("", o.label) || isTokenTensor)
	for key, value := range object.ForEach {
		name := key.Str
		w.rewriteString(key, "")
		isLabelledValue := isLabelled && isValueField(name)
		inner := scope{
			depth:    s.depth + 1,
			key:      name,
			isMasked: s.isMasked || w.isSensitive(s.key, name) || isLabelledValue,
			columns:  o.columnsFor(name, value, s.columns),
			pathHash: w.extendPath(o.pathHash, name, 0),
		}
		isTokens := w.isBody && w.hasTokens(object, o, s.key, name, value)
		switch {
		case o.isTensor() && (name == "name" || name == "shape" || name == "datatype"):
			continue
		case isTokens && w.source.Decoder.Family() == payload.FamilyPredictive:
			inner.isMasked = true // It may be a column among others.
		case isTokens:
			w.removeCopy(value)
			continue
		case name == "inputs" && inner.columns != nil && tensor.IsList(value):
			w.walkTensors(value, inner)
			continue
		}
		w.walk(value, inner)
	}
}

// walkTensors redacts a list of input tensors. tensorFeatures decides which of s.columns apply to each tensor.
func (w *walker) walkTensors(list gjson.Result, s scope) {
	features := w.tensorFeatures(s.columns, tensor.FromJSON(list, nil))
	s.depth++
	for _, object := range jsonview.Elements(list) {
		s.columns = features(tensor.FromJSONObject(object, nil))
		w.walk(object, s)
	}
}

// isValueField reports whether a field contains the values that a label or a list of column names describes.
func isValueField(name string) bool {
	switch name {
	case "data", "value", "values", "rows", "ndarray", "tensor", "instances", "inputs", "features", "dataframe_split":
		return true
	}
	return false
}

// columnsFor returns the sensitive columns that apply to one field of the object. They apply only to data fields (see
// isValueField), or to the object's only list.
func (o outline) columnsFor(name string, value gjson.Result, inherited columns) columns {
	switch {
	case o.hasNames && isValueField(name):
		return o.columns
	case isValueField(name), value.IsArray() && o.lists == 1 && name != "shape":
		return inherited
	}
	return nil
}
