/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// ScoreEventType is the type of the CloudEvent whose data is a [Score].
	ScoreEventType = cloudevent.TypeScore
	// ScorePrefix begins the name of the [Field] for a score, as in score.helpful.
	ScorePrefix = "score."
	// ScoreScale is the unit of a score in a [Sum]: a value of 0.5 adds 500,000.
	ScoreScale = 1_000_000
	// MaxScoreValue bounds the magnitude of Score.Value.
	MaxScoreValue = 1_000_000
	// MaxExplanationBytes bounds Score.Explanation.
	MaxExplanationBytes = 16 << 10
	// ScoreWaitTime is how long a score is kept while it matches no exchange, or several.
	ScoreWaitTime = 14 * 24 * time.Hour
	// MaxScoreTextBytes bounds the Label and the ID of a [Score].
	MaxScoreTextBytes = 256
	// MaxScoreExchangeBytes bounds Score.Exchange. It is the length of the longest response ID that is stored.
	MaxScoreExchangeBytes = 1 << 10
)

// The IDs of scores whose senders name no voter.
const (
	ScoreIDFromUI  = "ui"
	ScoreIDFromCLI = "cli"
	// ScoreIDEventPrefix precedes the ID of the score's event, so that the event 42 is not taken for the user 42.
	ScoreIDEventPrefix = "#"
)

// The web UI stores a thumb as the score ThumbName, with the ID [ScoreIDFromUI]. Scores are only ever replaced, so a
// thumb that is taken back becomes a version with the label ThumbWithdrawn.
const (
	ThumbName      = "helpful"
	ThumbWithdrawn = "withdrawn"
)

var scoreNamePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]{0,62}$`)

// Score says how good one exchange was. It follows the event gen_ai.evaluation.result of OpenTelemetry's semantic
// conventions. Scores with the same exchange, Name and ID are versions of one score, and the newest counts.
type Score struct {
	// Exchange is the correlation ID, the response ID or the request ID of the exchange.
	Exchange string `json:"exchange,omitempty"`
	// Name is what was scored, such as helpful: a letter, and up to 62 letters, digits, dots, dashes and underscores.
	Name string `json:"name"`
	// A score has a Value, a Label of up to 256 bytes, or both.
	Value *float64 `json:"value,omitempty"`
	Label string   `json:"label,omitempty"`
	// Explanation is optional free text that justifies the score. It is redacted like a body.
	Explanation string `json:"explanation,omitempty"`
	// Source optionally says who gave the score: a human, code or an LLM.
	Source ScoreSource `json:"source,omitempty"`
	// ID is chosen by the sender, and has up to 256 bytes. Two people who score one exchange use different IDs.
	ID string `json:"id"`
	// Time is when the score was given. It orders the versions.
	Time time.Time `json:"time,omitzero"`
}

// ScoreSource is the kind of a score's author.
type ScoreSource string

// Values of ScoreSource.
const (
	ScoreSourceHuman ScoreSource = "human"
	ScoreSourceCode  ScoreSource = "code"
	ScoreSourceLLM   ScoreSource = "llm"
)

// Validate returns an error that names the field and the remedy, and matches [ErrInvalid].
func (s Score) Validate() error {
	switch {
	case s.Exchange == "" || len(s.Exchange) > MaxScoreExchangeBytes || !utf8.ValidString(s.Exchange):
		return Invalidf("invalid exchange: give the correlation ID, the response ID or the request ID of the exchange")
	case !scoreNamePattern.MatchString(s.Name):
		return Invalidf("invalid name %.100q: use a letter and up to 62 letters, digits, dots, dashes or underscores. "+
			"Only ASCII letters are allowed", s.Name)
	case s.Value == nil && s.Label == "":
		return Invalidf("missing value: give a number as value, or a text as label")
	case s.Value != nil && (math.IsNaN(*s.Value) || math.Abs(*s.Value) > MaxScoreValue):
		return Invalidf("invalid value %g: must be between -%d and %[2]d", *s.Value, MaxScoreValue)
	case !isScoreText(s.Label):
		return Invalidf("invalid label: must be one line of at most %d bytes, and not blank; put more in explanation",
			MaxScoreTextBytes)
	case len(s.Explanation) > MaxExplanationBytes || !utf8.ValidString(s.Explanation):
		return Invalidf("invalid explanation: must be at most %d bytes of UTF-8", MaxExplanationBytes)
	case s.ID == "" || !isScoreText(s.ID):
		return Invalidf("invalid id: must be one line of 1 to %d bytes, and not blank", MaxScoreTextBytes)
	}
	switch s.Source {
	case "", ScoreSourceHuman, ScoreSourceCode, ScoreSourceLLM:
		return nil
	default:
		return Invalidf("invalid source %.100q: must be human, code or llm", s.Source)
	}
}

// CheckTime refuses a score from the future, which no correction could replace. The error matches [ErrInvalid].
func (s Score) CheckTime(now time.Time) error {
	if s.Time.After(now.Add(MaxClockSkew)) {
		return Invalidf("invalid time %s: it is in the future; correct it, or leave it out", s.Time.Format(time.RFC3339))
	}
	return nil
}

// IsComplete reports whether a stored score includes a name, and a value or a label. Unlike Validate, it ignores
// lengths, because redaction can make a label or an explanation longer.
func (s *Score) IsComplete() bool {
	return s.Name != "" && (s.Value != nil || s.Label != "")
}

// IsWithdrawn reports whether the score is a thumb that was taken back. That is no rating, but can have a note.
func (s Score) IsWithdrawn() bool {
	return s.Label == ThumbWithdrawn && s.Name == ThumbName && s.ID == ScoreIDFromUI && s.Value == nil
}

func isScoreText(text string) bool {
	isOneLine := utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
	return isOneLine && len(text) <= MaxScoreTextBytes && text == strutil.NonBlank(text)
}

// ParseScoreValue reads a number, or true as 1 and false as 0, in any case.
func ParseScoreValue(text string) (value float64, isValue bool) {
	switch strings.ToLower(text) {
	case "true":
		return 1, true
	case "false":
		return 0, true
	}
	value, err := strconv.ParseFloat(text, 64)
	return value, err == nil
}

// FormatScoreValue writes a value as score.NAME shows it: with up to six decimals, and without an exponent.
func FormatScoreValue(value float64) string {
	millionths := int64(math.Round(value * ScoreScale))
	return strconv.FormatFloat(float64(millionths)/ScoreScale, 'f', -1, 64)
}

// FormatResult returns the value, the label or both, as in "0 wrong".
func (s Score) FormatResult() string {
	if s.Value == nil {
		return s.Label
	}
	return strings.TrimSpace(FormatScoreValue(*s.Value) + " " + s.Label)
}

// ScorableIDs returns the IDs by which a score can name the exchange, each once.
func (x *Exchange) ScorableIDs() []string {
	ids := []string{x.CorrelationID, x.ResponseID, x.RequestID, x.ClientRequestID}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == "" })
}

// ScoreWhere returns the ScoreRequest.Where that selects exactly this row. The correlation ID is not enough, because
// KServe's logger gives a transformer and its predictor the same ID.
func (x *Exchange) ScoreWhere() map[string]string {
	where := map[string]string{
		CorrelationIDColumn.Name: x.CorrelationID, "namespace": x.Namespace, "service": x.Service, "component": x.Component,
	}
	maps.DeleteFunc(where, func(_, value string) bool { return value == "" })
	return where
}

// ScoreFilter returns the filter that a ScoreRequest.Where stands for.
func ScoreFilter(where map[string]string) Filter {
	filter := Filter{Where: make(map[string][]string)}
	for field, value := range where {
		filter.Where[field] = []string{value}
	}
	return filter
}

// ScoreWhere is the inverse of [ScoreFilter]. The error matches [ErrInvalid] if the filter has other conditions.
func (f Filter) ScoreWhere() (map[string]string, error) {
	where := make(map[string]string)
	for field := range f.Values() {
		if where[field] = f.Only(field); where[field] == "" {
			return nil, Invalidf("the filter of scores must consist of NAME=VALUE, once for each NAME: " +
				"remove texts, times and comparisons")
		}
	}
	return where, nil
}

// ScoreRequest is the argument of [Scorer.AddScores].
type ScoreRequest struct {
	// Scores has 1 to [MaxScoresPerRequest] valid scores. A zero Time stands for now.
	Scores []Score `json:"scores"`
	// Where restricts the scored exchanges by field values, for example to pick a model's row instead of its gateway's. If
	// it includes a correlation ID, that ID must be unique across all days.
	Where map[string]string `json:"where,omitempty"`
	// Namespaces restricts which exchanges the sender may score. Nil means all namespaces.
	Namespaces []string `json:"-"`
	// EventID deduplicates a score that arrived as a CloudEvent. It is zero for other requests.
	EventID Digest `json:"-"`
	// EventTime is when that event was sent, by which an erasure recognizes a late score. It is zero for other requests.
	EventTime time.Time `json:"-"`
	// Await makes AddScores look up the exchanges before it returns. Otherwise all scores are reported as waiting.
	Await bool `json:"-"`
}

const (
	// MaxScoresPerRequest bounds ScoreRequest.Scores. It is large, because each request may search the whole table.
	MaxScoresPerRequest = 10_000
	// MaxScoreRequestBytes bounds the scores of one request to the API, as JSON lines.
	MaxScoreRequestBytes = 16 << 20
)

// ScoreState says what has become of a score.
type ScoreState string

// Values of ScoreState. Unless it is attached, a score is kept for [ScoreWaitTime], and no query sees it.
const (
	ScoreAttached ScoreState = "attached"
	// ScoreWaiting means that the exchange that the score names has not been found yet.
	ScoreWaiting ScoreState = "waiting"
	// ScoreAmbiguous means that the score's exchange ID matches several requests on the newest day with a match.
	ScoreAmbiguous ScoreState = "ambiguous"
)

// Scorer stores scores.
type Scorer interface {
	// AddScores returns the state of each score once all are durable. After an error the sender may repeat the request.
	AddScores(ctx context.Context, request ScoreRequest) ([]ScoreState, error)
}

// MaxScoreTargetBytes is the total [Exchange.SizeBytes] at which an erasure ends a batch of rows for a server.
const MaxScoreTargetBytes = 16 << 20
