/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// bodyForm is the rough form of a response body. Its value completes the phrase "200 with".
type bodyForm string

const (
	formEmpty bodyForm = "an empty body"
	formPage  bodyForm = "a web page"
	formText  bodyForm = "text instead of JSON"
	formJSON  bodyForm = "JSON"
	// formOther is a binary body, a stream of events, or a body that was not stored.
	formOther bodyForm = "other data"
)

func responseForm(x *table.Exchange) bodyForm {
	data := x.ResponseBody().Data
	switch kind, text := x.ResponseBody().Kind(), jsonview.View(data); {
	case x.ResponseOmitted != "", len(x.ResponseBinary) > 0, kind == bodyparse.Events:
		return formOther
	case strings.TrimSpace(text) == "":
		return formEmpty
	case kind == bodyparse.JSON, jsonview.IsValid(text): // A prediction may be a bare number.
		return formJSON
	case strings.HasPrefix(http.DetectContentType(data), "text/html"):
		return formPage
	default:
		return formText
	}
}

// failIfUnusable marks a response with a status of 2xx as failed if it is no answer at all, such as a gateway's
// maintenance page. A predictive API has no fixed format, so the recorded response shows what an answer looks like.
func failIfUnusable(recorded, replayed *table.Exchange) *Failure {
	before, now := responseForm(recorded), responseForm(replayed)
	var isUnusable bool
	switch {
	case recorded.HasFailed():
		// An error does not show what an answer looks like, but a known API does.
		isKnown := payload.ForPath(replayed.Path).Family() == payload.FamilyPredictive && replayed.Status == http.StatusOK
		isUnusable = now == formPage || (isKnown && (now == formEmpty || now == formText))
	case recorded.ResponseBytes == nil, *recorded.ResponseBytes == 0, before == formEmpty, before == now:
	case now == formText:
		isUnusable = before == formJSON && replayed.Decoder().Family() != payload.FamilyLLM
	case now == formPage:
		isUnusable = recorded.ResponseOmitted == "" || !strings.HasPrefix(recorded.ResponseType, "text/html")
	default:
		isUnusable = now == formEmpty
	}
	if !isUnusable {
		return nil
	}
	replayed.Failed, replayed.ErrorType = new(true), payload.ErrorTypeIncomplete
	return &Failure{Kind: fmt.Sprint(replayed.Status, " with ", now), Message: table.Excerpt(replayed.Output)}
}

// failureKind names the status of a failed response. A status of 2xx says nothing by itself, so it gets the reason.
func failureKind(x *table.Exchange) string {
	switch {
	case x.Status/100 != 2:
		return fmt.Sprint(x.Status)
	case x.ErrorType == payload.ErrorTypeIncomplete:
		return fmt.Sprint(x.Status, " with an incomplete answer")
	default:
		return fmt.Sprint(x.Status, " with an error in the body")
	}
}
