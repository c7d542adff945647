/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package comparepage

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const (
	// placeholderModel is a dummy model name, used where the user has not yet chosen a model to replay against.
	placeholderModel = "OTHER-MODEL"
	// allowedPathField is the form field that allows replaying a path not known to be inference, like the flag --path.
	allowedPathField = "allowed_path"
	// suggestionTimeout bounds the query for the names of models.
	suggestionTimeout = time.Second
)

// targetForm is the view of the fields that say where requests are sent.
type targetForm struct {
	URL, Model string
	// NamesModel is true if the request has the name of a model that can be replaced.
	NamesModel    bool
	RecordedModel string
	// Models lists recently used model names, which the form suggests.
	Models []string
	// UnknownPaths are paths not known to be inference. Their requests are replayed only if the user allows them.
	UnknownPaths, AllowedPaths []string
	// Problem says why the submitted form has no result.
	Problem replayProblem

	// base is URL, parsed.
	base *url.URL
}

// IsAllowed reports whether the user has selected one of UnknownPaths.
func (f targetForm) IsAllowed(path string) bool {
	return slices.Contains(f.AllowedPaths, path)
}

// keepSubmitted shows a form again as it was submitted, except for the API key, with the error that it led to.
func (f *targetForm) keepSubmitted(r *site.Request, problem replayProblem) {
	f.URL, f.Model, f.AllowedPaths = r.PostFormValue("url"), r.PostFormValue("model"), r.PostForm[allowedPathField]
	f.Problem = problem
}

// newTargetForm returns the form for a replay's target, prefilled with the server that answered x.
func (s *pages) newTargetForm(r *site.Request, x *table.Exchange) (targetForm, error) {
	models, err := s.store.Models(r.Context())
	if err != nil {
		return targetForm{}, fmt.Errorf("list models: %w", err)
	}
	form := targetForm{URL: modelURL(models, x), RecordedModel: x.Model}
	if form.base, err = egress.ParseBaseURL(form.URL); err != nil {
		return targetForm{}, fmt.Errorf("parse the URL of model %s: %w", x.Source, err)
	}

	same := replay.NewRequest(replay.Endpoint{URL: form.base}, x)
	renamed := replay.NewRequest(replay.Endpoint{URL: form.base, Model: placeholderModel}, x)
	form.NamesModel = same.URL.RequestURI() != renamed.URL.RequestURI() || !bytes.Equal(same.Body, renamed.Body)
	if form.NamesModel {
		form.Models = s.recentModels(r)
	}
	return form, nil
}

// modelURL returns the URL at which to replay x. It bypasses the sidecar if possible, so that replays are not logged.
func modelURL(models []table.Model, x *table.Exchange) string {
	for _, model := range models {
		isRunning := model.Namespace == x.Namespace && model.Source == x.Source && model.AgentURL != ""
		if isRunning && len(model.ServerURLs) == 1 {
			if _, err := egress.ParseBaseURL(model.ServerURLs[0]); err == nil {
				return model.ServerURLs[0]
			}
		}
	}
	return replay.ModelURL(models, x)
}

// recentModels returns up to 20 model names from the last day. It ignores errors, as the names are only suggestions.
func (s *pages) recentModels(r *site.Request) []string {
	const maxModels = 20

	ctx, cancel := context.WithTimeout(r.Context(), suggestionTimeout)
	defer cancel()
	counts, _ := table.CountBy(ctx, r.Querier, table.Filter{Since: s.Now().Add(-site.Day)}, "model")
	var names []string
	for _, count := range counts.Groups[:min(len(counts.Groups), maxModels)] {
		names = append(names, count.Values[0])
	}
	return names
}

// parseTarget reads a submitted targetForm.
func (s *pages) parseTarget(r *site.Request) (replay.Endpoint, error) {
	if err := r.ParseForm(); err != nil {
		return replay.Endpoint{}, table.Invalidf("cannot read the form, use the command below it instead: %w", err)
	}
	base, err := egress.ParseBaseURL(strings.TrimSpace(r.PostFormValue("url")))
	if err != nil {
		return replay.Endpoint{}, table.Invalidf("invalid model URL: %w", err)
	}
	if !s.allowLoopback && egress.IsLoopback(base.Hostname()) {
		return replay.Endpoint{}, table.Invalidf(
			"localhost is the table server's own pod: use the URL of the model's Service")
	}
	return replay.Endpoint{
		URL:    base,
		Model:  strings.TrimSpace(r.PostFormValue("model")),
		Header: authorizationHeader(r.PostFormValue("api_key")),
	}, nil
}

// authorizationHeader sends a key as a bearer token, unless it begins with a scheme of its own.
func authorizationHeader(apiKey string) http.Header {
	switch apiKey = strings.TrimSpace(apiKey); {
	case apiKey == "":
		return nil
	case strings.Contains(apiKey, " "):
		return http.Header{"Authorization": {apiKey}}
	default:
		return http.Header{"Authorization": {"Bearer " + apiKey}}
	}
}
