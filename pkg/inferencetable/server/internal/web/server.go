/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package web is the web UI of the inference table. It serves only HTML and what HTML refers to: programs use package
// api.
//
// Each resource has one file. A handler parses the request, calls the table, and renders a typed view with the template
// of the same name. If it returns an error instead, [statusCode] chooses the status.
//
// There are two UIs. The operator's, from [New], does no authentication: wrap it in an access.Guard. The one for teams,
// from [NewForTeams], is read-only. Only [operatorServer] holds the store, so the handlers of [Server] reach the table
// through the Querier in their request, which is scoped for a team.
//
// Everything in an exchange is untrusted. Templates escape it, nothing in it is loaded or linked, and budgets bound how
// much of it a page shows.
package web

import (
	"cmp"
	"embed"
	"errors"
	"html/template"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/admission"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// static/htmx.js is dist/htmx.min.js of htmx.org 4.0.1 (0BSD). It polls for new exchanges, and merges them into the
// list without moving the focus.
//
// static/uplot.js and static/uplot.css are dist/uPlot.iife.min.js and dist/uPlot.min.css of uplot 1.6.32 (MIT, see
// static/uplot.LICENSE). static/chart.js draws the charts with it.
//
//go:embed static templates
var assets embed.FS

// Options configures the operator's UI.
type Options struct {
	// Store and Replays are required.
	Store   wholetable.Table
	Replays *replaycache.Cache
	// TeamBy is the metadata attribute whose values are teams. The Features page never mixes their rows.
	TeamBy string
	// Prices is the optional price list. If it is nil, no page shows a cost.
	Prices *usage.Prices
	// Drift optionally returns the latest drift check of each model, for all teams.
	Drift func() []monitor.Check
	// Notice is shown at the top of each page.
	Notice string
	// Refusal optionally says why the table refuses all events. It returns "" if the table does not.
	Refusal func() string
	// AllowLoopback lets users replay requests to localhost. Set it only if the UI requires a token. A UI without a token
	// runs in a pod, where localhost is the table server itself.
	AllowLoopback bool
	// Budget limits the memory of concurrent page requests. If it is nil, there is no limit.
	Budget *membudget.Budget
	// Now defaults to time.Now, and Logger to no logging.
	Now    func() time.Time
	Logger *zap.Logger
}

// Server is the web UI. It is an [http.Handler] for the root of a host.
type Server struct {
	mux    *http.ServeMux
	now    func() time.Time
	logger *zap.Logger

	// templates parses the templates at the first call, because many servers never show a page.
	templates func() *template.Template
	// downloadTemplates returns the templates for standalone HTML downloads.
	downloadTemplates func() *template.Template

	// pathPrefix precedes every path in a link, as in "/sidenote". Handlers see paths without it.
	pathPrefix string

	// authorize identifies the user of a request.
	authorize func(*http.Request) (viewer, error)
	teamBy    string
	prices    *usage.Prices
	budget    *membudget.Budget
	// drift returns the latest drift checks of all teams, so filter its result before showing it. It can be nil.
	drift func() []monitor.Check

	// isOperator makes the pages link to the routes of [operatorServer]. It grants no access.
	isOperator bool
	// addLosses adds links about lost data to the request list. The operator and teams see different ones.
	addLosses func(*listView, *request)
	notice    string
	refusal   func() string
}

// newServer returns a server with the routes that need only a Querier. The caller sets authorize and addLosses.
func newServer(options Options) *Server {
	s := &Server{
		mux: http.NewServeMux(), now: options.Now, logger: cmp.Or(options.Logger, zap.NewNop()), budget: options.Budget,
		teamBy: options.TeamBy, prices: options.Prices, drift: options.Drift,
		notice: options.Notice, refusal: options.Refusal,
	}
	if s.now == nil {
		s.now = time.Now
	}
	s.templates = sync.OnceValue(s.parseTemplates)
	s.downloadTemplates = sync.OnceValue(s.parseDownloadTemplates)

	s.handleRoute("GET "+modelsPath, route{handler: s.handleModels, renderInvalid: s.renderModelsError})
	s.handleRoute("GET /{$}", route{handler: s.handleList, renderInvalid: s.renderFilterError})
	s.handle("GET /total", s.handleTotal)
	s.handle("GET /download/{format}", s.handleListDownload)
	s.handleRoute("GET /values/{field}", route{handler: s.handleValues, renderInvalid: s.renderMenuError})
	s.handleRoute("GET /range", route{handler: handleRangeCheck, renderInvalid: renderRangeError})
	s.handle("GET /charts", s.handleCharts)

	s.handle("GET /exchange/{key}", s.handleExchange)
	s.handle("GET /exchange/{key}/{body}", handleBodyDownload)
	s.handle("GET /exchange/{key}/{body}/{index}", handleBodyImage)
	s.handle("GET /conversation/{id}", s.handleConversation)
	s.handle("GET /conversation/{id}/download.html", s.handleConversationHTML)
	s.handle("GET /conversation/{id}/download.json", s.handleConversationJSON)

	s.handleRoute("GET "+usagePath, route{handler: withUsageFilter(s.handleUsage), renderInvalid: s.renderFilterError})
	s.handleRoute("GET "+usagePath+"/values/{field}",
		route{handler: withUsageFilter(s.handleValues), renderInvalid: s.renderMenuError})
	s.handle("GET "+usagePath+"/download.csv", withUsageFilter(s.handleUsageCSV))
	s.handleRoute("GET "+featuresPath, route{handler: s.handleFeatures, renderInvalid: s.renderFeaturesError})
	s.handleRoute("GET "+featurePath, route{handler: s.handleFeature, renderInvalid: s.renderFeaturesError})

	// Static files bypass the memory budget, because the "server busy" page needs its style sheet too.
	s.mux.HandleFunc("GET /static/{name}", func(w http.ResponseWriter, r *http.Request) {
		if _, err := s.authorize(r); err != nil {
			http.Error(w, err.Error(), statusCode(err))
			return
		}
		http.FileServerFS(assets).ServeHTTP(w, r)
	})
	return s
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	access.SetSecurityHeaders(w.Header())
	s.mux.ServeHTTP(w, r)
}

// externalURL turns a URL that begins with a path into the one that a browser must use. Every link of a template goes
// through it, as the function "url".
func (s *Server) externalURL(url string) string {
	if strings.HasPrefix(url, "/") {
		return s.pathPrefix + url
	}
	return url
}

// explainRefusal returns why the table refuses all events, or "".
func (s *Server) explainRefusal() string {
	if s.refusal == nil {
		return ""
	}
	return s.refusal()
}

// viewer is the user of a page.
type viewer struct {
	// querier reads only the exchanges that the user may see.
	querier table.Querier
	// account is charged for the memory of the user's pages.
	account string
	// groups are the user's groups, and teams the teams that those grant. The operator has neither.
	groups, teams []string
}

// request is an authorized HTTP request.
type request struct {
	*http.Request
	viewer
	// filter is the page's time range and conditions. A page that ignores them still passes them on in its links.
	filter urlFilter
	// now is the current time in the user's time zone.
	now time.Time
}

// ownResponseHeader marks each response to an authorized user. connection.js tells them from a sign-in page by it.
const ownResponseHeader = "Sidenote-Authorized"

// timeZoneCookie stores the IANA name of the browser's time zone. app.js sets it.
const timeZoneCookie = "sidenote-time-zone"

// userTimeZone is UTC unless the browser has named another.
func userTimeZone(r *http.Request) *time.Location {
	cookie, err := r.Cookie(timeZoneCookie)
	if err != nil {
		return time.UTC
	}
	zone, err := time.LoadLocation(cookie.Value)
	if err != nil || zone == time.Local {
		return time.UTC
	}
	return zone
}

// route says how the requests for a pattern are served.
type route struct {
	// handler must return an error only if it has written nothing.
	handler func(http.ResponseWriter, *request) error
	// hasOwnFields accepts a filter whose fields do not exist in the table, for pages that filter other data.
	hasOwnFields bool
	// account optionally replaces the user's account in the memory budget.
	account string
	// renderInvalid optionally replaces the error page for table.ErrInvalid.
	renderInvalid func(http.ResponseWriter, *request, error)
}

// handle registers a route that needs only a handler.
func (s *Server) handle(pattern string, handler func(http.ResponseWriter, *request) error) {
	s.handleRoute(pattern, route{handler: handler})
}

func (s *Server) handleRoute(pattern string, route route) {
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		user, err := s.authorize(r)
		if err != nil {
			// Respond in plain text, because an unauthorized user cannot load the error page's style sheet.
			http.Error(w, err.Error(), statusCode(err))
			return
		}
		w.Header().Set(ownResponseHeader, "true")

		w, r, lease, err := admission.Admit(s.budget, w, r, membudget.Read, cmp.Or(route.account, user.account))
		defer lease.Close()
		isFragment := r.Header.Get("HX-Request") != ""
		if err != nil && isFragment {
			w.Header().Set("Retry-After", admission.RetryAfter)
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}

		page := &request{Request: r, viewer: user, now: s.now().In(userTimeZone(r))}
		var filterErr error
		page.filter, filterErr = parseURLFilter(r.URL.Query(), page.now)
		page.filter.page = findTab(r.URL.Path).path
		readlog.Describe(r, page.filter.Filter, isFragment)
		if err = cmp.Or(err, filterErr); err != nil {
			readlog.Reject(r.Context(), err)
		} else {
			err = checkFields(page, route.hasOwnFields)
		}
		if err == nil {
			page.filter.Filter, err = table.ResolveShortIDs(r.Context(), user.querier, page.filter.Filter)
		}
		if err == nil && !s.redirectToPortableRange(w, page) {
			err = route.handler(w, page)
		}
		switch {
		case errors.Is(err, table.ErrInvalid) && route.renderInvalid != nil:
			route.renderInvalid(w, page, err)
		case errors.Is(err, table.ErrInvalid) && filterErr != nil && r.Method == http.MethodGet:
			s.renderFilterError(w, page, err)
		case err != nil:
			s.renderError(w, page, err)
		}
	})
}

// checkFields checks that the fields of a page's filter exist, and otherwise keeps their names out of the audit log. A
// page with its own fields is shown even so, because the tabs carry a rejected search over to it.
func checkFields(r *request, hasOwnFields bool) error {
	filter := r.filter.Filter
	if hasOwnFields {
		filter = filter.With(outcomeField, "")
	}
	err := table.CheckFields(r.Context(), r.querier, filter)
	if err != nil {
		readlog.Reject(r.Context(), err)
	}
	if hasOwnFields {
		return nil
	}
	return err
}

// redirectToPortableRange redirects a typed time range to a URL that means the same in every time zone, for sharing. It
// does nothing until app.js has set the time zone cookie and reloaded the page.
func (s *Server) redirectToPortableRange(w http.ResponseWriter, r *request) (isRedirected bool) {
	query := r.URL.Query()
	typed := filterParameters(query)
	portable := r.filter.period.parameters().Encode()
	isPortable := rangeParameters(query).Encode() == portable && rangeParameters(typed).Encode() == portable
	if _, err := r.Cookie(timeZoneCookie); err != nil || isPortable || r.Method != http.MethodGet {
		return false
	}
	target := r.filter
	target.options = query
	maps.DeleteFunc(query, func(name string, _ []string) bool { return !strings.HasPrefix(name, "_") })
	http.Redirect(w, r.Request, s.externalURL(target.url(r.URL.EscapedPath())), http.StatusSeeOther)
	return true
}

func (s *Server) parseTemplates() *template.Template {
	functions := template.FuncMap{
		"url":         s.externalURL,
		"isOperator":  func() bool { return s.isOperator },
		"notice":      func() string { return s.notice },
		"refusal":     s.explainRefusal,
		"clock":       func(t table.Timestamp) string { return formatClock(t, s.now()) },
		"duration":    formatDuration,
		"previewEnds": strutil.PreviewEnds,
		"size":        format.Bytes[int64],
		"number":      format.Count[int],
		"number64":    format.Count[int64],
		"tokens":      formatExchangeTokens,
		"cost":        s.formatCost,
		"score":       table.FormatScoreValue,
		"thumb":       thumbDirection,
		"fieldLabel":  fieldLabel,
		"requestsURL": requestsURL,
		"count":       strutil.Count[int],
		"status":      newStatusBadge,
		"unsplit":     table.ExplainUnsplit,
		"omission":    describeOmission,
		"isShortened": table.IsShortened,
		"bodyLoss":    completeness.BodyLoss,

		"isDownload":  func() bool { return false },
		"inlineStyle": loadInlineStyle,
		"now":         func() table.Timestamp { return table.NewTimestamp(s.now()) },
	}
	return template.Must(template.New("").Funcs(functions).ParseFS(assets, "templates/*.html"))
}

// render writes a view. It does not buffer, because that would hold a large page in memory twice.
func (s *Server) render(w http.ResponseWriter, status int, templateName string, view any) {
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", admission.RetryAfter)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	s.write(w, templateName, view)
}

// write continues a response that render has begun.
func (s *Server) write(w http.ResponseWriter, templateName string, view any) {
	if err := s.templates().ExecuteTemplate(w, templateName, view); err != nil {
		s.logger.Warn("failed to render a web UI page", zap.String("template", templateName), zap.Error(err))
	}
}
