/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package triggerfilter evaluates the filters of a Knative Trigger (spec.filters).
//
// Eventing's own implementation, knative.dev/eventing/pkg/eventfilter, imports Knative's API types and the typed
// Kubernetes clients, which take long to compile. The tests check that both implementations agree.
package triggerfilter

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/internal/cesql"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

var (
	attributeNamePattern = regexp.MustCompile(`^[a-z][a-z0-9]*$`)

	errInvalidDialect = errors.New("a filter must have exactly one of exact, prefix, suffix, all, any, not and cesql")
)

// TriggerSpec is the part of a Trigger's spec that decides which events go where.
type TriggerSpec struct {
	Broker    string                      `json:"broker"`
	BrokerRef *loggerspec.ObjectReference `json:"brokerRef"`
	// Filter is the older, attribute-only form of Filters. Eventing's Broker ignores it if Filters is set.
	Filter struct {
		Attributes map[string]string `json:"attributes"`
	} `json:"filter"`
	Filters    []json.RawMessage      `json:"filters"`
	Subscriber loggerspec.Destination `json:"subscriber"`
}

// Filter is a compiled filter. It is safe for concurrent use.
type Filter struct {
	root *node
}

// node is a filter expression.
type node struct {
	matches func(cloudevents.Event) bool
	explain func(Events) Explanation
}

// comparator reports whether an attribute's value satisfies an exact, prefix or suffix filter.
type comparator func(actual, expected string) bool

// Compile parses elements of a Trigger's spec.filters, such as {"exact": {"team": "risk"}}. Without filters, every
// event matches.
func Compile(filters ...json.RawMessage) (*Filter, error) {
	operands, err := compileEach(filters)
	if err != nil {
		return nil, err
	}
	return &Filter{root: allOf(operands)}, nil
}

// Matches reports whether an event matches the filter.
func (f *Filter) Matches(event *cloudevents.Event) (matches bool) {
	// Some CESQL expressions panic, such as SUBSTRING with a negative length. Eventing does not deliver the event in
	// that case, even if the expression is inside a "not" filter.
	defer func() {
		if recover() != nil {
			matches = false
		}
	}()

	// On a cluster, attributes reach the filter as HTTP headers, so all extensions are strings.
	normalized := cloudevents.Event{Context: event.Context.Clone()}
	for name := range event.Extensions() {
		normalized.SetExtension(name, attributeValue(*event, name))
	}
	return f.root.matches(normalized)
}

// FromAttributes converts a Trigger's spec.filter.attributes to the equivalent spec.filters. An empty value
// matches any event that has the attribute. Eventing ignores spec.filter if spec.filters is not empty.
func FromAttributes(attributes map[string]string) []json.RawMessage {
	var filters []json.RawMessage
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		expression := map[string]any{"exact": map[string]string{name: attributes[name]}}
		if attributes[name] == "" {
			expression = map[string]any{"cesql": "EXISTS " + name}
		}
		filterJSON, _ := json.Marshal(expression) // Maps of strings always encode.
		filters = append(filters, filterJSON)
	}
	return filters
}

// ToAttributes converts a Trigger's spec.filters to the equivalent spec.filter.attributes. ok is false unless they
// consist of "exact" and "all", and require one value, which is not empty, for each attribute.
func ToAttributes(filters []json.RawMessage) (attributes map[string]string, ok bool) {
	attributes = make(map[string]string)
	for pending := slices.Clone(filters); len(pending) > 0; pending = pending[1:] {
		var filter struct {
			Exact map[string]string `json:"exact"`
			All   []json.RawMessage `json:"all"`
		}
		if err := json.Unmarshal(pending[0], &filter); err != nil || len(filter.Exact)+len(filter.All) == 0 {
			return nil, false
		}
		for name, value := range filter.Exact {
			if other, isRepeated := attributes[name]; value == "" || (isRepeated && other != value) {
				return nil, false
			}
			attributes[name] = value
		}
		pending = append(pending, filter.All...)
	}
	return attributes, true
}

// compileFilter compiles a JSON object whose only key is the filter dialect.
func compileFilter(raw json.RawMessage) (*node, error) {
	var dialects map[string]json.RawMessage
	if err := json.Unmarshal(raw, &dialects); err != nil {
		return nil, fmt.Errorf("parse filter: %w", err)
	}
	if len(dialects) != 1 {
		return nil, errInvalidDialect
	}

	dialect := slices.Collect(maps.Keys(dialects))[0]
	operand := dialects[dialect]

	switch dialect {
	case "exact":
		return compileComparisons(operand, func(actual, expected string) bool { return actual == expected })
	case "prefix":
		return compileComparisons(operand, strings.HasPrefix)
	case "suffix":
		return compileComparisons(operand, strings.HasSuffix)
	case "all":
		return compileList(operand, allOf)
	case "any":
		return compileList(operand, anyOf)
	case "not":
		return compileNot(operand)
	case "cesql":
		return compileCESQL(operand)
	default:
		return nil, errInvalidDialect
	}
}

// compileComparisons compiles a map from attribute names to values. Every entry must match.
func compileComparisons(raw json.RawMessage, compare comparator) (*node, error) {
	var attributes map[string]string
	if err := json.Unmarshal(raw, &attributes); err != nil {
		return nil, fmt.Errorf("parse filter attributes: %w", err)
	}

	var operands []*node
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if !attributeNamePattern.MatchString(name) {
			return nil, fmt.Errorf("invalid attribute name %q: must be lowercase letters and digits", name)
		}
		if attributes[name] == "" {
			return nil, fmt.Errorf("invalid value for attribute %q: must not be empty", name)
		}
		operands = append(operands, newComparison(name, attributes[name], compare))
	}
	return allOf(operands), nil
}

func newComparison(name, expected string, compare comparator) *node {
	return &node{
		matches: func(event cloudevents.Event) bool { return compare(attributeValue(event, name), expected) },
		explain: func(events Events) Explanation {
			match := Depends
			if !events.varies(name) {
				match = certainMatch(compare(events.Value(name), expected))
			}
			return Explanation{Match: match, Attributes: []string{name}}
		},
	}
}

func allOf(operands []*node) *node {
	return &node{
		matches: func(event cloudevents.Event) bool {
			return !slices.ContainsFunc(operands, func(operand *node) bool { return !operand.matches(event) })
		},
		explain: func(events Events) Explanation { return explainAll(explainEach(operands, events)) },
	}
}

func anyOf(operands []*node) *node {
	return &node{
		matches: func(event cloudevents.Event) bool {
			return slices.ContainsFunc(operands, func(operand *node) bool { return operand.matches(event) })
		},
		explain: func(events Events) Explanation { return explainAny(explainEach(operands, events)) },
	}
}

func explainEach(operands []*node, events Events) []Explanation {
	explanations := make([]Explanation, len(operands))
	for i, operand := range operands {
		explanations[i] = operand.explain(events)
	}
	return explanations
}

func compileNot(raw json.RawMessage) (*node, error) {
	operand, err := compileFilter(raw)
	if err != nil {
		return nil, err
	}
	return &node{
		matches: func(event cloudevents.Event) bool { return !operand.matches(event) },
		explain: func(events Events) Explanation { return operand.explain(events).negate() },
	}, nil
}

// compileList compiles the operands of "all" or "any", and joins them.
func compileList(raw json.RawMessage, join func([]*node) *node) (*node, error) {
	var filters []json.RawMessage
	if err := json.Unmarshal(raw, &filters); err != nil || len(filters) == 0 {
		return nil, errors.New("all and any must have a non-empty list of filters")
	}

	operands, err := compileEach(filters)
	if err != nil {
		return nil, err
	}
	return join(operands), nil
}

func compileEach(filters []json.RawMessage) ([]*node, error) {
	var nodes []*node
	for _, filter := range filters {
		compiled, err := compileFilter(filter)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, compiled)
	}
	return nodes, nil
}

// compileCESQL compiles a JSON string that contains a CloudEvents SQL expression.
func compileCESQL(raw json.RawMessage) (*node, error) {
	var source string
	_ = json.Unmarshal(raw, &source) // Any other type leaves an empty expression, which is invalid.
	expression, err := cesql.Parse(source)
	if err != nil {
		return nil, fmt.Errorf("invalid expression %s: %w", raw, err)
	}
	getAnalyzer := sync.OnceValue(func() analyzer { return newAnalyzer(source, 0) })
	return &node{
		matches: func(event cloudevents.Event) bool {
			result, err := expression.Tree().Evaluate(event)
			// A non-boolean result panics, as it does in Eventing. Matches recovers from that.
			return err == nil && result.(bool)
		},
		explain: func(events Events) Explanation { return getAnalyzer()(events).explanation() },
	}, nil
}

// attributeValue returns an attribute as a string, or "" if the event does not have it. It supports the same names as
// Eventing's filters.
func attributeValue(event cloudevents.Event, name string) string {
	switch name {
	case "specversion":
		return event.SpecVersion()
	case "type":
		return event.Type()
	case "source":
		return event.Source()
	case "subject":
		return event.Subject()
	case "id":
		return event.ID()
	case "time":
		return types.FormatTime(event.Time())
	case "dataschema", "schemaurl":
		return event.DataSchema()
	case "datacontenttype":
		return event.DataContentType()
	case "datamediatype":
		return event.DataMediaType()
	default:
		value, _ := types.Format(event.Extensions()[name])
		return value
	}
}
