/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import "encoding/json"

// RecordedRequest is a chat request of a real agent framework. It is one line of a recording.
type RecordedRequest struct {
	Traceparent string          `json:"traceparent"`
	Body        json.RawMessage `json:"body"`
}
