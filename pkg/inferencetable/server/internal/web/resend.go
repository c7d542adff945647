/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

func resendPath(key table.Key) string {
	return exchangePath(key) + "/resend"
}

type resendFormView struct {
	ExchangeURL, DownloadURL string
	// ConversationURL links to the form that replays the whole conversation. It is empty if the request belongs to none.
	ConversationURL string
	// SkipReason says why the request cannot be replayed. If it is set, the page shows no form.
	SkipReason string
	Target     targetForm
	// Request is the text to edit. It is empty if the body can only be sent as it is.
	Request   string
	Curl      string
	IsTooLong bool
}

// handleResendForm renders the "Send again" page, on which the user can edit a request and choose its target.
func (s *operatorServer) handleResendForm(w http.ResponseWriter, r *request) error {
	recorded, err := r.exchange()
	if err != nil {
		return err
	}
	x, err := r.withHistory(recorded)
	if err != nil {
		return err
	}
	target, err := s.newTargetForm(r, x)
	if err != nil {
		return err
	}

	if replay.SkipReason(x) == replay.ReasonUnknownPath {
		target.UnknownPaths = []string{x.Path}
	}

	view := resendFormView{
		ExchangeURL: r.filter.url(exchangePath(x.Key())),
		DownloadURL: requestBody(recorded).URL,
		SkipReason:  replay.SkipReason(x, x.Path),
		Target:      target,
		Request:     editableRequest(x),
		Curl:        curlCommand(replay.NewRequest(replay.Endpoint{URL: target.base}, recorded)),
		IsTooLong:   len(recorded.RequestBody().Data) > markup.MaxTextBytes,
	}
	if x.ConversationID != "" {
		view.ConversationURL = compareConversationURL(x.ConversationID)
	}
	s.renderPage(w, r, http.StatusOK, "Send again", "resend_form.html", view)
	return nil
}

// withHistory returns the exchange as replay would send it, with any server-side history inlined.
func (r *request) withHistory(x *table.Exchange) (*table.Exchange, error) {
	return history.NewResolver(r.Context(), r.querier).Resolve(r.Context(), x)
}

// editableRequest returns the request body for a <textarea>, or "" if it is too long or the browser would corrupt it.
func editableRequest(x *table.Exchange) string {
	text := markup.IndentJSON(x.Request)
	crlfs := strings.Count(text, "\r\n")
	hasLoneCR := strings.Count(text, "\r") != crlfs
	hasBothEndings := crlfs > 0 && strings.Count(text, "\n") != crlfs
	hasMixedBreaks := hasLoneCR || hasBothEndings
	if len(text) > markup.MaxTextBytes || hasMixedBreaks || strings.Contains(text, "\x00") {
		return ""
	}
	return text
}

// withEdits returns an exchange with the submitted text as its request. If the user changed nothing, the request keeps
// the recorded bytes instead of the indented form.
func withEdits(recorded *table.Exchange, submitted string) *table.Exchange {
	shown := editableRequest(recorded)
	// Restore the original line endings, because browsers submit every line break as CRLF.
	if !strings.Contains(shown, "\r\n") {
		submitted = strings.ReplaceAll(submitted, "\r\n", "\n")
	}
	if shown == "" || submitted == shown {
		return recorded
	}

	edited := *recorded
	edited.Request = submitted
	edited.RequestBytes = new(int64(len(submitted)))
	if edited.RequestJSONBytes != nil {
		edited.RequestJSONBytes = edited.RequestBytes
	}
	decode.Bodies(&edited)
	return &edited
}

// handleResend sends a request as the user has edited it. It saves the result as a replay, which has a URL and a
// download.
func (s *operatorServer) handleResend(w http.ResponseWriter, r *request) error {
	target, err := s.parseTarget(r)
	if err != nil {
		return err
	}

	// Read the exchange lazily, after the replay cache has registered the replay. If it were read earlier, the cache
	// could miss a concurrent erasure and keep erased data.
	var key table.Key
	exchanges := func(yield func(*table.Exchange, error) bool) {
		x, err := submittedExchange(r)
		if err == nil {
			key = x.Key()
		}
		yield(x, err)
	}
	name, err := s.runReplay(r.Context(), &replayJob{target: target, exchanges: exchanges})
	if err != nil {
		return err
	}
	http.Redirect(w, r.Request, r.filter.withoutConditions().url(replayResultPath(name, key)), http.StatusSeeOther)
	return nil
}

func submittedExchange(r *request) (*table.Exchange, error) {
	x, err := r.exchange()
	if err != nil {
		return nil, err
	}
	if x, err = r.withHistory(x); err != nil {
		return nil, err
	}
	if reason := replay.SkipReason(x, r.PostForm[allowedPathField]...); reason != "" {
		return nil, table.Invalidf("cannot replay the request: %s", reason)
	}
	if r.PostForm.Has("request") {
		return withEdits(x, r.PostFormValue("request")), nil
	}
	return x, nil
}
