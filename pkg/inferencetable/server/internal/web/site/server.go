/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"cmp"
	"embed"
	"errors"
	"html/template"
	"io/fs"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/admission"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// static/htmx.js is dist/htmx.min.js of htmx.org 4.0.1 (0BSD). It polls for new exchanges, and merges them into the
// list without moving the focus.
//
// static/uplot.js and static/uplot.css are dist/uPlot.iife.min.js and dist/uPlot.min.css of uplot 1.6.32 (MIT, see
// static/uplot.LICENSE). static/chart.js draws the charts with it.
//
//go:embed static templates
var assets embed.FS

// Options configures a Server.
type Options struct {
	// Authorize identifies the user of a request. It is required.
	Authorize func(*http.Request) (Viewer, error)
	// IsOperator makes the pages link to the routes that only the operator has. It grants no access.
	IsOperator bool
	// PathPrefix precedes every path in a link, as in "/sidenote". Handlers see paths without it.
	PathPrefix string
	// Notice is shown at the top of each page.
	Notice string
	// Refusal optionally says why the table rejects all events. It returns "" if the table does not.
	Refusal func() string
	// Budget limits the memory of concurrent page requests. If it is nil, there is no limit.
	Budget *membudget.Budget
	// Now defaults to time.Now, and Logger to no logging.
	Now    func() time.Time
	Logger *zap.Logger
}

// Server authorizes and routes the requests of one UI, and renders its pages. It is an [http.Handler] for the root of a
// host.
type Server struct {
	options Options
	mux     *http.ServeMux

	templateFiles []fs.FS
	functions     template.FuncMap
	// templates parses the templates at the first call, because many servers never show a page.
	templates func() *template.Template
	// downloadTemplates returns the templates for standalone HTML downloads.
	downloadTemplates func() *template.Template
}

// New returns a server that has only the routes of the header and of the static files.
func New(options Options) *Server {
	options.Logger = cmp.Or(options.Logger, zap.NewNop())
	if options.Now == nil {
		options.Now = time.Now
	}
	s := &Server{options: options, mux: http.NewServeMux(), templateFiles: []fs.FS{assets}, functions: template.FuncMap{}}
	s.templates = sync.OnceValue(s.parseTemplates)
	s.downloadTemplates = sync.OnceValue(s.parseDownloadTemplates)

	s.HandleRoute("GET /range", Route{Handler: handleRangeCheck, RenderInvalid: renderRangeError})
	// Static files bypass the memory budget, because the "server busy" page needs its style sheet too.
	s.mux.HandleFunc("GET /static/{name}", func(w http.ResponseWriter, r *http.Request) {
		if _, err := s.options.Authorize(r); err != nil {
			http.Error(w, err.Error(), StatusCode(err))
			return
		}
		http.FileServerFS(assets).ServeHTTP(w, r)
	})
	return s
}

// Now returns the current time.
func (s *Server) Now() time.Time {
	return s.options.Now()
}

// Logger returns the logger, which is never nil.
func (s *Server) Logger() *zap.Logger {
	return s.options.Logger
}

// IsOperator reports whether a page may link to the routes that only the operator has.
func (s *Server) IsOperator() bool {
	return s.options.IsOperator
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	access.SetSecurityHeaders(w.Header())
	s.mux.ServeHTTP(w, r)
}

// ExternalURL turns a URL that begins with a path into the one that a browser must use. Every link of a template goes
// through it, as the function "url".
func (s *Server) ExternalURL(url string) string {
	if strings.HasPrefix(url, "/") {
		return s.options.PathPrefix + url
	}
	return url
}

// explainRefusal returns why the table refuses all events, or "".
func (s *Server) explainRefusal() string {
	if s.options.Refusal == nil {
		return ""
	}
	return s.options.Refusal()
}

// ownResponseHeader marks each response to an authorized user. connection.js tells them from a sign-in page by it.
const ownResponseHeader = "Sidenote-Authorized"

// Route says how the requests for a pattern are served.
type Route struct {
	// Handler must return an error only if it has written nothing.
	Handler func(http.ResponseWriter, *Request) error
	// OwnField is set for a page that filters other data than the table's, by this field. Such a page also accepts other
	// fields that do not exist in the table.
	OwnField string
	// Account optionally replaces the user's account in the memory budget.
	Account string
	// RenderInvalid optionally replaces the error page for table.ErrInvalid.
	RenderInvalid func(http.ResponseWriter, *Request, error)
}

// Handle registers a route that needs only a handler.
func (s *Server) Handle(pattern string, handler func(http.ResponseWriter, *Request) error) {
	s.HandleRoute(pattern, Route{Handler: handler})
}

// HandleRoute registers a route. Its handler gets only authorized requests that fit into the memory budget and have a
// valid filter. Call it before the server handles a request.
func (s *Server) HandleRoute(pattern string, route Route) {
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		user, err := s.options.Authorize(r)
		if err != nil {
			// Respond in plain text, because an unauthorized user cannot load the error page's style sheet.
			http.Error(w, err.Error(), StatusCode(err))
			return
		}
		w.Header().Set(ownResponseHeader, "true")

		w, r, lease, err := admission.Admit(s.options.Budget, w, r, membudget.Read, cmp.Or(route.Account, user.Account))
		defer lease.Close()
		isFragment := r.Header.Get("HX-Request") != ""
		if err != nil && isFragment {
			w.Header().Set("Retry-After", admission.RetryAfter)
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}

		page := &Request{Request: r, Viewer: user, Now: s.Now().In(userTimeZone(r))}
		var filterErr error
		page.Filter, filterErr = parseURLFilter(r.URL.Query(), page.Now)
		page.Filter.Page = findTab(r.URL.Path).path
		readlog.Describe(r, page.Filter.Filter, isFragment)
		if err = cmp.Or(err, filterErr); err != nil {
			readlog.Reject(r.Context(), err)
		} else {
			err = checkFields(page, route.OwnField)
		}
		if err == nil {
			page.Filter.Filter, err = table.ResolveShortIDs(r.Context(), user.Querier, page.Filter.Filter)
		}
		if err == nil && !s.redirectToPortableRange(w, page) {
			err = route.Handler(w, page)
		}
		switch {
		case errors.Is(err, table.ErrInvalid) && route.RenderInvalid != nil:
			route.RenderInvalid(w, page, err)
		case errors.Is(err, table.ErrInvalid) && filterErr != nil && r.Method == http.MethodGet:
			s.RenderFilterError(w, page, err)
		case err != nil:
			s.renderError(w, page, err)
		}
	})
}

// checkFields checks that the fields of a page's filter exist, and otherwise keeps their names out of the audit log. A
// page with its own field is shown even so, because the tabs carry a rejected search over to it.
func checkFields(r *Request, ownField string) error {
	filter := r.Filter.Filter
	if ownField != "" {
		filter = filter.With(ownField, "")
	}
	err := table.CheckFields(r.Context(), r.Querier, filter)
	if err != nil {
		readlog.Reject(r.Context(), err)
	}
	if ownField != "" {
		return nil
	}
	return err
}

// redirectToPortableRange redirects a typed time range to a URL that means the same in every time zone, for sharing. It
// does nothing until app.js has set the time zone cookie and reloaded the page.
func (s *Server) redirectToPortableRange(w http.ResponseWriter, r *Request) (isRedirected bool) {
	query := r.URL.Query()
	typed := filterParameters(query)
	portable := r.Filter.Period.parameters().Encode()
	isPortable := rangeParameters(query).Encode() == portable && rangeParameters(typed).Encode() == portable
	if _, err := r.Cookie(timeZoneCookie); err != nil || isPortable || r.Method != http.MethodGet {
		return false
	}
	target := r.Filter
	target.Options = query
	maps.DeleteFunc(query, func(name string, _ []string) bool { return !strings.HasPrefix(name, "_") })
	http.Redirect(w, r.Request, s.ExternalURL(target.URL(r.URL.EscapedPath())), http.StatusSeeOther)
	return true
}
