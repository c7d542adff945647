/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	eventTypePrefix = "io.kubeflow.serving.inference."
	responseType    = eventTypePrefix + "response"
	failureType     = eventTypePrefix + "failure"
)

var (
	attributeNamePattern = regexp.MustCompile(`^[a-z0-9]+$`)

	// requestFields and responseFields have an attribute on only one event of an exchange.
	requestFields  = []string{"method", "request_model"}
	responseFields = []string{"duration_ms", "error_type", "failed", "finish_reason", "model", "status"}
	// derivedFields can have a value from the body or the path, where the event has no attribute.
	derivedFields = []string{"error_type", "finish_reason", "model", "request_model", "session_id", "user_id"}
)

// triggerFilter is an expression of Knative's new Trigger filters.
type triggerFilter struct {
	Exact  map[string]string `json:"exact,omitempty"`
	Prefix map[string]string `json:"prefix,omitempty"`
	All    []triggerFilter   `json:"all,omitempty"`
	Any    []triggerFilter   `json:"any,omitempty"`
	Not    *triggerFilter    `json:"not,omitempty"`
	CESQL  string            `json:"cesql,omitempty"`
}

func exactFilter(attribute, value string) triggerFilter {
	return triggerFilter{Exact: map[string]string{attribute: value}}
}

func prefixFilter(attribute, value string) triggerFilter {
	return triggerFilter{Prefix: map[string]string{attribute: value}}
}

// convertFilter returns a filter without its period as Trigger filters. The error says why they would deliver other
// events.
func convertFilter(filter table.Filter) ([]triggerFilter, error) {
	conditions := listConditions(filter)
	var (
		filters []triggerFilter
		refused []string
	)
	for _, condition := range conditions {
		converted, isConverted := convertCondition(condition)
		if !isConverted {
			refused = append(refused, condition.String())
		}
		filters = append(filters, converted)
	}
	if filter.HasWords() {
		refused = append(refused, "the search")
	}
	if len(refused) > 0 {
		return nil, fmt.Errorf("their attributes do not tell whether they match %s. Remove that from the filter",
			strings.Join(refused, ", "))
	}

	ofRequest, ofResponse := findField(conditions, requestFields), findField(conditions, responseFields)
	if ofRequest != "" && ofResponse != "" {
		return nil, fmt.Errorf("only the request event has %s, and only the response event has %s. "+
			"Remove one of them from the filter", ofRequest, ofResponse)
	}
	return filters, nil
}

func listConditions(filter table.Filter) []table.Comparison {
	conditions := slices.Clone(filter.Comparisons)
	for _, name := range slices.Sorted(maps.Keys(filter.Where)) {
		conditions = append(conditions, table.Comparison{Field: name, Operator: table.Equal, Value: filter.Where[name]})
	}
	return conditions
}

// findField returns the first of some fields that has a condition, or "".
func findField(conditions []table.Comparison, fields []string) string {
	for _, condition := range conditions {
		if slices.Contains(fields, condition.Field) {
			return condition.Field
		}
	}
	return ""
}

func convertCondition(c table.Comparison) (converted triggerFilter, isConverted bool) {
	attribute := eventAttribute(c.Field)
	switch {
	case attribute == "":
		return triggerFilter{}, false
	case c.Operator == table.NotEqual:
		return convertNegation(c)
	case c.Field == "status":
		return convertStatus(attribute, c)
	case c.Field == "duration_ms":
		// CESQL has integers of 32 bits.
		number, err := strconv.ParseInt(c.Value, 10, 64)
		expression := fmt.Sprintf("(EXISTS %s) AND (INT(%[1]s) %s %d)", attribute, c.Operator, number)
		return triggerFilter{CESQL: expression}, err == nil && number >= 0 && number <= math.MaxInt32
	case c.Operator != table.Equal:
		return triggerFilter{}, false
	case c.Field == "service":
		// A plain Knative Service has no InferenceService, and is named by the source of its events.
		isPlain := triggerFilter{Not: &triggerFilter{CESQL: "EXISTS " + attribute}}
		bySource := triggerFilter{All: []triggerFilter{exactFilter("source", c.Value), isPlain}}
		return triggerFilter{Any: []triggerFilter{exactFilter(attribute, c.Value), bySource}}, true
	case c.Field == "failed" && c.Value == "true":
		return exactFilter(attribute, failureType), true
	case c.Field == "failed":
		return exactFilter(attribute, responseType), true
	default:
		return exactFilter(attribute, c.Value), true
	}
}

// convertNegation selects only the types of events that can have the attribute, because all others lack the value too.
func convertNegation(c table.Comparison) (converted triggerFilter, isConverted bool) {
	types := []triggerFilter{exactFilter("type", responseType), exactFilter("type", failureType)}
	switch {
	case slices.Contains(derivedFields, c.Field):
		return triggerFilter{}, false
	case slices.Contains(requestFields, c.Field):
		types = []triggerFilter{exactFilter("type", eventTypePrefix+"request")}
	case !slices.Contains(responseFields, c.Field):
		types = append(types, exactFilter("type", eventTypePrefix+"request"))
	}
	c.Operator = table.Equal
	equality, isConverted := convertCondition(c)
	return triggerFilter{All: []triggerFilter{{Any: types}, {Not: &equality}}}, isConverted
}

// convertStatus lists the shortest prefixes of the matching codes, which every Broker can evaluate.
func convertStatus(attribute string, c table.Comparison) (converted triggerFilter, isConverted bool) {
	filter := table.Filter{Comparisons: []table.Comparison{c}}
	if c.Operator == table.Equal {
		filter = table.Filter{Where: map[string]string{c.Field: c.Value}}
	}
	matcher, err := table.Compile(filter)
	if err != nil {
		return triggerFilter{}, false
	}
	matches := func(code int64) bool { return matcher.Matches(&table.Exchange{Status: code}) }

	// A condition selects a range of codes, so the ends of a block tell whether it is inside.
	var prefixes []triggerFilter
	for code := int64(100); code <= 999; {
		size := int64(100)
		for size > 1 && (code%size != 0 || !matches(code) || !matches(code+size-1)) {
			size /= 10
		}
		if matches(code) {
			prefixes = append(prefixes, prefixFilter(attribute, strconv.FormatInt(code/size, 10)))
		}
		code += size
	}
	if len(prefixes) == 1 {
		return prefixes[0], true
	}
	return triggerFilter{Any: prefixes}, len(prefixes) > 0
}

// eventAttribute returns the event attribute that has the value of a field, or "" if there is none.
func eventAttribute(name string) string {
	field := table.ParseField(name)
	switch {
	case name == table.TimeColumn.Name || len(field.Columns) > 1:
		return ""
	case !field.IsMetadata():
		return field.Columns[0].Attribute
	case attributeNamePattern.MatchString(field.MetadataKey):
		return field.MetadataKey
	default:
		return ""
	}
}
