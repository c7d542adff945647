/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

const (
	// maxMergedItems limits an array whose items later frames extend, because finding an item takes a linear search.
	maxMergedItems = 1000
	// nodeBytes bounds the memory of one node, including its entry in its parent. mapBytes bounds a small map's memory.
	nodeBytes = 216
	mapBytes  = 320
	// pieceBytes bounds the memory of an element of node.pieceSizes.
	pieceBytes = 16
	// maxOverheadBytes limits the memory of a merger's tree nodes, not counting the text in them.
	maxOverheadBytes = 8 << 20

	noIndex = -1
)

type nodeKind int

const (
	// nodeRaw is compact JSON. As an item of an array, it may be several values separated by commas.
	nodeRaw nodeKind = iota
	nodeString
	nodeObject
	nodeArray
)

// node is a JSON value in the response that a merger builds from a stream. Its read methods accept a nil receiver.
type node struct {
	kind nodeKind
	// index is the index by which frames refer to an item of an array, or noIndex.
	index  int64
	data   []byte
	fields map[string]*node
	items  []*node
	// pieceSizes has the size of what each frame sent of a list of numbers, for as long as the list may be cumulative.
	// Each of these pieces is a prefix of the list's only item.
	pieceSizes []int
}

func (n *node) field(name string) *node {
	if n == nil {
		return nil
	}
	return n.fields[name]
}

func (n *node) is(kind nodeKind) bool {
	return n != nil && n.kind == kind
}

// text returns a view of a string or of raw JSON.
func (n *node) text() string {
	if n == nil {
		return ""
	}
	return jsonview.View(n.data)
}

// stringValue returns a view of a string, or "" for any other value.
func (n *node) stringValue() string {
	if !n.is(nodeString) {
		return ""
	}
	return n.text()
}

func (n *node) isNull() bool {
	if n == nil {
		return true
	}
	return n.kind == nodeRaw && n.text() == "null"
}

// sortedObjects sorts an array by index, and returns the items that are objects.
func (n *node) sortedObjects() []*node {
	if n == nil {
		return nil
	}
	slices.SortStableFunc(n.items, func(a, b *node) int { return cmp.Compare(a.index, b.index) })
	return slices.DeleteFunc(slices.Clone(n.items), func(item *node) bool { return item.kind != nodeObject })
}

// merger combines the frames of a stream into one non-streaming response, the merged form. Within a delta field, it
// concatenates strings and extends arrays. Array items with the same index are merged, and other arrays gain any new
// elements. Every other value replaces the previous one, unless it is empty or would hide a content filter's finding.
type merger struct {
	// protocol is nil outside FamilyLLM, because only LLM streams can be merged.
	protocol llmProtocol
	maxBytes int64
	root     *node
	// contentBytes is the size of all names and values, so it is a lower bound for the encoded size. overheadBytes
	// is the memory of the nodes.
	contentBytes, overheadBytes int64
	isFinished                  bool
	template                    frameTemplate
	// dropsLogProbabilities is true once the merged form has outgrown its limit. isInLogProbabilities is true while a
	// field of log probabilities is being merged.
	dropsLogProbabilities, isInLogProbabilities bool
	// isInFilterResults is true within the results of Azure's content filter, which rate only their frame's range.
	isInFilterResults bool
	// err is the first error that stopped the merge.
	err error
}

// mergeRule says how a field of a frame adds to the same field of earlier frames.
type mergeRule int

const (
	// mergeDefault appends to the earlier value inside a delta field, and replaces that value elsewhere.
	mergeDefault mergeRule = iota
	// mergeDelta marks a delta field, whose value and nested values arrive in fragments.
	mergeDelta
	// mergeWhole marks a field that each frame sends in full. Its values are not concatenated, even within a delta field.
	mergeWhole
	// mergeFirst keeps the first non-empty string, and ignores later values.
	mergeFirst
	// mergeSources collects complete objects, such as citations, in a list. A frame sends one object or a list.
	mergeSources
	// mergeChoices is a list of objects in which a missing index means 0.
	mergeChoices
)

func (m *merger) fail(err error) {
	m.err = cmp.Or(m.err, err)
	m.root = nil
	m.template = frameTemplate{}
}

// accepts reports whether merging can continue with frame. A non-LLM protocol or invalid UTF-8 fails the merge.
func (m *merger) accepts(frame string) bool {
	if m.err != nil {
		return false
	}
	if m.protocol == nil || !utf8.ValidString(frame) {
		m.fail(ErrNotMergeable)
		return false
	}
	if m.root == nil {
		m.root = m.newNode(nodeObject, "")
	}
	return true
}

func (m *merger) memoryBytes() int64 {
	if m.root == nil {
		return 0
	}
	// Buffers at most double when they grow, so they take at most twice their content.
	return 2*m.contentBytes + m.overheadBytes + int64(cap(m.template.frame))
}

// checkLimits reports whether merging can go on. If a size limit is exceeded, it drops the log probabilities. If that
// is not enough, it fails the merge with ErrTooLarge.
func (m *merger) checkLimits() bool {
	maxOverhead := min(4*m.maxBytes+256<<10, maxOverheadBytes)
	fits := m.contentBytes <= m.maxBytes && m.overheadBytes <= maxOverhead
	switch {
	case fits || m.err != nil:
	case m.isInLogProbabilities:
		// The callers still use these nodes, so mergeLogProbabilities removes them later.
		m.dropsLogProbabilities = true
		return false
	case !m.dropsLogProbabilities:
		m.dropLogProbabilities(m.root)
		return m.checkLimits()
	default:
		m.fail(ErrTooLarge)
	}
	return m.err == nil
}

func (m *merger) newNode(kind nodeKind, data string) *node {
	m.template.recordChange()
	n := &node{kind: kind, index: noIndex}
	switch kind {
	case nodeObject:
		n.fields = map[string]*node{}
		m.overheadBytes += mapBytes
	case nodeString:
		n.data = []byte(data)
	case nodeRaw:
		n.data = jsonview.AppendCompact(nil, data)
	}
	m.overheadBytes += nodeBytes
	m.contentBytes += int64(len(n.data))
	return n
}

// release subtracts a removed node from the memory counters.
func (m *merger) release(n *node) {
	m.overheadBytes -= nodeBytes + pieceBytes*int64(len(n.pieceSizes))
	m.contentBytes -= int64(len(n.data))
	if n.kind == nodeObject {
		m.overheadBytes -= mapBytes
	}
	for name, field := range n.fields {
		m.contentBytes -= int64(len(name))
		m.release(field)
	}
	for _, item := range n.items {
		m.release(item)
	}
}

func (m *merger) set(object *node, name string, kind nodeKind, data string) *node {
	m.remove(object, name)
	n := m.newNode(kind, data)
	object.fields[strings.Clone(name)] = n
	m.contentBytes += int64(len(name))
	return n
}

func (m *merger) remove(object *node, name string) {
	if field := object.field(name); field != nil {
		m.contentBytes -= int64(len(name))
		m.release(field)
		delete(object.fields, name)
	}
}

// mergeByTemplate merges a frame that differs from the previous one only in its text, or else returns false.
func (m *merger) mergeByTemplate(frame string) bool {
	text, matches := m.template.match(frame)
	if !matches {
		return false
	}
	m.template.target.data = append(m.template.target.data, text...)
	m.contentBytes += int64(len(text))
	m.checkLimits()
	return true
}

// mergeFrame merges the fields of an object into the top level.
func (m *merger) mergeFrame(frame gjson.Result) {
	m.mergeObject(m.root, frame, false, jsonview.MaxDepth)
}

func (m *merger) mergeObject(target *node, object gjson.Result, isDelta bool, depth int) {
	for name, value := range jsonview.Fields(object) {
		if !m.checkLimits() {
			return
		}
		m.mergeField(target, name, value, isDelta, depth)
	}
}

func (m *merger) mergeField(target *node, name string, value gjson.Result, isDelta bool, depth int) {
	if m.err != nil {
		return
	}
	if value.Type == gjson.JSON && !m.isInLogProbabilities && tokens.IsLogProbability(name) {
		m.mergeLogProbabilities(target, name, value, isDelta, depth)
		return
	}
	previous := target.fields[name]
	isZero := value.Raw == `""` || value.Raw == "0"
	wouldErase := previous != nil && value.Type == gjson.Null
	wouldReset := isZero && !previous.isNull()
	if wouldErase || wouldReset || (m.isInFilterResults && hidesFinding(name, previous, value)) {
		return
	}
	rule := m.protocol.mergeRule(name)
	if rule == mergeFirst && previous.is(nodeString) && previous.text() != "" {
		return
	}
	continuesDelta := isDelta && rule != mergeWhole
	isDelta = continuesDelta || rule == mergeDelta

	switch {
	case value.Type == gjson.String:
		m.mergeString(target, name, value, isDelta, depth)
	case value.Type != gjson.JSON:
		if !previous.is(nodeRaw) || previous.text() != value.Raw {
			m.set(target, name, nodeRaw, value.Raw)
		}
	case depth <= 0:
		m.fail(ErrNotMergeable)
	case rule == mergeSources:
		m.extendArray(m.array(target, name), value)
	case value.IsObject():
		if !previous.is(nodeObject) {
			previous = m.set(target, name, nodeObject, "")
		}
		wasInFilterResults := m.isInFilterResults
		m.isInFilterResults = wasInFilterResults || name == "content_filter_results" || name == "content_filter_result"
		m.mergeObject(previous, value, isDelta && !m.isInFilterResults, depth-1)
		m.isInFilterResults = wasInFilterResults
	default:
		m.mergeArray(target, name, value, isDelta, depth-1)
	}
}

// severityRanks orders the severities. An unknown one has the rank 0, so that it counts as a finding.
var severityRanks = map[string]int{"safe": -1, "low": 1, "medium": 2, "high": 3}

// hidesFinding reports whether a value within a content filter's results is milder than the one that it would replace.
func hidesFinding(name string, previous *node, value gjson.Result) bool {
	if name == "severity" && previous.stringValue() != "" {
		return severityRanks[value.Str] < severityRanks[previous.text()]
	}
	return previous.is(nodeRaw) && previous.text() == "true"
}

// mergeLogProbabilities is mergeField for a field that the merged form keeps only as long as it fits.
func (m *merger) mergeLogProbabilities(target *node, name string, value gjson.Result, isDelta bool, depth int) {
	if m.dropsLogProbabilities {
		return
	}
	m.isInLogProbabilities = true
	m.mergeField(target, name, value, isDelta, depth)
	m.isInLogProbabilities = false
	if m.dropsLogProbabilities && m.err == nil {
		m.dropLogProbabilities(m.root)
	}
}

// dropLogProbabilities removes the log probabilities below n, and from all later frames.
func (m *merger) dropLogProbabilities(n *node) {
	m.dropsLogProbabilities = true
	for name, field := range n.fields {
		if tokens.IsLogProbability(name) && (field.is(nodeObject) || field.is(nodeArray)) {
			m.remove(n, name)
		} else {
			m.dropLogProbabilities(field)
		}
	}
	for _, item := range n.items {
		m.dropLogProbabilities(item)
	}
}

func (m *merger) mergeString(target *node, name string, value gjson.Result, isFragment bool, depth int) {
	// Give up if a UTF-16 surrogate pair is split across frames, because neither half can be decoded alone.
	hasReplacement := strings.Contains(value.Str, "\uFFFD")
	if hasReplacement && (strings.Contains(value.Raw, `\ud`) || strings.Contains(value.Raw, `\uD`)) {
		m.fail(ErrNotMergeable)
		return
	}

	previous := target.fields[name]
	switch {
	case !isFragment || previous.isNull():
		if !previous.is(nodeString) || previous.text() != value.Str {
			m.set(target, name, nodeString, value.Str)
		}
	case previous.kind == nodeString:
		previous.data = append(previous.data, value.Str...)
		m.contentBytes += int64(len(value.Str))
		m.template.recordAppend(previous, name, value)
	default:
		lister, canList := m.protocol.(textLister)
		if !canList || previous.kind != nodeArray || depth <= 0 {
			m.fail(ErrNotMergeable)
			return
		}
		m.template.recordChange() // The list has no position in the frame.
		m.mergeArray(target, name, lister.listText(value), true, depth-1)
	}
}

// array returns the array in a field, and creates it if necessary.
func (m *merger) array(target *node, name string) *node {
	previous := target.fields[name]
	if previous.is(nodeArray) {
		return previous
	}
	if isEmptyString := previous.is(nodeString) && previous.text() == ""; !previous.isNull() && !isEmptyString {
		m.fail(ErrNotMergeable)
	}
	return m.set(target, name, nodeArray, "")
}

func (m *merger) mergeArray(target *node, name string, value gjson.Result, isDelta bool, depth int) {
	array := m.array(target, name)
	rule := m.protocol.mergeRule(name)
	for _, element := range jsonview.Elements(value) {
		if !m.checkLimits() {
			return
		}
		key := parseItemKey(element, isDelta)
		key.isChoice = rule == mergeChoices && element.IsObject()
		item := key.find(array)
		if item != nil && !key.identifiesItem() && !m.protocol.continuesText(item, element) {
			item = nil
		}
		switch {
		case item != nil:
			m.mergePiece(item, element, key, isDelta, depth)
		case key.index != noIndex || key.isChoice || key.isText || key.isCall:
			m.mergeObject(m.appendItem(array, nodeObject, "", key.index), element, isDelta, depth)
		case isDelta:
			m.appendRaw(array, element.Raw)
		case rule == mergeWhole:
			m.extendArray(m.set(target, name, nodeArray, ""), value)
			return
		case isNumberList(value):
			m.extendNumbers(array, value)
			return
		default:
			m.extendArray(array, value)
			return
		}
	}
}

// mergePiece merges an element into the item that it continues. A tool call keeps the ID that it began with.
func (m *merger) mergePiece(item *node, element gjson.Result, key itemKey, isDelta bool, depth int) {
	keepsID := key.hasOnlyArguments && item.field("id").stringValue() != ""
	for name, value := range jsonview.Fields(element) {
		if !m.checkLimits() {
			return
		}
		if name != "id" || !keepsID {
			m.mergeField(item, name, value, isDelta, depth)
		}
	}
}

// extendArray appends an object or a list's elements, skipping what earlier frames already sent. Gemini sends each
// search result once, whereas Perplexity repeats all earlier results in each frame.
func (m *merger) extendArray(array *node, value gjson.Result) {
	added := jsonview.View(jsonview.AppendCompact(nil, value.Raw))
	if value.IsArray() {
		added = added[1 : len(added)-1]
	}
	if count := len(array.items); count > 0 {
		earlier := array.items[count-1].text()
		before, isSuffix := strings.CutSuffix(earlier, added)
		repeatsEarlier := isSuffix && strings.HasSuffix(before, ",")
		after, isPrefix := strings.CutPrefix(added+",", earlier)
		extendsEarlier := isPrefix && strings.HasPrefix(after, ",")
		if repeatsEarlier {
			return
		}
		if extendsEarlier {
			added = strings.Trim(after, ",")
		}
	}
	if added != "" {
		m.appendRaw(array, added)
	}
}

// isNumberList reports whether a list begins with a number or null, possibly within further lists.
func isNumberList(list gjson.Result) bool {
	return strings.IndexAny(strings.TrimLeft(list.Raw, "["+jsonview.LeadingSpace), "-0123456789n") == 0
}

// extendNumbers adds a frame's piece of an unknown list of numbers, such as token IDs, in which a repetition is
// content. The list is cumulative if every changed frame strictly extends the previous one: [1] [1,0] [1,0] is [1,0].
// Otherwise the pieces are appended: [1] [0] [0] is [1,0,0]. So are those of one element that never changes: [0] [0].
func (m *merger) extendNumbers(array *node, value gjson.Result) {
	m.template.recordChange()
	piece := jsonview.View(jsonview.AppendCompact(nil, value.Raw[1:len(value.Raw)-1]))
	if len(array.items) == 0 {
		m.appendRaw(array, piece)
		m.addPieceSize(array, piece)
		return
	}
	if len(array.pieceSizes) == 0 || len(array.items) > 1 {
		m.appendRaw(array, piece)
		return
	}

	earlier := array.items[0].text()
	previous := earlier[:array.pieceSizes[len(array.pieceSizes)-1]]
	switch {
	case piece == previous && !value.Get("1").Exists():
		m.appendRaw(array, piece)
		m.addPieceSize(array, piece)
	case strings.HasPrefix(piece+",", previous+","):
		m.removeItems(array)
		m.appendRaw(array, piece)
		m.addPieceSize(array, piece)
	default:
		m.removeItems(array)
		for _, size := range array.pieceSizes {
			if m.checkLimits() {
				m.appendRaw(array, earlier[:size])
			}
		}
		m.appendRaw(array, piece)
		m.overheadBytes -= pieceBytes * int64(len(array.pieceSizes))
		array.pieceSizes = nil
	}
}

func (m *merger) addPieceSize(array *node, piece string) {
	array.pieceSizes = append(array.pieceSizes, len(piece))
	m.overheadBytes += pieceBytes
}

func (m *merger) removeItems(array *node) {
	for _, item := range array.items {
		m.release(item)
	}
	array.items = nil
}

func (m *merger) appendItem(array *node, kind nodeKind, data string, index int64) *node {
	item := m.newNode(kind, data)
	item.index = index
	array.items = append(array.items, item)
	if len(array.items) > maxMergedItems {
		m.fail(ErrNotMergeable)
	}
	return item
}

// appendRaw appends an array element that later frames cannot extend, such as a log probability. Consecutive elements
// of this kind are stored in one node.
func (m *merger) appendRaw(array *node, raw string) {
	if len(array.items) == 0 || array.items[len(array.items)-1].kind != nodeRaw {
		m.appendItem(array, nodeRaw, raw, noIndex)
		return
	}
	m.template.recordChange()
	last := array.items[len(array.items)-1]
	previousBytes := len(last.data)
	last.data = jsonview.AppendCompact(append(last.data, ','), raw)
	m.contentBytes += int64(len(last.data) - previousBytes)
}

func (m *merger) setCount(object *node, name string, count int64) {
	if object.is(nodeObject) {
		m.set(object, name, nodeRaw, strconv.FormatInt(count, 10))
	}
}

// encode returns the merged form, with sorted field names.
func (m *merger) encode() ([]byte, error) {
	if m.err != nil {
		return nil, m.err
	}
	encoded := appendNode(make([]byte, 0, m.contentBytes+m.contentBytes/16+m.overheadBytes/32), m.root)
	if int64(len(encoded)) > m.maxBytes && !m.dropsLogProbabilities {
		m.dropLogProbabilities(m.root)
		return m.encode()
	}
	if int64(len(encoded)) > m.maxBytes {
		m.fail(ErrTooLarge)
		return nil, m.err
	}
	return encoded, nil
}

func appendNode(target []byte, n *node) []byte {
	switch n.kind {
	case nodeString:
		return jsonview.AppendQuoted(target, n.text())
	case nodeArray:
		target = append(target, '[')
		for i, item := range n.items {
			if i > 0 {
				target = append(target, ',')
			}
			target = appendNode(target, item)
		}
		return append(target, ']')
	case nodeObject:
		target = append(target, '{')
		for i, name := range slices.Sorted(maps.Keys(n.fields)) {
			if i > 0 {
				target = append(target, ',')
			}
			target = append(jsonview.AppendQuoted(target, name), ':')
			target = appendNode(target, n.fields[name])
		}
		return append(target, '}')
	default:
		return append(target, n.data...)
	}
}
