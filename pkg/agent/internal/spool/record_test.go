/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spool_test

import (
	"bytes"
	"fmt"
	"maps"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
)

// readSingleRecord opens the spool in directory and returns its only record.
func readSingleRecord(t *testing.T, directory string) spool.Record {
	t.Helper()
	s := openSpool(t, directory, largeLimit)
	segment := newestUnread(s)
	if segment == nil {
		t.Fatal("got no segment, want one")
	}
	records := s.Read(segment)
	if len(records) != 1 {
		t.Fatalf("got %d records, want 1", len(records))
	}
	if got := records[0].Bytes(); got > segment.MemoryBytes() {
		t.Errorf("got a record of %d bytes, want at most the %d that Next returned", got, segment.MemoryBytes())
	}
	return records[0]
}

func checkEventsEqual(t *testing.T, got, want *event.Event) {
	t.Helper()
	gotAttributes := maps.Collect(event.Attributes(got))
	wantAttributes := maps.Collect(event.Attributes(want))
	if !maps.Equal(gotAttributes, wantAttributes) {
		t.Errorf("got attributes %q, want %q", gotAttributes, wantAttributes)
	}
	if got.DataContentType() != want.DataContentType() {
		t.Errorf("got content type %q, want %q", got.DataContentType(), want.DataContentType())
	}
	if !bytes.Equal(got.Data(), want.Data()) || (got.Data() == nil) != (want.Data() == nil) {
		t.Errorf("got data %.100q (nil: %t), want %.100q", got.Data(), got.Data() == nil, want.Data())
	}
}

// unusualAttributes returns attributes that the SDK's setters or its JSON format would alter.
func unusualAttributes() []event.Attribute {
	return []event.Attribute{
		{Name: "id", Value: "1"},
		{Name: "source", Value: "my model: 50%"},
		{Name: "type", Value: "org.kubeflow.serving.inference.request"},
		{Name: "subject", Value: "/v1/models/modèle\u00a0"},
		{Name: "time", Value: "2026-11-22T20:01:02.241108798Z"},
		{Name: "team", Value: " <東京> "},
		{Name: "revision", Value: "a\xffb"},
	}
}

func TestRecordRoundTrip(t *testing.T) {
	manyAttributes := unusualAttributes()
	for i := range 200 {
		manyAttributes = append(manyAttributes, event.Attribute{Name: fmt.Sprint("a", i), Value: "x"})
	}

	tests := map[string]*event.Event{
		"JSON with white space": event.New(unusualAttributes(), "application/json", []byte(" {\n\"a\": \"<\"}\n")),
		"binary data":           event.New(unusualAttributes(), `text/plain; a="b c"`, []byte("\x00\xff")),
		"no data":               event.New(unusualAttributes(), "", nil),
		"many extensions":       event.New(manyAttributes, "", nil),
	}
	for name, want := range tests {
		t.Run(name, func(t *testing.T) {
			event.SetSequence(want, 42)
			directory := t.TempDir()
			s := openSpool(t, directory, largeLimit)
			if _, err := s.Write([]spool.Record{{Sequence: 42, Event: want}}); err != nil {
				t.Fatal(err)
			}

			s.Close()
			record := readSingleRecord(t, directory)
			if record.Sequence != 42 {
				t.Errorf("got sequence number %d, want 42", record.Sequence)
			}
			checkEventsEqual(t, record.Event, want)
		})
	}
}
