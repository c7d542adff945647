/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package show

import (
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
)

func TestShowPrintsTheExchangeThatFindNames(t *testing.T) {
	source := clitest.NewTable(t)
	longText := strings.Repeat("parcel ", 100) + "end"
	source.AddChat(1, longText, "Flushed.")
	source.MustFlush()
	source.AddChat(2, "Which one?", "Unflushed.")

	for _, from := range []string{source.URL, source.Dir} {
		flag := " --from " + from
		flushedID, _, _ := strings.Cut(cli.Run(t, "find --where user_id=1"+flag).Stdout, " ")
		unflushedID, _, _ := strings.Cut(cli.Run(t, "find --where user_id=2"+flag).Stdout, " ")

		clitest.CheckResult(t, cli.Run(t, "show "+flushedID+flag), 0,
			"input:\n  "+longText+"\n", `"content": "Flushed."`, " exchange-1\n", " risk\n")
		clitest.CheckResult(t, cli.Run(t, "show -o json "+unflushedID+flag), 0, `"correlation_id":"exchange-2"`)
		clitest.CheckResult(t, cli.Run(t, "show exchange-2"+flag), 0, unflushedID, "Unflushed.")
		for _, unknownID := range []string{"x", "exchange", "zzzzzzzzzzzzzzzz", flushedID[:len(flushedID)-1] + "z"} {
			clitest.CheckResult(t, cli.Run(t, "show "+unknownID+flag), 2, "no request in", "sidenote find")
		}
	}
	clitest.CheckResult(t, cli.RunWithInput(t, "", "show", " ", "--from", source.URL), 2, "must not be blank")
}

func TestShowPrintsAGRPCError(t *testing.T) {
	source := clitest.NewTable(t)
	event := cloudevents.New()
	event.SetID("call")
	event.SetSource("my-model")
	event.SetType("io.kubeflow.serving.inference.failure")
	event.SetSubject("/inference.GRPCInferenceService/ModelStreamInfer")
	event.SetExtension("statuscode", "200")
	event.SetExtension("grpcstatus", "2")
	event.SetDataContentType("application/protobuf")
	event.DataEncoded = []byte("\x0a\x09no memory")
	if err := source.Handler.Ingest(t.Context(), &event); err != nil {
		t.Fatal(err)
	}
	clitest.CheckResult(t, cli.Run(t, "show call --from "+source.URL), 0,
		"  gRPC UNKNOWN  ", "output:\n  no memory\n", "(11 bytes of protobuf")
}

func TestShowRefusesAnAmbiguousID(t *testing.T) {
	source := clitest.NewTable(t)
	now := time.Now()
	// The checksums of the first two are equal.
	for _, id := range []string{"plumless", "buckeroo", "unique"} {
		event := cloudevents.New()
		event.SetID(id)
		event.SetTime(now)
		event.SetSource("my-model")
		event.SetType("io.kubeflow.serving.inference.request")
		event.SetExtension("emptybody", "true")
		event.SetExtension("requestid", "retried")
		if err := source.Handler.Ingest(t.Context(), &event); err != nil {
			t.Fatal(err)
		}
	}

	flag := " --from " + source.URL
	sharedID, _, _ := strings.Cut(cli.Run(t, "find --where id=plumless"+flag).Stdout, " ")
	uniqueID, _, _ := strings.Cut(cli.Run(t, "find --where id=unique"+flag).Stdout, " ")
	clitest.CheckResult(t, cli.Run(t, "show "+uniqueID+flag), 0, " unique\n")
	for _, id := range []string{sharedID, "retried"} {
		got := cli.Run(t, "show "+id+flag)
		clitest.CheckResult(t, got, 2, "several requests")
		_, remedy, _ := strings.Cut(got.Stderr, "with sidenote ")
		clitest.CheckResult(t, cli.Run(t, remedy+flag), 0, "3 of 3")
	}
}
