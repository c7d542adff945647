/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"slices"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

func TestEachSampledExchangeOfATableIsOneSpan(t *testing.T) {
	backend := &fakeBackend{t: t}
	exporter := startExporter(t, Options{}, backend.ServeHTTP)
	dir := t.TempDir()
	database, err := db.Open(db.Options{
		Dir:      dir,
		Bucket:   objstore.NewDirectory(dir, fsync.None{}),
		Syncer:   fsync.None{},
		OnCommit: exporter.Export,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()
	pipeline, err := ingest.NewPipeline(ingest.PipelineOptions{})
	if err != nil {
		t.Fatal(err)
	}
	handler := ingest.NewHandler(ingest.Options{Appender: database, Pipeline: pipeline})

	const traceparent = "00-" + clientTraceID + "-" + clientSpanID
	now := time.Now()
	for _, exchange := range []struct {
		id, traceparent string
		kinds           []string
	}{
		{"duplicated", traceparent + "-01", []string{"request", "response", "response", "request"}},
		{"unsampled", traceparent + "-00", []string{"request", "response"}},
		{"malformed", "00-x-y-01", []string{"request", "response"}},
		{"unanswered", traceparent + "-01", []string{"request"}},
	} {
		for _, kind := range exchange.kinds {
			event := cloudevents.New()
			event.SetID(exchange.id + kind)
			event.SetSource("my-model")
			event.SetTime(now)
			event.SetType("io.kubeflow.serving.inference." + kind)
			event.SetExtension("emptybody", "true")
			event.SetExtension("correlationid", exchange.id)
			event.SetExtension("traceparent", exchange.traceparent)
			if err := handler.Ingest(t.Context(), &event); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := database.ExpirePending(); err != nil {
		t.Fatal(err)
	}
	exporter.Close()

	var got []string
	for _, span := range backend.spans {
		description := span.attributes["sidenote.correlationid"]
		if span.ParentSpanId != nil {
			description += " with a parent"
		}
		got = append(got, description)
	}
	if want := []string{"duplicated with a parent", "malformed", "unanswered with a parent"}; !slices.Equal(got, want) {
		t.Errorf("got spans %q, want %q", got, want)
	}
}
