/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"unicode/utf8"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// storeScore passes the score in an event to the Scorer. The error matches [table.ErrInvalid] if the score is malformed.
func (h *Handler) storeScore(ctx context.Context, sender grant, event *cloudevents.Event) error {
	request, err := scoreScope(sender, unescapeAttributes(newAttributes(event)), h.options.Pipeline.teamBy)
	if err != nil {
		return err
	}
	score, err := scoring.Parse(event.Data())
	if err != nil {
		return err
	}
	score.ID = cmp.Or(score.ID, table.ScoreIDEventPrefix+event.ID())
	sentAt := cmp.Or(event.Time(), score.Time) // An event need not have a time.
	request.EventTime, _ = plausibleTimes(sentAt, h.options.Now(), h.options.LatestTime())
	if score.Time.IsZero() {
		score.Time = request.EventTime
	}
	if err := score.Validate(); err != nil {
		return err
	}

	request.Scores = []table.Score{score}
	request.EventID = table.NewDigest(event.Source(), event.ID(), event.Time().UTC().String(), string(event.Data()))
	_, err = h.options.Scorer.AddScores(ctx, request)
	if errors.Is(err, table.ErrInvalid) {
		return err
	}
	if err != nil {
		h.recordRejected(err)
		return fmt.Errorf("add score: %w", err)
	}
	h.recordAccepted()
	return nil
}

// unescapeAttributes undoes the percent-encoding that some SDKs apply to headers (CloudEvents' HTTP binding, section
// 3.1.3.2). Others send a value as it is, so one that is no valid encoding, such as "100%", stays.
func unescapeAttributes(escaped attributes) attributes {
	values := make(map[string]any, len(escaped.values))
	for name, value := range escaped.values {
		text, isString := value.(string)
		if unescaped, err := url.PathUnescape(text); isString && err == nil && utf8.ValidString(unescaped) {
			value = unescaped
		}
		values[name] = value
	}
	return attributes{values: values, decoded: escaped.decoded}
}

// scoreScope returns an empty ScoreRequest that is limited to the sender's namespaces, and to the namespace, service,
// component and team that the event names. Unlike other events, a score may always omit its namespace.
func scoreScope(sender grant, attributes attributes, teamBy string) (table.ScoreRequest, error) {
	where := map[string]string{
		"namespace": attributes.text(cloudevent.Namespace),
		"service":   attributes.text(cloudevent.InferenceServiceName),
		"component": attributes.text(cloudevent.Component),
	}
	if teamBy != "" {
		where[table.MetadataField(teamBy)] = attributes.metadata()[teamBy]
	}
	maps.DeleteFunc(where, func(_, value string) bool { return value == "" })

	if claimed, isClaimed := where["namespace"]; isClaimed {
		if _, refusal := sender.admit(claimed); refusal != nil {
			return table.ScoreRequest{}, refusal
		}
	}
	// The namespaces are nil if the grant allows any.
	return table.ScoreRequest{Where: where, Namespaces: sender.namespaces}, nil
}
