/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

const (
	// perPage is how many exchanges the list has.
	perPage = 50
	// refreshEvery is the least time between two looks for new exchanges. A slow filter looks less often.
	refreshEvery = 2 * time.Second
)

// row is the newest exchange of a conversation, which mostly has no other.
type row struct {
	*table.Exchange
	Question, Answer string
	// Requests is how many the conversation has, and Failures how many of them failed.
	Requests, Failures int
	Address            string
	// About are the service and the attributes, by which the list can be narrowed.
	About []choice
}

func rowOf(conversation []*table.Exchange, v view) row {
	x, chosen := conversation[0], v.Chosen
	r := row{Exchange: x, Requests: len(conversation), Address: link(x, v.Filter, "")}
	for _, x := range conversation {
		if x.Failed != nil && *x.Failed {
			r.Failures++
		}
	}
	if r.Requests > 1 {
		r.Address = conversationLink(conversation, v.Filter)
	}
	r.Question, r.Answer = x.Lines()
	if x.Service != "" {
		r.About = append(r.About, choiceOf(chosen, "service", x.Service, x.Service))
	}
	few := few(x.Metadata)
	for _, attribute := range slices.Sorted(maps.Keys(few)) {
		name := nameOf(attribute)
		r.About = append(r.About, choiceOf(chosen, name, few[attribute], name+"="+few[attribute]))
	}
	return r
}

// nameOf returns the name by which an attribute is chosen. That of userid is user_id.
func nameOf(attribute string) string {
	for _, field := range table.Fields {
		if field.Attribute == attribute {
			return field.Name
		}
	}
	return table.NameOf(attribute)
}

func (p *page) list(w http.ResponseWriter, r *http.Request, v view) {
	start := time.Now()
	f := v.Filter
	newer := 0
	// Nothing moves while somebody reads: then the page asks for what it has already, up to the newest exchange of then.
	if newest, err := strconv.ParseInt(r.URL.Query().Get("_newest"), 10, 64); err == nil {
		f.From = table.Micros(newest + 1).Time()
		newer, _, _ = p.Table.Count(r.Context(), f) // The list has the error, too.
		f.From, f.To = v.Filter.From, f.From
	}
	conversations, more, unreadable, err := p.conversations(r.Context(), f)
	if err != nil {
		p.fail(w, http.StatusInternalServerError, err)
		return
	}
	var rows []row
	for _, conversation := range conversations {
		rows = append(rows, rowOf(conversation, v))
	}
	content := map[string]any{
		"View": v, "Rows": rows, "Query": query(v.Chosen), "Address": "/" + query(v.Chosen),
		"Fields": fieldsOf(v.Chosen, rows), "Spans": spansOf(v.Chosen),
		"Figures": "/figures" + query(figuresBy(v.Chosen, rows)),
		"Every":   max(refreshEvery, 20*time.Since(start)).Milliseconds(), "Unreadable": unreadable, "Newer": newer,
	}
	// Which attributes and services there are is nothing for every team.
	if len(rows) == 0 && p.Table.of == nil {
		if err := p.Table.Check(r.Context(), v.Filter); err != nil {
			content["Misnamed"] = err.Error()
		}
	}
	live := !v.Paused && v.Filter.To.IsZero()
	toggled := maps.Clone(v.Chosen)
	toggled.Del("until")
	if live {
		toggled.Set("_paused", "")
	}
	content["Live"], content["Toggle"] = live, "/"+query(toggled)
	if more {
		older := maps.Clone(v.Chosen)
		older.Set("until", rows[len(rows)-1].Time.Time().Format(time.RFC3339Nano))
		content["Older"] = query(older)
	}
	if r.Header.Get("Hx-Request") == "" && p.Table.of == nil {
		content["Complete"] = p.completenessLink()
	}
	p.show(w, "list.html", content)
}

// field is what the list can be filtered by.
type field struct {
	Name, Value string
	// Offered is the address of the values that exist.
	Offered string
}

// fieldsOf returns the fields that most people filter by, those of the filter, and the owner's attributes.
func fieldsOf(chosen url.Values, rows []row) (fields []field) {
	names := []string{"service", "status", "failed", "model", "user_id"}
	others := slices.Collect(maps.Keys(chosen))
	for _, r := range rows {
		for attribute := range r.Metadata {
			others = append(others, nameOf(attribute))
		}
	}
	slices.Sort(others)
	for _, name := range slices.Compact(others) {
		if !slices.Contains(names, name) && !slices.Contains([]string{"text", "since", "until"}, name) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		fields = append(fields, field{name, chosen.Get(name), "/values/" + url.PathEscape(name) + query(chosen)})
	}
	return fields
}

// figuresBy returns the filter of the figures, with the name by which tokens are shown: the team, another attribute of the
// owner's, or the service.
func figuresBy(chosen url.Values, rows []row) url.Values {
	by := "service"
	for _, r := range rows {
		for attribute := range r.Metadata {
			isField := nameOf(attribute) != attribute // such as userid
			if !isField && by != "team" && (by == "service" || attribute == "team" || attribute < by) {
				by = attribute
			}
		}
	}
	chosen = maps.Clone(chosen)
	chosen.Set("_by", by)
	return chosen
}

// choice is a value that the list can be filtered by.
type choice struct {
	Value, Label, Address string
	Exchanges             int
	Chosen                bool
}

func choiceOf(chosen url.Values, name, value, label string) choice {
	values := maps.Clone(chosen)
	values.Set(name, value)
	if value == "" {
		values.Del(name)
	}
	return choice{Value: value, Label: label, Address: "/" + query(values), Chosen: chosen.Get(name) == value}
}

// spansOf returns the times until now that are offered.
func spansOf(chosen url.Values) (spans []choice) {
	chosen = maps.Clone(chosen)
	chosen.Del("until")
	for _, span := range [][2]string{{"", "any time"}, {"1h", "last hour"}, {"24h", "last 24 hours"}, {"7d", "last 7 days"}, {"30d", "last 30 days"}} {
		spans = append(spans, choiceOf(chosen, "since", span[0], span[1]))
	}
	return spans
}

// values shows which values of a field exist, beside the rest of the filter.
func (p *page) values(w http.ResponseWriter, r *http.Request, v view) {
	const most = 50
	name := r.PathValue("name")
	ctx, cancel := context.WithTimeout(r.Context(), figuresWithin)
	defer cancel()
	delete(v.Filter.Where, name)
	counted, err := p.Table.Values(ctx, bounded(v.Filter), name)
	choices := []choice{choiceOf(v.Chosen, name, "", "any")}
	for _, c := range counted[:min(len(counted), most)] {
		choice := choiceOf(v.Chosen, name, c.Value, c.Value)
		choice.Exchanges = c.Exchanges
		choices = append(choices, choice)
	}
	p.show(w, "values.html", map[string]any{"Choices": choices, "More": max(len(counted)-most, 0), "Recent": v.Filter.From.IsZero(), "Fault": p.faultOf(err)})
}
