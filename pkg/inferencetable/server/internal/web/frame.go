/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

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
	{label: "Models", path: modelsPath},
	{label: "Requests", path: "/", sections: []string{"exchange", "conversation"}, sharesFilter: true},
	{label: "Usage", path: usagePath, sharesFilter: true},
	{label: "Features", path: featuresPath},
	{label: "Replays", path: replaysPath, sections: []string{"replay", "compare"}, isOperatorOnly: true},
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

func (s *Server) newFrame(r *request, title string) frameView {
	rangeOnly := r.filter.withoutConditions()
	shared := urlFilter{period: r.filter.period, parameters: r.filter.parameters}
	current := findTab(r.URL.Path)
	frame := frameView{Title: title, HomeURL: rangeOnly.url("/"), Picker: newRangePicker(r.filter, r.now)}
	for _, entry := range tabs {
		view := tabLink{Label: entry.label, URL: rangeOnly.url(entry.path)}
		if current.sharesFilter && entry.sharesFilter {
			view.URL = shared.url(entry.path, sortParameter, "")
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

// renderPage renders a full page: the shared header, the named template with view, and the footer.
func (s *Server) renderPage(w http.ResponseWriter, r *request, status int, title, templateName string, view any) {
	s.beginPage(w, r, status, title)
	s.write(w, templateName, view)
	s.endPage(w, r)
}

// beginPage writes the status and the shared header of a page that is rendered in parts.
func (s *Server) beginPage(w http.ResponseWriter, r *request, status int, title string) {
	s.render(w, status, "header", s.newFrame(r, title))
}

// endPage writes the footer of a page that is rendered in parts.
func (s *Server) endPage(w http.ResponseWriter, r *request) {
	s.write(w, "footer", footerView{Groups: r.groups, Teams: r.teams})
}
