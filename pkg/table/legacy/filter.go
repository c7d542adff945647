/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Filter chooses exchanges. An empty one chooses all, and all conditions must hold.
type Filter struct {
	// Where has values by the names of Fields, or of attributes that the owner chose.
	Where map[string]string
	// Text is anywhere in the exchange, whatever the case of its letters.
	Text string
	// From and To bound the time of the request. To itself is outside.
	From, To time.Time
	// Of are the only teams whose exchanges it chooses, or nil for all.
	Of *Teams
	// WithoutBodies leaves out the request and the response, which are most bytes of an exchange.
	WithoutBodies bool
	// OldestFirst gives the oldest exchanges first, without those that still wait for a response.
	OldestFirst bool
	// heads leaves out all long texts, too.
	heads bool
}

// Teams are some of the teams that a table has.
type Teams struct {
	// By is the attribute whose values are the teams, as in Options.TeamBy. Without one each namespace is a team.
	By    string
	Names []string
}

// Have reports whether an exchange is one of theirs.
func (t *Teams) Have(x *Exchange) bool {
	if t.By == "" {
		return slices.Contains(t.Names, x.Namespace)
	}
	return slices.Contains(t.Names, x.Metadata[t.By])
}

// mayHave reports whether a file may have some of theirs, by the parts of its name. One that is older than Options.TeamBy says
// nothing of its teams.
func (t *Teams) mayHave(parts []string) bool {
	switch {
	case t == nil || t.By != "" && len(parts) < 5:
		return true
	case t.By == "":
		return slices.ContainsFunc(t.Names, func(name string) bool { return fileSafe(name) == parts[0] })
	}
	return slices.ContainsFunc(t.Names, func(name string) bool { return teamSafe(name) == parts[2] })
}

// Field is what exchanges can be chosen by. Its name is the same in files, in addresses, on the page and in commands.
type Field struct {
	Name string
	// Attribute is that of the events, by which a Trigger can filter. It is empty if there is none.
	Attribute string
	// columns have the value: one of them is enough.
	columns []string
	of      func(*Exchange) []string
}

// Fields are all fields. Text, since and until are conditions of their own.
var Fields = []Field{
	column("namespace", "namespace", func(x *Exchange) string { return x.Namespace }),
	column("service", "inferenceservicename", func(x *Exchange) string { return x.Service }),
	column("status", "statuscode", func(x *Exchange) string { return number(x.Status) }),
	column("failed", "type", func(x *Exchange) string {
		if x.Failed == nil {
			return ""
		}
		return strconv.FormatBool(*x.Failed)
	}),
	column("model", "genairesponsemodel", func(x *Exchange) string { return x.Model }),
	column("user_id", "userid", func(x *Exchange) string { return x.User }),
	column("session_id", "sessionid", func(x *Exchange) string { return x.Session }),
	{"id", "", []string{"correlation_id", "request_id", "response_id", "trace_id"}, func(x *Exchange) []string {
		return []string{x.CorrelationID, x.RequestID, x.ResponseID, x.TraceID}
	}},
	column("correlation_id", "correlationid", func(x *Exchange) string { return x.CorrelationID }),
	column("request_id", "clientrequestid", func(x *Exchange) string { return x.RequestID }),
	column("response_id", "", func(x *Exchange) string { return x.ResponseID }),
	column("trace_id", "", func(x *Exchange) string { return x.TraceID }),
	column("method", "httpmethod", func(x *Exchange) string { return x.Method }),
	column("path", "subject", func(x *Exchange) string { return x.Path }),
	column("source", "source", func(x *Exchange) string { return x.Source }),
	column("component", "component", func(x *Exchange) string { return x.Component }),
	column("revision", "revision", func(x *Exchange) string { return x.Revision }),
	column("request_model", "genairequestmodel", func(x *Exchange) string { return x.RequestModel }),
	column("finish_reason", "genaifinishreasons", func(x *Exchange) string { return x.FinishReason }),
	column("outcome", "", func(x *Exchange) string { return x.Outcome }),
	column("error_type", "genaierrortype", func(x *Exchange) string { return x.ErrorType }),
}

func column(name, attribute string, of func(*Exchange) string) Field {
	return Field{name, attribute, []string{name}, func(x *Exchange) []string { return []string{of(x)} }}
}

func number(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// FieldOf returns the field of a name, or nil: then it is that of an attribute.
func FieldOf(name string) *Field {
	if i := slices.IndexFunc(Fields, func(f Field) bool { return f.Name == name }); i >= 0 {
		return &Fields[i]
	}
	return nil
}

// is reports whether a value of the field is the wanted one. A status may be wanted by its class, such as 5xx.
func (f *Field) is(wanted, value string) bool {
	return value == wanted || f.Name == "status" && len(value) == 3 && value[:1]+"xx" == wanted
}

// matches reports whether an exchange has a value under a name.
func matches(x *Exchange, name, wanted string) bool {
	f := FieldOf(name)
	if f == nil {
		return x.Metadata[attributeOf(name)] == wanted
	}
	return slices.ContainsFunc(f.of(x), func(value string) bool { return f.is(wanted, value) })
}

// metadataPrefix is for an attribute of the owner's that has the name of a field.
const metadataPrefix = "metadata."

// attributeOf returns the attribute that a name in a filter means.
func attributeOf(name string) string { return strings.TrimPrefix(name, metadataPrefix) }

// NameOf returns the name by which a filter knows an attribute of the owner's.
func NameOf(attribute string) string {
	if FieldOf(attribute) != nil || slices.Contains([]string{"text", "since", "until"}, attribute) {
		return metadataPrefix + attribute
	}
	return attribute
}

// ParseFilter reads a filter as an address has it: what Values writes. Since is also a duration before
// now, such as 24h or 7d.
func ParseFilter(values url.Values, now time.Time) (f Filter, err error) {
	for name := range values {
		value := strings.TrimSpace(values.Get(name))
		if value == "" {
			continue
		}
		switch name {
		case "text":
			f.Text = value
		case "since":
			f.From, err = parseTime(value, now)
		case "until":
			f.To, err = parseTime(value, now)
		case "status":
			if len(value) != 3 || value < "100" || value > "5xx" {
				err = fmt.Errorf("invalid status %q: must be a code such as 503 or a class such as 5xx", value)
			}
		case "failed":
			if value != "true" && value != "false" {
				err = fmt.Errorf("invalid value %q for failed: must be true or false", value)
			}
		}
		if err != nil {
			return f, err
		}
		if !slices.Contains([]string{"text", "since", "until"}, name) {
			if f.Where == nil {
				f.Where = make(map[string]string)
			}
			f.Where[name] = value
		}
	}
	return f, nil
}

// Values returns the filter as an address has it.
func (f Filter) Values() url.Values {
	values := make(url.Values)
	for name, value := range f.Where {
		values.Set(name, value)
	}
	if f.Text != "" {
		values.Set("text", f.Text)
	}
	for name, at := range map[string]time.Time{"since": f.From, "until": f.To} {
		if !at.IsZero() {
			values.Set(name, at.UTC().Format(time.RFC3339Nano))
		}
	}
	return values
}

func parseTime(text string, now time.Time) (time.Time, error) {
	if days, found := strings.CutSuffix(text, "d"); found {
		if n, err := strconv.Atoi(days); err == nil && n >= 0 {
			return now.AddDate(0, 0, -n), nil
		}
	}
	if before, err := time.ParseDuration(text); err == nil && before >= 0 {
		return now.Add(-before), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("invalid time %q: must be a duration such as 24h or 7d, "+
		"or a time such as 2026-12-21 or 2026-12-21T14:00", text)
}

// Matches reports whether the filter chooses an exchange.
func (f *Filter) Matches(x *Exchange) bool {
	return f.chooses(x) && (f.Text == "" || x.has(newWord(f.Text)))
}

// chooses reports whether the filter chooses an exchange by everything but its texts.
func (f *Filter) chooses(x *Exchange) bool {
	for name, wanted := range f.Where {
		if !matches(x, name, wanted) {
			return false
		}
	}
	return (f.Of == nil || f.Of.Have(x)) && (f.From.IsZero() || x.Time >= MicrosOf(f.From)) && (f.To.IsZero() || x.Time < MicrosOf(f.To))
}
