/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package comparepage

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/replaypage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// anyTextField is the form field that confirms an edit which is not valid JSON.
	anyTextField = "any_text"
)

type resendFormView struct {
	ExchangeURL, DownloadURL, FileName string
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
func (s *pages) handleResendForm(w http.ResponseWriter, r *site.Request) error {
	return s.renderResendForm(w, r, nil)
}

// renderResendForm renders the form. If submitErr is not nil, it keeps the submitted values, and shows that error.
func (s *pages) renderResendForm(w http.ResponseWriter, r *site.Request, submitErr error) error {
	recorded, err := r.Exchange()
	if err != nil {
		return err
	}
	x, err := r.WithHistory(recorded)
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
		ExchangeURL: r.Filter.URL(site.ExchangePath(x.Key())),
		DownloadURL: site.ExchangePath(recorded.Key()) + "/request",
		FileName:    site.BodyFileName("request", recorded.Request, recorded.RequestBinary),
		SkipReason:  replay.SkipReason(x, x.Path),
		Target:      target,
		Request:     editableRequest(x),
		IsTooLong:   len(recorded.RequestBody().Data) > markup.MaxTextBytes,
	}
	view.Curl = curlCommand(replay.NewRequest(replay.Endpoint{URL: target.base}, recorded), view.FileName)
	if x.ConversationID != "" {
		view.ConversationURL = site.CompareConversationURL(x.ConversationID)
	}
	status := http.StatusOK
	if submitErr != nil {
		view.Target.keepSubmitted(r, s.newReplayProblem(r, submitErr))
		if view.Request != "" {
			view.Request = cmp.Or(r.PostFormValue("request"), view.Request)
		}
		status = site.StatusCode(submitErr)
	} else if r.URL.Query().Get(site.ReplayParameter) != "" {
		if restored, err := s.restoreReplay(r, x); err != nil {
			view.Target.Problem = s.newReplayProblem(r, err)
		} else {
			view.Target.URL, view.Target.Model = restored.url, restored.model
			view.Target.AllowedPaths = view.Target.UnknownPaths
			view.Request = cmp.Or(editableRequest(restored.exchange), view.Request)
		}
	}
	s.RenderPage(w, r, status, "Send again", "resend_form.html", view)
	return nil
}

// resendValues are what the form "Send again" starts with.
type resendValues struct {
	url, model string
	// exchange has the request to edit.
	exchange *table.Exchange
}

// restoreReplay returns the values that the replay in the URL has used for x.
func (s *pages) restoreReplay(r *site.Request, x *table.Exchange) (resendValues, error) {
	cached, err := s.replays.Get(r.URL.Query().Get(site.ReplayParameter))
	if err != nil {
		return resendValues{}, err
	}
	saved, err := replaypage.OpenSaved(r, cached)
	if err != nil {
		return resendValues{}, err
	}
	// The URL of a replay from a terminal is unknown. Leave the field empty then, rather than offer the old model.
	values := resendValues{url: cached.TargetURL(), model: saved.Setup().Model, exchange: x}
	entries := cached.Entries("")
	index := slices.IndexFunc(entries, func(entry replaycache.Entry) bool { return entry.Key == x.Key() })
	if index >= 0 && saved.Setup().IsEdited {
		values.exchange, err = cached.Read(entries[index])
	}
	return values, err
}

// chooseModel returns the name that replaces the model in the submitted request, or "". The user can name a model in
// the field for it or in the request's text. If the two differ, the one that the user has changed counts.
func (s *pages) chooseModel(r *site.Request, inField string) (string, error) {
	if inField == "" || !r.PostForm.Has("request") {
		return inField, nil
	}
	x, err := r.Exchange()
	if err != nil {
		return "", err
	}
	initial, err := s.restoreReplay(r, x)
	if err != nil {
		initial = resendValues{exchange: x}
	}
	switch inText := requestedModel(withEdits(x, r.PostFormValue("request"))); {
	case inText == "", inText == inField, inText == requestedModel(initial.exchange):
		return inField, nil
	case inField == initial.model:
		return "", nil
	default:
		return "", table.Invalidf(
			"the model name is %.100q, but the request names %.100q: clear the name, or make them equal", inField, inText)
	}
}

// editableRequest returns the request body for a <textarea>, or "" if it is too long or the browser would corrupt it.
func editableRequest(x *table.Exchange) string {
	text := markup.IndentJSON(markup.UnescapeLetters(x.Request))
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
func (s *pages) handleResend(w http.ResponseWriter, r *site.Request) error {
	target, err := s.parseTarget(r)
	if err == nil {
		target.Model, err = s.chooseModel(r, target.Model)
	}
	if err != nil {
		return s.renderResendForm(w, r, err)
	}

	// Read the exchange lazily, after the replay cache has registered the replay. If it were read earlier, the cache
	// could miss a concurrent erasure and keep erased data.
	var key table.Key
	job := &replayJob{target: target}
	job.exchanges = func(yield func(*table.Exchange, error) bool) {
		x, err := submittedExchange(r, job.report.Setup)
		if err == nil {
			key = x.Key()
		}
		yield(x, err)
	}
	resultPath := func(name string) string { return replaypage.ResultPath(name, key) }
	if r.Header.Get(progressHeader) != "" {
		s.streamReplay(w, r, job, 1, resultPath)
		return nil
	}
	name, err := s.runReplay(r.Context(), job)
	if err != nil {
		return s.renderResendForm(w, r, err)
	}
	http.Redirect(w, r.Request, r.Filter.WithoutConditions().URL(resultPath(name)), http.StatusSeeOther)
	return nil
}

// submittedExchange returns the exchange to send, and notes an edit in setup.
func submittedExchange(r *site.Request, setup *replay.Setup) (*table.Exchange, error) {
	x, err := r.Exchange()
	if err != nil {
		return nil, err
	}
	if x, err = r.WithHistory(x); err != nil {
		return nil, err
	}
	if reason := replay.SkipReason(x, r.PostForm[allowedPathField]...); reason != "" {
		return nil, table.Invalidf("cannot replay the request: %s", reason)
	}
	edited := x
	if r.PostForm.Has("request") {
		edited = withEdits(x, r.PostFormValue("request"))
	}
	if edited == x {
		return x, nil
	}

	if err := checkJSON(edited.Request); err != nil && checkJSON(x.Request) == nil && !r.PostForm.Has(anyTextField) {
		return nil, err
	}
	if replay.RenamesModel(x, setup.Model) && !replay.RenamesModel(edited, setup.Model) &&
		requestedModel(edited) != setup.Model {
		return nil, table.Invalidf("the edited request has no place for the model name: restore it, or clear the name")
	}
	setup.IsEdited = true
	if model := requestedModel(edited); setup.Model == "" && model != requestedModel(x) {
		setup.Model = strutil.Truncate(model, site.MaxNameBytes)
	}
	return edited, nil
}

func requestedModel(x *table.Exchange) string {
	return x.RequestDecoder().RequestMetadata(x.RequestBody()).RequestModel
}

var errInvalidJSON = errors.New("the edited request is not valid JSON")

// checkJSON returns an error that names the line of the first mistake, and matches errInvalidJSON.
func checkJSON(text string) error {
	syntaxErr, isInvalid := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(text), new(json.RawMessage)))
	if !isInvalid {
		return nil
	}
	line := 1 + strings.Count(text[:min(max(int(syntaxErr.Offset)-1, 0), len(text))], "\n")
	return table.Invalidf("%w: line %d: %w", errInvalidJSON, line, syntaxErr)
}
