/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// A thumbs-up or thumbs-down is stored as this score. The UI has no logins, so all users share one per exchange.
const thumbName, thumbID = table.ThumbName, table.ScoreIDFromUI

// thumbLabels explain 0 and 1 in the filter menu of the score thumbName.
var thumbLabels = map[string]string{"0": "0 (thumbs down)", "1": "1 (thumbs up)"}

// scoreLimits bound what a page shows of the scores of one exchange.
type scoreLimits struct {
	scores, explanationBytes int
}

var (
	turnScoreLimits     = scoreLimits{scores: 5, explanationBytes: 500}
	exchangeScoreLimits = scoreLimits{scores: 100, explanationBytes: table.MaxExplanationBytes}
)

type scoresView struct {
	Scores []table.Score
	// Omitted counts the scores that exceed the page's limit and are not shown.
	Omitted int
	// Thumbs is the thumbs-up/down form, or nil if the user may not rate. Its rating is not repeated in Scores.
	Thumbs *thumbsView
}

type thumbsView struct {
	Key table.Key
	URL string
	// Value is 1 for up, 0 for down, table.ThumbWithdrawn, or empty if there is no thumb yet.
	Value, Note string
	// StoredNote is the note in the table. The form sends it back, which shows whether the user has edited Note.
	StoredNote string
	// Status is the message that is shown after the user submits a rating, such as "Saved".
	Status string
	// Rows holds the new scores after a rating is saved, for the rows that the exchange can have in the request list.
	Rows []rowScores
}

// thumbDirection returns "up" or "down" for a score that a page shows as a thumb, and otherwise "".
func thumbDirection(name, value string) string {
	if name != thumbName {
		return ""
	}
	return map[string]string{"0": "down", "1": "up"}[value]
}

func newScoresView(x *table.Exchange, filter site.Filter, limits scoreLimits, isEditable bool) scoresView {
	var view scoresView
	if hasResponse := x.Failed != nil; isEditable && hasResponse {
		view.Thumbs = newThumbsView(x, filter)
	}
	for _, score := range x.Scores {
		switch {
		case view.Thumbs != nil && isThumb(score), score.IsWithdrawn() && score.Explanation == "":
		case len(view.Scores) < limits.scores:
			score.Explanation = strutil.Truncate(score.Explanation, limits.explanationBytes)
			view.Scores = append(view.Scores, score)
		default:
			view.Omitted++
		}
	}
	return view
}

func newThumbsView(x *table.Exchange, filter site.Filter) *thumbsView {
	view := &thumbsView{Key: x.Key(), URL: filter.URL(site.ExchangePath(x.Key()) + "/thumb")}
	if i := slices.IndexFunc(x.Scores, isThumb); i >= 0 {
		view.Value, view.Note = table.ThumbWithdrawn, x.Scores[i].Explanation
		if value := x.Scores[i].Value; value != nil {
			view.Value = table.FormatScoreValue(*value)
		}
	}
	view.StoredNote = view.Note
	return view
}

// mergeNote returns the note to store. The form may be older than the stored note, as in a second tab, so only an edit
// replaces that. It is a conflict if the edit would drop a text that its author has not seen.
func mergeNote(form url.Values, stored string) (note string, isConflict bool) {
	typed, seen := strings.TrimSpace(form.Get("note")), strings.TrimSpace(form.Get("stored_note"))
	switch {
	case typed == seen:
		return stored, false
	case stored != seen && !strings.Contains(typed, stored):
		return stored, true
	default:
		return typed, false
	}
}

func isThumb(score table.Score) bool {
	isBinary := score.Value != nil && (*score.Value == 0 || *score.Value == 1)
	return score.IsWithdrawn() || (score.Name == thumbName && score.ID == thumbID && isBinary)
}

// handleThumb saves a thumbs-up or thumbs-down, and renders the form again. Errors are plain text, which thumbs.js shows.
func (s *operatorPages) handleThumb(w http.ResponseWriter, r *site.Request) error {
	view, err := s.saveThumb(r)
	if err != nil {
		http.Error(w, s.FragmentError(err), site.StatusCode(err))
		return nil
	}
	s.Render(w, http.StatusOK, "thumbs", view)
	return nil
}

// saveThumb stores a rating, and reads it back, because redaction may have changed its note.
func (s *operatorPages) saveThumb(r *site.Request) (*thumbsView, error) {
	if err := r.ParseForm(); err != nil {
		return nil, table.Invalidf("cannot read the form: %w", err)
	}
	query := table.Query{Projection: table.ShortColumns, WithScores: true}
	x, err := r.SelectExchange(query)
	if err != nil {
		return nil, err
	}
	// The button that saves a note sends no value, so that it keeps a thumb from another tab.
	stored := newThumbsView(x, r.Filter)
	note, isConflict := mergeNote(r.PostForm, stored.Note)
	score := table.Score{
		Exchange: x.CorrelationID, Name: thumbName, ID: thumbID, Source: table.ScoreSourceHuman,
		Explanation: note,
	}
	switch cmp.Or(r.PostFormValue("value"), stored.Value) {
	case "0":
		score.Value = new(0.0)
	case "1":
		score.Value = new(1.0)
	case table.ThumbWithdrawn:
		score.Label = table.ThumbWithdrawn
	default:
		return nil, table.Invalidf("invalid value: must be 1 for a thumb up, 0 for a thumb down, or withdrawn")
	}
	where := x.ScoreWhere()
	if team := x.Metadata[s.teamBy]; team != "" {
		where[table.MetadataField(s.teamBy)] = team
	}
	scores := table.ScoreRequest{Scores: []table.Score{score}, Where: where, Await: true}
	states, err := s.store.AddScores(r.Context(), scores)
	if err != nil {
		return nil, err
	}
	if states[0] == table.ScoreAmbiguous {
		return nil, table.Invalidf("several requests to this service have the same correlation ID: " +
			"use sidenote score with the response ID instead")
	}

	if x, err = r.SelectExchange(query); err != nil {
		return nil, err
	}
	readlog.Add(r.Context(), x) // The form has the stored note.
	view := newThumbsView(x, r.Filter)
	view.Rows = readRowScores(r, x)
	view.Status = "Saved"
	if states[0] == table.ScoreWaiting {
		view.Status = "Saved, but not attached to the request yet. Reload later."
	}
	if isConflict {
		view.Note = r.PostFormValue("note")
		view.Status = "Not saved: the note was changed meanwhile, to “" + note + "”. Save again to replace it."
	}
	return view, nil
}
