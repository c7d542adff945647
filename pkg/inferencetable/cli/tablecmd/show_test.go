/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestShowPrintsTheExchangeThatFindNames(t *testing.T) {
	t.Parallel()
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

func TestShowLooksAtTheTimeInAnIDFirst(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	type row struct {
		age   time.Duration
		agent string
	}
	for name, test := range map[string]struct {
		rows         []row
		wantStatus   int
		readsOldDays bool
	}{
		"sidecar":                {[]row{{0, "agent"}}, 0, false},
		"row has another time":   {[]row{{3 * day, "agent"}}, 0, true},
		"KServe's logger":        {[]row{{0, ""}}, 0, true},
		"a client reuses the ID": {[]row{{0, ""}, {20 * day, ""}}, 2, true},
	} {
		t.Run(name, func(t *testing.T) {
			var bucket *objstoretest.FaultyBucket
			source := clitest.NewTableWith(t, func(options *db.Options) {
				bucket = objstoretest.NewFaultyBucket(options.Bucket)
				options.Bucket = bucket
			})
			add := func(id string, r row) {
				x := table.Exchange{CorrelationID: id, Time: table.NewTimestamp(time.Now().Add(-r.age)), AgentInstance: r.agent}
				event := &table.Event{Kind: table.KindResponse, ID: table.NewDigest(id, r.age.String()), IsUnpaired: true}
				event.Exchange = x
				if err := source.Append(t.Context(), event); err != nil {
					t.Fatal(err)
				}
				source.MustFlush()
			}
			add("old", row{age: 10 * day})
			oldFiles, err := bucket.List(t.Context(), "")
			if err != nil || len(oldFiles) != 1 {
				t.Fatalf("got %v and %v, want one file", oldFiles, err)
			}
			id := uuid.NewV7().String()
			for _, r := range test.rows {
				add(id, r)
			}

			var readsOldDays atomic.Bool
			bucket.Before(func(op objstoretest.Op, name string) error {
				if op == objstoretest.OpOpen && name == oldFiles[0].Name {
					readsOldDays.Store(true)
				}
				return nil
			})
			clitest.CheckResult(t, cli.Run(t, "show "+id+" --from "+source.URL), test.wantStatus, id)
			if readsOldDays.Load() != test.readsOldDays {
				t.Errorf("opened the old file: %t, want %t", readsOldDays.Load(), test.readsOldDays)
			}
		})
	}
}

func TestShowPrintsAGRPCError(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
