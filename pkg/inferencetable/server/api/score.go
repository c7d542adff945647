/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

type scoresResponse struct {
	States []table.ScoreState `json:"states"`
}

// addScores stores the scores in the request body, one JSON object per line. If any is invalid, it stores none.
func (s *Server) addScores(w http.ResponseWriter, r *http.Request, params parameters) error {
	where, err := params.filter.ScoreWhere()
	if err != nil {
		return err
	}

	request := table.ScoreRequest{Where: where, Await: true}
	body := http.MaxBytesReader(w, r.Body, table.MaxScoreRequestBytes)
	lines := bufio.NewScanner(&reservingReader{ctx: r.Context(), body: body, memory: membudget.NewScope(r.Context())})
	lines.Buffer(nil, scoring.MaxJSONBytes)
	for len(request.Scores) <= table.MaxScoresPerRequest && lines.Scan() && lines.Err() == nil {
		score, err := scoring.Parse(lines.Bytes())
		if err == nil {
			err = score.Validate()
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", len(request.Scores)+1, err)
		}
		request.Scores = append(request.Scores, score)
	}
	err = lines.Err()
	_, isTooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case isTooLarge:
		return table.Invalidf("the body exceeds %d MiB: divide the scores among several requests",
			table.MaxScoreRequestBytes>>20)
	case errors.Is(err, bufio.ErrTooLong):
		return table.Invalidf("line %d: must be shorter than %d bytes", len(request.Scores)+1, scoring.MaxJSONBytes)
	case err != nil:
		return fmt.Errorf("read the scores: %w", err)
	case len(request.Scores) == 0 || len(request.Scores) > table.MaxScoresPerRequest:
		return table.Invalidf("the body must have 1 to %d scores, each on one line", table.MaxScoresPerRequest)
	}

	states, err := s.store.AddScores(r.Context(), request)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, scoresResponse{States: states})
}

// AddScores implements [table.Scorer]. The server always behaves as if add.Await were true.
func (c *Client) AddScores(ctx context.Context, add table.ScoreRequest) ([]table.ScoreState, error) {
	if add.Namespaces != nil {
		return nil, table.Invalidf("the API cannot confine scores to namespaces: use Where")
	}
	var body bytes.Buffer
	for _, score := range add.Scores {
		if err := encodeJSON(&body, score); err != nil {
			return nil, table.Invalidf("encode a score: %w", err)
		}
	}

	response, err := callJSON[scoresResponse](ctx, c, request{
		method:   http.MethodPost,
		path:     "/scores",
		filter:   table.ScoreFilter(add.Where),
		body:     &body,
		bodyType: jsonLinesMediaType,
	})
	if err == nil && len(response.States) != len(add.Scores) {
		return nil, fmt.Errorf("%s returned %d states for %d scores", c.host, len(response.States), len(add.Scores))
	}
	return response.States, err
}
