/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"net/http"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// A client may disconnect as soon as it has decompressed a whole JSON value.
func TestTruncatedCompressedBody(t *testing.T) {
	const (
		gzipTrailerBytes = 8
		prediction       = `{"predictions":[1]}`
	)
	tests := map[string]struct {
		hasEndedNormally      bool
		wantData, wantOmitted string
	}{
		"interrupted before the trailer": {wantData: prediction},
		"sent without a trailer":         {hasEndedNormally: true, wantOmitted: event.OmittedEncoding},
	}
	settings := agentconfig.Settings{Service: "m", Payload: agentconfig.PayloadAll, MaxPayloadBytes: 1 << 20}
	builder := event.NewBuilder(settings, event.Pod{Instance: "instance"})
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			compressed := compressBody(t, "gzip", []byte(prediction))

			e := buildResponseEvent(builder, http.MethodPost, "/v1/models/m:predict", "", event.Body{
				ContentType:     "application/json",
				ContentEncoding: "gzip",
				Data:            compressed[:len(compressed)-gzipTrailerBytes],
				Complete:        test.hasEndedNormally,
			})

			omitted, _ := e.Extensions()["omitted"].(string)
			if string(e.Data()) != test.wantData || omitted != test.wantOmitted {
				t.Errorf("got data %q and omitted=%s, want %q and %s", e.Data(), omitted, test.wantData, test.wantOmitted)
			}
		})
	}
}
