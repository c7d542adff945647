/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package filter selects events as the filters of a Knative Trigger do. Eventing's
// own code (knative.dev/eventing/pkg/eventfilter) needs a client of Kubernetes,
// which doubles the size of the command sidenote. The tests compare with it.
package filter

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	cesql "github.com/cloudevents/sdk-go/sql/v2/parser"
	"github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"
)

// Filter is a compiled filter. It is safe for concurrent use.
type Filter struct{ passes matcher }

// matcher reports whether an event passes.
type matcher func(event.Event) bool

// Compile returns the filter of a JSON object.
func Compile(text string) (*Filter, error) {
	passes, err := compile([]byte(text))
	if err != nil {
		return nil, err
	}
	return &Filter{passes}, nil
}

// Matches reports whether an event passes the filter.
func (f *Filter) Matches(e *event.Event) (passes bool) {
	// Some expressions panic, such as SUBSTRING with a negative length. A Trigger
	// passes nothing then.
	defer func() {
		if recover() != nil {
			passes = false
		}
	}()
	// Attributes are headers on the way from a Broker to a Trigger, so a number
	// arrives as a text.
	received := event.Event{Context: e.Context.Clone()}
	for name := range e.Extensions() {
		received.SetExtension(name, valueOf(*e, name))
	}
	return f.passes(received)
}

func compile(text []byte) (matcher, error) {
	var dialects map[string]json.RawMessage
	if err := json.Unmarshal(text, &dialects); err != nil {
		return nil, fmt.Errorf("reading a filter: %w", err)
	}
	if len(dialects) == 1 {
		for dialect, value := range dialects {
			switch dialect {
			case "exact":
				return compare(value, func(value, wanted string) bool { return value == wanted })
			case "prefix":
				return compare(value, strings.HasPrefix)
			case "suffix":
				return compare(value, strings.HasSuffix)
			case "all":
				return list(value, false)
			case "any":
				return list(value, true)
			case "not":
				passes, err := compile(value)
				return func(e event.Event) bool { return !passes(e) }, err
			case "cesql":
				return expression(value)
			}
		}
	}
	return nil, errors.New("a filter must have one of exact, prefix, suffix, all, any, not and cesql")
}

var attributeName = regexp.MustCompile(`^[a-z][a-z0-9]*$`)

// compare compiles a comparison of attributes, which must all pass.
func compare(text []byte, passes func(value, wanted string) bool) (matcher, error) {
	var attributes map[string]string
	if err := json.Unmarshal(text, &attributes); err != nil {
		return nil, fmt.Errorf("reading the attributes of a filter: %w", err)
	}
	for name, wanted := range attributes {
		if !attributeName.MatchString(name) || wanted == "" {
			return nil, fmt.Errorf("invalid attribute %q of the value %q: write a name in lower case, and a value", name, wanted)
		}
	}
	return func(e event.Event) bool {
		for name, wanted := range attributes {
			if !passes(valueOf(e, name), wanted) {
				return false
			}
		}
		return true
	}, nil
}

// list compiles filters. The first whose result is decisive decides.
func list(text []byte, decisive bool) (matcher, error) {
	var filters []json.RawMessage
	if err := json.Unmarshal(text, &filters); err != nil || len(filters) == 0 {
		return nil, errors.New("all and any must have a list of filters")
	}
	var all []matcher
	for _, filter := range filters {
		passes, err := compile(filter)
		if err != nil {
			return nil, err
		}
		all = append(all, passes)
	}
	return func(e event.Event) bool {
		for _, passes := range all {
			if passes(e) == decisive {
				return decisive
			}
		}
		return !decisive
	}, nil
}

// expression compiles one in CloudEvents SQL.
func expression(text []byte) (passes matcher, err error) {
	invalid := fmt.Errorf("%s is no expression in CloudEvents SQL, such as team = 'risk' AND EXISTS owner", text)
	defer func() {
		if recover() != nil { // The parser panics at some texts.
			err = invalid
		}
	}()
	var written string
	if err := json.Unmarshal(text, &written); err != nil {
		return nil, invalid
	}
	parsed, err := cesql.Parse(written)
	if err != nil {
		return nil, invalid
	}
	return func(e event.Event) bool {
		value, err := parsed.Evaluate(e)
		return err == nil && value.(bool)
	}, nil
}

// valueOf returns the value of an attribute as text, and nothing without one. The
// names are those that Eventing's filters know.
func valueOf(e event.Event, name string) string {
	switch name {
	case "specversion":
		return e.SpecVersion()
	case "type":
		return e.Type()
	case "source":
		return e.Source()
	case "subject":
		return e.Subject()
	case "id":
		return e.ID()
	case "time":
		return types.FormatTime(e.Time())
	case "dataschema", "schemaurl":
		return e.DataSchema()
	case "datacontenttype":
		return e.DataContentType()
	case "datamediatype":
		return e.DataMediaType()
	default:
		text, _ := types.Format(e.Extensions()[name])
		return text
	}
}
