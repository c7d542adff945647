/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package page shows the inference table in a browser.
package page

import (
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/replay"
)

// static/htmx.js is dist/htmx.min.js of htmx.org 4.0.1 (0BSD). It looks for new exchanges, and puts them into
// the list without moving the focus.
//
//go:embed static templates
var files embed.FS

// Options are what a page needs.
type Options struct {
	Table *table.Table
	// Hosts are names by which the page may be called beside localhost.
	Hosts []string
	// Address returns where the model of an exchange takes requests, such as http://my-model.default.
	// Nil: by the names of Kubernetes.
	Address func(*table.Exchange) string
	// Token is the secret that opens the page. Without one, whoever reaches the page may use it: then it is in a pod,
	// and sends no request to the pod itself.
	Token  string
	Logger *zap.Logger
}

type page struct {
	Options
	// Table is that of the options, as this page may read it.
	Table     reads
	templates *template.Template
}

// New returns the page. It refuses requests for or from other hosts: a page of another site in the same browser must not
// read what models were asked, ask them, or delete it.
func New(o Options) http.Handler {
	p := &page{Options: o, Table: reads{o.Table, nil}, templates: parse(false)}
	mux := p.reading()
	mux.HandleFunc("GET /exchange/{which}/again", p.send)
	mux.HandleFunc("POST /exchange/{which}/again", p.again)
	mux.HandleFunc("GET /complete", p.completeness)
	mux.HandleFunc("GET /exchanges.jsonl", p.lines)
	mux.HandleFunc("GET /count", p.count)
	mux.HandleFunc("POST /replays", p.addReplay)
	mux.HandleFunc("GET /replays", p.replays)
	mux.HandleFunc("GET /replay/{name}", p.replay)
	mux.HandleFunc("GET /replay/{name}/{which}", p.replayed)
	// A browser sends no DELETE for another site before the page permits it, which it never does.
	mux.HandleFunc("DELETE /exchanges", p.erase)
	return p.guard(mux)
}

// reading serves what only reads exchanges.
func (p *page) reading() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", p.viewed(p.list))
	mux.HandleFunc("GET /values/{name}", p.viewed(p.values))
	mux.HandleFunc("GET /figures", p.viewed(p.figures))
	mux.HandleFunc("GET /exchange/{which}", p.viewed(p.exchange))
	mux.HandleFunc("GET /exchange/{which}/{side}", p.body)
	mux.HandleFunc("GET /exchange/{which}/{side}/{number}", p.picture)
	mux.HandleFunc("GET /conversation/{which}", p.viewed(p.conversation))
	mux.HandleFunc("GET /trigger", p.viewed(p.trigger))
	mux.Handle("GET /static/", http.FileServerFS(files))
	return mux
}

func parse(ofTeams bool) *template.Template {
	return template.Must(template.New("").Funcs(functions).Funcs(template.FuncMap{"ofTeams": func() bool { return ofTeams }}).ParseFS(files, "templates/*.html"))
}

// guard refuses what doesn't come from the page itself.
func (p *page) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		host = strings.Trim(host, "[]")
		ip := net.ParseIP(host)
		if host != "localhost" && (ip == nil || !ip.IsLoopback()) && !slices.Contains(p.Hosts, host) {
			http.Error(w, "host "+strconv.Quote(host)+" is not allowed: use localhost, or add it to --ui-host", http.StatusForbidden)
			return
		}
		if origin := r.Header.Get("Origin"); origin != "" && origin != "http://"+r.Host && origin != "https://"+r.Host {
			http.Error(w, "cross-site requests are not allowed", http.StatusForbidden)
			return
		}
		closed(w.Header())
		if p.admit(w, r) {
			next.ServeHTTP(w, r)
		}
	})
}

// closed lets the browser load nothing from elsewhere.
func closed(header http.Header) {
	header.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin")
}

// view is what the address says: the filter, and how to show what it chooses. The names of the latter
// begin with an underscore, which no attribute has.
type view struct {
	Filter table.Filter
	// Chosen is the filter as the address has it, with a time such as 24h.
	Chosen url.Values
	// Paused says that the list stays as it is.
	Paused bool
	// As is how an exchange is shown: one of forms.
	As string
}

func viewOf(r *http.Request) (v view, err error) {
	const most = 4000 // Each link of a page has the filter.
	if len(r.URL.RawQuery) > most {
		return v, fmt.Errorf("the filter has more than %d bytes: write a shorter one", most)
	}
	values := r.URL.Query()
	v.Paused, v.As = values.Has("_paused"), values.Get("_as")
	for name := range values {
		if strings.HasPrefix(name, "_") || strings.TrimSpace(values.Get(name)) == "" {
			values.Del(name)
		}
	}
	v.Chosen = values
	v.Filter, err = table.ParseFilter(values, time.Now())
	return v, err
}

// viewed gives a handler what the address says.
func (p *page) viewed(show func(w http.ResponseWriter, r *http.Request, v view)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if v, err := viewOf(r); err == nil {
			show(w, r, v)
		} else {
			p.fail(w, http.StatusBadRequest, err)
		}
	}
}

func (p *page) exchange(w http.ResponseWriter, r *http.Request, v view) {
	x := p.get(w, r)
	if x == nil {
		return
	}
	said := read(x)
	offered := forms
	if said == nil {
		offered = forms[2:]
	}
	if !slices.ContainsFunc(offered, func(f form) bool { return f.Name == v.As }) {
		v.As = offered[0].Name
	}
	if v.As == "chat" {
		said.render()
	}
	p.show(w, "exchange.html", map[string]any{
		"View": v, "X": x, "Forms": offered, "Said": said, "Fault": faultOf(x), "Query": query(v.Filter.Values()),
		"Address": addressOf(x), "NotReplayable": replay.WhyNot(x),
	})
}

// send offers to send a request once more. The page of the exchange would have the whole request twice for it.
func (p *page) send(w http.ResponseWriter, r *http.Request) {
	if x := p.get(w, r); x != nil {
		p.show(w, "send.html", map[string]any{
			"Back": link(x, table.Filter{}, ""), "Address": p.address(x), "Text": indented(x.Request), "Binary": len(x.RequestBinary) > 0, "Curl": p.curl(x),
			"Long": len(x.Request)+len(x.RequestBinary) > maxShown, "Body": addressOf(x) + "/request",
			"NotReplayable": replay.WhyNot(x),
		})
	}
}

// again sends a request once more, as the form changed it, and shows both answers.
func (p *page) again(w http.ResponseWriter, r *http.Request) {
	const longest = 5 * time.Minute
	x := p.get(w, r)
	if x == nil {
		return
	}
	if err := r.ParseForm(); err != nil {
		p.fail(w, http.StatusBadRequest, fmt.Errorf("the form can't be read, use the curl command instead: %w", err))
		return
	}
	to, err := egress.ParseBaseURL(r.PostFormValue("to"))
	if why := replay.WhyNot(x); err == nil && why != "" {
		err = fmt.Errorf("cannot replay request: %s", why)
	}
	if err == nil && p.Token == "" && egress.IsLoopback(to.Hostname()) {
		err = errors.New("here localhost is the pod of this table: write the address of the model's Service")
	}
	if err != nil {
		p.fail(w, http.StatusBadRequest, err)
		return
	}
	changed := *x
	// A browser sends line ends of its own.
	changed.Request = strings.ReplaceAll(r.PostFormValue("request"), "\r\n", "\n")
	changed.ReadTexts()
	options := replay.Options{To: to, Concurrency: 1, Timeout: longest}
	if key := strings.TrimSpace(r.PostFormValue("key")); key != "" {
		if !strings.Contains(key, " ") {
			key = "Bearer " + key
		}
		options.Header = map[string]string{"Authorization": key}
	}
	answer := replay.Once(r.Context(), &changed, options)
	answer.Before = x
	if answer.Now.Status == 0 {
		p.fail(w, http.StatusBadGateway, fmt.Errorf("%s gave no response: %w", to.Host, answer.Why))
		return
	}
	p.show(w, "again.html", map[string]any{"Answer": answer, "To": to, "Back": link(x, table.Filter{}, "")})
}

// get returns the exchange that the path names, or nil after it has answered.
func (p *page) get(w http.ResponseWriter, r *http.Request) *table.Exchange {
	number, id, _ := strings.Cut(r.PathValue("which"), "-")
	at, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		p.fail(w, http.StatusNotFound, err)
		return nil
	}
	x, err := p.Table.Get(r.Context(), id, table.Micros(at))
	switch {
	case err != nil:
		p.fail(w, http.StatusInternalServerError, err)
	case x == nil:
		p.fail(w, http.StatusNotFound, fmt.Errorf("the table has no such exchange"))
	}
	return x
}

// body gives the bytes of a request or a response, to be saved: a browser never shows them.
func (p *page) body(w http.ResponseWriter, r *http.Request) {
	x := p.get(w, r)
	if x == nil {
		return
	}
	text, binary := bodyOf(x, r.PathValue("side"))
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", "attachment; filename=body")
	_, _ = w.Write(append([]byte(text), binary...))
}

// bodyOf returns the body of the request or the response.
func bodyOf(x *table.Exchange, side string) (text string, binary []byte) {
	if side == "response" {
		return x.Response, x.ResponseBinary
	}
	return x.Request, x.RequestBinary
}

// CBOR is the type of lines that a program reads in a tenth of the time.
const CBOR = "application/cbor-seq"

// Line is an exchange, and where its model takes requests.
type Line struct {
	*table.Exchange
	Address string `json:"address"`
	// Behind are the addresses that the model itself has and had, if the table knows them: the other one may be that of an agent.
	Behind []string `json:"behind,omitempty"`
}

// UnreadableTrailer follows lines of exchanges: a JSON list of what couldn't be read, and so isn't in them.
const UnreadableTrailer = "Sidenote-Unreadable"

func isUnreadable(err error) bool {
	_, is := errors.AsType[*table.Unreadable](err)
	return is
}

// lines gives exchanges as lines of JSON, for sidenote find and sidenote replay.
func (p *page) lines(w http.ResponseWriter, r *http.Request) {
	v, err := viewOf(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	left, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("_limit"), "0"))
	if err != nil || left < 0 {
		http.Error(w, "invalid _limit: must be an integer", http.StatusBadRequest)
		return
	}
	text := json.NewEncoder(w)
	text.SetEscapeHTML(false)
	encode := text.Encode
	w.Header().Set("Content-Type", "application/jsonl")
	if r.Header.Get("Accept") == CBOR {
		encode = cbor.NewEncoder(w).Encode
		w.Header().Set("Content-Type", CBOR)
	}
	w.Header().Set("Trailer", UnreadableTrailer)
	unreadable := []string{}
	v.Filter.OldestFirst = r.URL.Query().Has("_oldest")
	none := true
	for x, err := range p.Table.Find(r.Context(), v.Filter) {
		if isUnreadable(err) {
			unreadable = append(unreadable, err.Error())
			continue
		}
		if err != nil && none {
			p.Logger.Error("failed to read exchanges", zap.Error(err))
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		none = false
		if err == nil {
			err = encode(Line{Exchange: x, Address: p.address(x), Behind: p.Table.ModelsOf(x)})
		}
		if err != nil {
			// The client sees that the answer breaks off.
			p.Logger.Error("failed to read exchanges", zap.Error(err))
			panic(http.ErrAbortHandler)
		}
		if left--; left == 0 {
			break
		}
	}
	if none {
		if err := p.Table.Check(r.Context(), v.Filter); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	// Clients take a trailer of 4 KiB at most.
	names, _ := json.Marshal(unreadable) // Texts always have a JSON.
	for left := unreadable; len(names) > 3<<10; {
		left = left[:len(left)/2]
		names, _ = json.Marshal(append(slices.Clone(left), fmt.Sprintf("%d others can't be read", len(unreadable)-len(left))))
	}
	w.Header().Set(UnreadableTrailer, string(names))
}

// Count is how many exchanges a filter chooses, and what couldn't be read.
type Count struct {
	Exchanges  int      `json:"exchanges"`
	Unreadable []string `json:"unreadable,omitempty"`
}

// count counts exchanges, for sidenote erase.
func (p *page) count(w http.ResponseWriter, r *http.Request) {
	v, err := viewOf(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var count Count
	if count.Exchanges, count.Unreadable, err = p.Table.Count(r.Context(), v.Filter); err != nil {
		p.Logger.Error("failed to count exchanges", zap.Error(err))
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	if count.Exchanges == 0 {
		if err := p.Table.Check(r.Context(), v.Filter); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(count)
}

// erase deletes exchanges, for sidenote erase.
func (p *page) erase(w http.ResponseWriter, r *http.Request) {
	v, err := viewOf(r)
	// A condition that isn't understood would choose more than is meant.
	if err == nil && len(v.Filter.Values()) != len(strings.Split(r.URL.RawQuery, "&")) {
		err = errors.New("at least one filter is required, and each must appear once and have a value")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	erased, err := p.Table.Erase(r.Context(), v.Filter)
	if err != nil {
		p.Logger.Error("failed to erase exchanges", zap.Error(err))
		http.Error(w, "the erasure is incomplete, try again: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(erased)
}

func (p *page) fail(w http.ResponseWriter, status int, err error) {
	text := err.Error()
	if status >= 500 {
		p.Logger.Error("failed to serve a web UI page", zap.Error(err))
		text = p.said(err)
	}
	w.WriteHeader(status)
	p.show(w, "error.html", map[string]any{"Error": text})
}

func (p *page) show(w http.ResponseWriter, name string, content any) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	// A buffer would have a large page twice.
	if err := p.templates.ExecuteTemplate(w, name, content); err != nil {
		p.Logger.Warn("failed to render a web UI page", zap.Error(err))
	}
}

// query returns the part of an address after the path.
func query(values url.Values) string {
	if len(values) == 0 {
		return ""
	}
	return "?" + values.Encode()
}
