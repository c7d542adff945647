/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

func TestShowPrintsTheExchangeThatFindNames(t *testing.T) {
	source := newTestTable(t)
	longText := strings.Repeat("parcel ", 100) + "end"
	source.addChat(1, longText, "Flushed.")
	source.mustFlush()
	source.addChat(2, "Which one?", "Unflushed.")

	for _, from := range []string{source.url, source.dir} {
		flag := " --from " + from
		flushedID, _, _ := strings.Cut(runCommand(t, "find --where user_id=1"+flag).stdout, " ")
		unflushedID, _, _ := strings.Cut(runCommand(t, "find --where user_id=2"+flag).stdout, " ")

		checkResult(t, runCommand(t, "show "+flushedID+flag), 0,
			"input:\n  "+longText+"\n", `"content": "Flushed."`, " exchange-1\n", " risk\n")
		checkResult(t, runCommand(t, "show -o json "+unflushedID+flag), 0, `"correlation_id":"exchange-2"`)
		checkResult(t, runCommand(t, "show exchange-2"+flag), 0, unflushedID, "Unflushed.")
		for _, unknownID := range []string{"x", "exchange", "zzzzzzzzzzzzzzzz", flushedID[:len(flushedID)-1] + "z"} {
			checkResult(t, runCommand(t, "show "+unknownID+flag), 2, "no exchange in", "sidenote find")
		}
	}
	checkResult(t, runCommandWithInput(t, "", "show", " ", "--from", source.url), 2, "must not be blank")
}

func TestShowRefusesAnAmbiguousID(t *testing.T) {
	source := newTestTable(t)
	now := time.Now()
	// The checksums of the first two are equal.
	for _, id := range []string{"plumless", "buckeroo", "unique"} {
		event := cloudevents.New()
		event.SetID(id)
		event.SetTime(now)
		event.SetSource("my-model")
		event.SetType("io.kubeflow.serving.inference.request")
		event.SetExtension("clientrequestid", "retried")
		if err := source.handler.Ingest(t.Context(), &event); err != nil {
			t.Fatal(err)
		}
	}

	flag := " --from " + source.url
	sharedID, _, _ := strings.Cut(runCommand(t, "find --where id=plumless"+flag).stdout, " ")
	uniqueID, _, _ := strings.Cut(runCommand(t, "find --where id=unique"+flag).stdout, " ")
	checkResult(t, runCommand(t, "show "+uniqueID+flag), 0, " unique\n")
	for _, id := range []string{sharedID, "retried"} {
		got := runCommand(t, "show "+id+flag)
		checkResult(t, got, 2, "several exchanges")
		_, remedy, _ := strings.Cut(got.stderr, "with sidenote ")
		checkResult(t, runCommand(t, remedy+flag), 0, "3 of 3")
	}
}
