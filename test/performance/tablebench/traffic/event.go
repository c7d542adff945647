/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package traffic

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const eventTypePrefix = "io.kubeflow.serving.inference."

// NewEventRequest returns the POST of one event of an exchange in binary content mode, as the agent sends it.
func NewEventRequest(ctx context.Context, url string, x *table.Exchange, kind table.EventKind) (*http.Request, error) {
	attributes := map[string]any{
		"specversion":          "1.0",
		"id":                   x.CorrelationID + "-" + string(kind),
		"type":                 eventTypePrefix + string(kind),
		"source":               x.Source,
		"subject":              x.Path,
		"correlationid":        x.CorrelationID,
		"namespace":            x.Namespace,
		"inferenceservicename": x.Service,
		"agentinstance":        x.AgentInstance,
		TeamBy:                 x.Metadata[TeamBy],
	}
	body, sentAt, sequence := x.Request, x.Time.Time(), x.RequestSequence
	if kind == table.KindRequest {
		attributes["httpmethod"] = x.Method
		attributes["genairequestmodel"] = x.Model
	} else {
		body, sequence = x.Response, x.ResponseSequence
		sentAt = sentAt.Add(time.Duration(*x.DurationMS) * time.Millisecond)
		attributes["statuscode"] = x.Status
		attributes["durationms"] = *x.DurationMS
		attributes["genairesponsemodel"] = x.Model
		attributes["genaiinputtokens"] = *x.InputTokens
		attributes["genaioutputtokens"] = *x.OutputTokens
		attributes["genaifinishreasons"] = x.FinishReason
	}
	attributes["time"] = sentAt.Format(time.RFC3339Nano)
	attributes["agentsequence"] = fmt.Sprintf("%012d", sequence)

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", x.RequestType)
	for name, value := range attributes {
		request.Header.Set("Ce-"+name, fmt.Sprint(value))
	}
	return request, nil
}
