/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/replay"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerResendRoutes() {
	s.handle("GET /exchange/{key}/resend", s.handleResendForm)
	s.handle("POST /exchange/{key}/resend", s.handleResend)
}

func resendPath(key table.Key) string {
	return exchangePath(key) + "/resend"
}

type resendFormView struct {
	ExchangeURL, DownloadURL string
	ModelURL, Request, Curl  string
	// There is no form if any of these is set.
	SkipReason          string
	IsTooLong, IsBinary bool
}

// handleResendForm has a page of its own, because that of the exchange would otherwise contain the request twice.
func (s *Server) handleResendForm(w http.ResponseWriter, r *request) error {
	x, err := r.exchange()
	if err != nil {
		return err
	}
	models, err := s.replays.Models(r.Context())
	if err != nil {
		return fmt.Errorf("list models: %w", err)
	}
	modelURL := replay.ModelURL(models, x)

	s.render(w, http.StatusOK, "resend_form.html", resendFormView{
		ExchangeURL: exchangePath(x.Key()),
		DownloadURL: requestBody(x).URL,
		ModelURL:    modelURL,
		Request:     indentJSON(x.Request),
		Curl:        curlCommand(x, modelURL),
		SkipReason:  replay.SkipReason(x),
		IsTooLong:   len(x.Request)+len(x.RequestBinary) > maxTextBytes,
		IsBinary:    len(x.RequestBinary) > 0,
	})
	return nil
}

type resendResultView struct {
	ExchangeURL, TargetURL string
	Verdict                string
	Comparison             comparisonView
}

// handleResend sends a request as the user has edited it, and compares the response with the recorded one.
func (s *Server) handleResend(w http.ResponseWriter, r *request) error {
	recorded, err := r.exchange()
	if err != nil {
		return err
	}
	if reason := replay.SkipReason(recorded); reason != "" {
		return table.Invalidf("cannot replay the request: %s", reason)
	}
	if err := r.ParseForm(); err != nil {
		return table.Invalidf("cannot read the form, use the curl command instead: %w", err)
	}
	target, err := s.parseTarget(r.PostFormValue("url"))
	if err != nil {
		return err
	}

	edited := *recorded
	// Browsers submit every line break as CRLF.
	edited.Request = strings.ReplaceAll(r.PostFormValue("request"), "\r\n", "\n")
	edited.DecodeBodies()

	header := authorizationHeader(r.PostFormValue("api_key"))
	replayer := replay.New(replay.Options{Target: replay.Endpoint{URL: target, Header: header}})
	defer replayer.Close()
	result := replayer.Send(r.Context(), &edited)
	if result.Replayed.Status == 0 {
		return fmt.Errorf("%w from %s: %w", errNoResponse, target.Host, result.Failure)
	}

	s.render(w, http.StatusOK, "resend_result.html", resendResultView{
		ExchangeURL: exchangePath(recorded.Key()),
		TargetURL:   target.Redacted(),
		Verdict:     describeResult(result),
		Comparison:  newComparisonView(recorded, result.Replayed),
	})
	return nil
}

func (s *Server) parseTarget(text string) (*url.URL, error) {
	target, err := egress.ParseBaseURL(text)
	if err != nil {
		return nil, table.Invalidf("invalid model URL: %w", err)
	}
	if !s.allowLoopback && egress.IsLoopback(target.Hostname()) {
		return nil, table.Invalidf("localhost is the table server's own pod: use the URL of the model's Service")
	}
	return target, nil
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

func describeResult(result replay.Result) string {
	switch outcome := result.Replayed.Outcome; {
	case outcome == replay.OutcomeNew || outcome == replay.OutcomeFailed || outcome == replay.OutcomeFailedBefore:
		return "The outputs cannot be compared, because one is missing."
	case result.Difference.IsRedacted:
		return "The outputs cannot be compared, because the recorded one is redacted."
	case result.Difference.Share > 0:
		return fmt.Sprintf("%.0f%% of the output changed.", max(100*result.Difference.Share, 1))
	default:
		return "The output is the same."
	}
}
