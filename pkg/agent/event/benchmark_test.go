/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// BenchmarkBuildAndEncode measures one response event, from building it to writing the bytes of its HTTP request.
func BenchmarkBuildAndEncode(b *testing.B) {
	smallJSON := []byte(`{"predictions": [` + string(bytes.Repeat([]byte("0.125, "), 140)) + `1]}`)
	largeJSON := []byte(`{"predictions": [` + string(bytes.Repeat([]byte("0.125, "), 75_000)) + `1]}`)
	largeTensor := bytes.Repeat([]byte{0x00, 0xff}, 256<<10)

	benchmarks := []struct {
		name        string
		team        string
		contentType string
		body        []byte
	}{
		{name: "binary/1KiB", team: "ai-platform", contentType: "application/json", body: smallJSON},
		{name: "binary/512KiB", team: "ai-platform", contentType: "application/json", body: largeJSON},
		{name: "structured/1KiB", team: "東京", contentType: "application/json", body: smallJSON},
		{name: "structured/512KiB", team: "東京", contentType: "application/json", body: largeJSON},
		{name: "base64/512KiB", team: "東京", contentType: "application/octet-stream", body: largeTensor},
	}
	for _, benchmark := range benchmarks {
		b.Run(benchmark.name, func(b *testing.B) {
			builder := event.NewBuilder(agentconfig.Settings{
				Service:          "churn-predictor",
				InferenceService: "churn",
				Namespace:        "default",
				Component:        "predictor",
				Metadata:         map[string]string{"team": benchmark.team, "costcenter": "4711"},
				Payload:          agentconfig.PayloadAll,
				MaxPayloadBytes:  1 << 20,
			}, event.Pod{Revision: "churn-predictor-00001", Instance: "91fb1e8c-14e4-42d1-8a11-c94646277218"})

			request := httptest.NewRequest(http.MethodPost, "/v1/models/churn:predict", nil)
			exchange := builder.NewExchange(request, "bae259fe-2868-4126-a1c8-d7a0adb8b640", time.Now())
			exchange.Sampled = true
			response := &event.Response{
				Status:  http.StatusOK,
				EndedAt: time.Now(),
				Body: event.Body{
					ContentType: benchmark.contentType,
					Data:        benchmark.body,
					Size:        int64(len(benchmark.body)),
					Complete:    true,
				},
			}
			buffer := make([]byte, 0, event.SmallMessageBytes)

			b.ReportAllocs()
			for b.Loop() {
				e, _ := builder.Response(exchange, response)
				event.SetSequence(e, 7)
				message, err := event.EncodeHTTP(b.Context(), buffer, e)
				if err != nil {
					b.Fatal(err)
				}
				if err := message.Write(io.Discard); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
