/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"net/http"
	"slices"
	"strings"
)

// tab is an entry of the top bar.
type tab struct {
	label, path string
	// sections lists the first path segments of the other pages that belong to this tab, such as "exchange".
	sections       []string
	isOperatorOnly bool
	// sharesFilter marks the tabs with a search box. Switching between such tabs keeps the filter.
	sharesFilter bool
}

var tabs = []tab{
	{label: "Models", path: ModelsPath},
	{label: "Requests", path: "/", sections: []string{"exchange", "conversation"}, sharesFilter: true},
	{label: "Usage", path: UsagePath, sharesFilter: true},
	{label: "Features", path: FeaturesPath},
	{label: "Replays", path: ReplaysPath, sections: []string{"replay", "compare"}, isOperatorOnly: true},
}

// findTab returns the tab that a path belongs to. The default is the tab of the request list.
func findTab(path string) tab {
	section, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	for _, candidate := range tabs {
		if candidate.path == "/"+section || slices.Contains(candidate.sections, section) {
			return candidate
		}
	}
	return findTab("/")
}

// frameView is the header that all pages share: the title, the tabs and the range picker.
type frameView struct {
	Title, HomeURL string
	Tabs           []tabLink
	Picker         rangePicker
}

// footerView tells a member of teams why a page may be empty.
type footerView struct {
	Groups, Teams []string
}

type tabLink struct {
	Label, URL string
	// Current is the value of aria-current, if any.
	Current string
}

func (s *Server) newFrame(r *Request, title string) frameView {
	rangeOnly := r.Filter.WithoutConditions()
	shared := Filter{Period: r.Filter.Period, Parameters: r.Filter.Parameters}
	current := findTab(r.URL.Path)
	frame := frameView{Title: title, HomeURL: rangeOnly.URL("/"), Picker: newRangePicker(r.Filter, r.Now)}
	for _, entry := range tabs {
		view := tabLink{Label: entry.label, URL: rangeOnly.URL(entry.path)}
		if current.sharesFilter && entry.sharesFilter {
			view.URL = shared.URL(entry.path, SortParameter, "")
		}
		switch entry.path {
		case r.URL.Path:
			view.Current = "page"
		case current.path:
			view.Current = "location"
		}
		if s.IsOperator() || !entry.isOperatorOnly {
			frame.Tabs = append(frame.Tabs, view)
		}
	}
	return frame
}

// RenderPage renders a full page: the shared header, the named template with view, and the footer.
func (s *Server) RenderPage(w http.ResponseWriter, r *Request, status int, title, templateName string, view any) {
	s.BeginPage(w, r, status, title)
	s.Write(w, templateName, view)
	s.EndPage(w, r)
}

// BeginPage writes the status and the shared header of a page that is rendered in parts.
func (s *Server) BeginPage(w http.ResponseWriter, r *Request, status int, title string) {
	s.Render(w, status, "header", s.newFrame(r, title))
}

// EndPage writes the footer of a page that is rendered in parts.
func (s *Server) EndPage(w http.ResponseWriter, r *Request) {
	s.Write(w, "footer", footerView{Groups: r.Groups, Teams: r.Teams})
}
