/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// These are the possible outcomes of a replayed request, as stored in the "outcome" column.
const (
	OutcomeSame    = "same"
	OutcomeChanged = "changed"
	// OutcomeFailed is a request that succeeded when it was recorded, and fails now.
	OutcomeFailed = "failed"
	// OutcomeFailedBefore is a request that failed both times.
	OutcomeFailedBefore = "failed before"
	// OutcomeNew is a successful request that could not be compared: no usable response was recorded, the response only
	// acknowledged a job with status 202, or the responses match except for redacted values.
	OutcomeNew = "new"
)

// Outcomes lists all outcomes, the one that most needs attention first.
var Outcomes = []string{OutcomeFailed, OutcomeChanged, OutcomeFailedBefore, OutcomeNew, OutcomeSame}

// Result is the result of replaying one request.
type Result struct {
	Recorded *table.Exchange
	// Replayed copies the time, IDs, service, metadata and request of Recorded, and adds the new response and the
	// outcome. Its source is the target's host. Its status is 0 if there was no complete response.
	Replayed *table.Exchange
	// Sent is when the last attempt began. Replayed records that attempt's duration.
	Sent time.Time
	// Retries is the number of earlier attempts, which the target refused.
	Retries int
	// Failure is why there is no usable response. It is nil after a success.
	Failure *Failure
	// Difference is zero if the responses are equivalent or were not compared.
	Difference Difference
	// EvaluationError is set if the baseline failed. The outcome was then decided without it.
	EvaluationError error
	// HasNoise is true if the baseline did not repeat the recorded response.
	HasNoise bool
	// IsBaselineOutlier is true if the baseline's response is further from both other responses than those are from
	// each other. The number of such results estimates how many changes are due to chance.
	IsBaselineOutlier bool

	// budgetErr is set if memory for the response could not be reserved. It ends the run, without blaming the model.
	budgetErr error
}

// KindRecovered is the change_kind of a request that the model failed when it was recorded, and has answered now.
const KindRecovered = "recovered"

// isRecovered reports whether a result has [KindRecovered]. A job's acknowledgement, plain text or an empty value may
// be no answer, and so may JSON without predictions from a known API.
func isRecovered(recorded, replayed *table.Exchange) bool {
	if !recorded.HasFailed() || recorded.IsCancelled() || replayed.Status == http.StatusAccepted {
		return false
	}
	if decoder := replayed.Decoder(); decoder.Operation().GeneratesText() || decoder.IsGenerate() {
		response := contents.Response(decoder, replayed.ResponseBody())
		response.Text = "" // It is the body itself, if that has no messages.
		return response.HasMedia || strings.TrimSpace(llmtext.Output(response)) != ""
	}
	form := responseForm(replayed)
	if form == formJSON {
		answer := gjson.Parse(strings.TrimSpace(replayed.Response))
		if payload.ForPath(replayed.Path).Family() == payload.FamilyPredictive {
			answer = jsonview.FirstField(answer, "predictions", "outputs", "explanations")
		}
		return !jsonview.IsEmpty(answer) && !hasOnlyNulls(answer, maxNullDepth)
	}
	return form != formEmpty && (form != formText || strings.HasPrefix(replayed.ResponseType, "text/csv"))
}

// maxNullDepth bounds the nesting that hasOnlyNulls examines, because each level reads the text again.
const maxNullDepth = 8

// hasOnlyNulls reports whether a value is null, or has elements that all are. An empty list is an answer, such as no
// object in an image. Of a tensor, only the data counts.
func hasOnlyNulls(value gjson.Result, depth int) (hasOnly bool) {
	if value.Type != gjson.JSON || depth == 0 {
		return value.Type == gjson.Null
	}
	if data := value.Get("data"); data.Exists() && value.Get("datatype").Exists() {
		value = data
	}
	for _, element := range value.ForEach {
		if hasOnly = hasOnlyNulls(element, depth-1); !hasOnly {
			break
		}
	}
	return hasOnly
}

// Failure is the reason why a request has no usable response.
type Failure struct {
	// Kind is the status code, with a reason if that is 2xx, or the cause of a connection error. It never quotes the
	// response.
	Kind string
	// Message is an excerpt of the response. It is empty for a connection error.
	Message string
	// IsUnanswered is true if not even the head of a response arrived, and IsUnreachable if there was no connection.
	IsUnanswered, IsUnreachable bool
}

// Error implements error.
func (f *Failure) Error() string {
	if strings.Contains(f.Kind, " ") && f.Message != "" {
		return f.Kind + ": " + f.Message
	}
	return strings.TrimSpace(f.Kind + " " + f.Message)
}
