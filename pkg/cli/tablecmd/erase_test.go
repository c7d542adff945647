/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore/objstoretest"
)

func TestEraseDeletesWhatFindShows(t *testing.T) {
	for _, filter := range []string{
		"secret parcel",
		"--where user_id=1",
		"--where team=risk --where user_id=1",
		"--where id=exchange-1 --since 1h",
		"--where text=secret --until 2999-01-01",
	} {
		t.Run(filter, func(t *testing.T) {
			source := newTestTable(t)
			source.addChat(1, "What arrived?", "A SECRET PARCEL.")
			source.addChat(2, "What arrived?", "Nothing.")
			from := " --from " + source.url

			found := runCommand(t, "find "+filter+from)
			if !strings.Contains(found.stdout, "SECRET") || strings.Contains(found.stdout, "Nothing") {
				t.Errorf("find: want only the first exchange, got %s", found)
			}
			erased := runCommand(t, "erase --yes "+filter+from)
			if erased.err != nil || !strings.Contains(erased.stdout, "Erased 1 ") {
				t.Errorf("erase: want one exchange, got %s", erased)
			}
			left := runCommand(t, "find"+from)
			if strings.Contains(left.stdout, "SECRET") || !strings.Contains(left.stdout, "Nothing") {
				t.Errorf("find after erase: want only the second exchange, got %s", left)
			}
		})
	}
}

func TestEraseNeedsAValidFilterAndConfirmation(t *testing.T) {
	tests := []struct {
		name, stdin string
		args        []string
		wantOutput  string
		wantErased  bool
	}{
		{name: "confirmed", args: []string{"--where=team=risk"}, stdin: "y\n", wantErased: true,
			wantOutput: "1 matching exchange.\nErase it, including from previous file versions? [y/N] " +
				"Erased 1 exchange from 1 file."},
		{name: "default answer", args: []string{"--where=team=risk"}, stdin: "\n", wantOutput: "nothing was erased"},
		{name: "start", args: []string{"--since=2020-01-02T03:04:05"}, wantOutput: "Since 2020-01-02T03:04:05"},
		{name: "end", args: []string{"--until=2020-01-02"}, wantOutput: "Until 2020-01-02T00:00:00"},
		{name: "no terminal", args: []string{"--where=team=risk"}, wantOutput: "or add --yes"},
		{name: "no filter", args: []string{"--yes"}, wantOutput: "a filter is required"},
		{name: "blank text", args: []string{"--yes", "--where=team=risk", ""}, wantOutput: "must not be blank"},
		{name: "blank value", args: []string{"--yes", "--where=team=risk", "--where=user_id="},
			wantOutput: "invalid --where user_id=: must be NAME=VALUE"},
		{name: "blank time", args: []string{"--yes", "--where=team=risk", "--until="}, wantOutput: "invalid --until"},
		{name: "repeated name", args: []string{"--yes", "--where=user_id=1", "--where=user_id=2"},
			wantOutput: "each name may appear only once"},
		{name: "misspelled name", args: []string{"--yes", "--where=user=1"}, wantOutput: "use user_id"},
		{name: "comparison", args: []string{"--yes", "--where=user_id>=0"}, wantErased: true,
			wantOutput: "events that are still on their way will be stored"},
		{name: "comparison without a value", args: []string{"--yes", "--where=team=risk", "--where=user_id>="},
			wantOutput: "invalid --where user_id>="},
		{name: "negation", args: []string{"--yes", "--where=status!=500"}, wantOutput: "refusing to erase by"},
		{name: "misspelled negation", args: []string{"--yes", "--where=staus!=200"}, wantOutput: "refusing to erase by"},
		{name: "limit", args: []string{"--yes", "--where=team=risk", "--limit=1"}, wantOutput: "unknown flag: --limit"},
		{name: "invalid status", args: []string{"--yes", "--where=status=high"}, wantOutput: `invalid status "high"`},
		{name: "reason", args: []string{"--yes", "--where=team=risk", "--reason=Ticket 7"}, wantErased: true},
		{name: "reason of two lines", args: []string{"--yes", "--where=team=risk", "--reason=a\nb"},
			wantOutput: "invalid reason"},
		{name: "long reason", args: []string{"--yes", "--where=team=risk", "--reason=" + strings.Repeat("a", 1025)},
			wantOutput: "invalid reason"},
		{name: "directory", args: []string{"--yes", "--where=team=risk", "--from=my-table"},
			wantOutput: "erase requires a running table server"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			source := newTestTable(t)
			source.addChat(1, "What arrived?", "A parcel.")

			got := runCommandWithInput(t, test.stdin, append([]string{"erase", "--from", source.url}, test.args...)...)
			if (got.err == nil) != test.wantErased || !strings.Contains(got.stdout+got.stderr, test.wantOutput) {
				t.Errorf("want %q, got %s", test.wantOutput, got)
			}
			left := runCommand(t, "find --from "+source.url)
			if isErased := left.stdout == ""; isErased != test.wantErased {
				t.Errorf("got erased = %t, want %t", isErased, test.wantErased)
			}
		})
	}
}

func checkResult(t *testing.T, got commandResult, wantStatus int, wantOutput ...string) {
	t.Helper()
	if got.status() != wantStatus {
		t.Errorf("want status %d, got %s", wantStatus, got)
	}
	for _, want := range wantOutput {
		if !strings.Contains(got.stdout+got.stderr, want) {
			t.Errorf("want %q, got %s", want, got)
		}
	}
}

func TestEraseReportsRemainsUntilTheyAreGone(t *testing.T) {
	for _, cause := range []error{errors.New("locked"), errors.ErrUnsupported} {
		t.Run(cause.Error(), func(t *testing.T) {
			var bucket *objstoretest.FaultyBucket
			source := newTestTableWith(t, func(options *db.Options) {
				bucket = objstoretest.NewFaultyBucket(options.Bucket)
				options.Bucket = bucket
			})
			source.addChat(1, "What arrived?", "A parcel.")
			bucket.Before(func(op objstoretest.Op, _ string) error {
				if op == objstoretest.OpPurgeVersions {
					return cause
				}
				return nil
			})

			erase := "erase --yes --where user_id=1 --from " + source.url
			checkResult(t, runCommand(t, erase), 1, "Erased 1 ", "Copies may remain", cause.Error())
			checkResult(t, runCommand(t, erase), 1, "Erased 0 ", "Copies may remain", cause.Error())
			// No row has this attribute any more.
			checkResult(t, runCommand(t, erase+" --where team=risk"), 2, "unknown column or attribute", cause.Error())

			bucket.Before(nil)
			checkResult(t, runCommand(t, erase), 0, "Erased 0 ", "Kafka", "spools", "backups")
		})
	}
}

func TestEraseCanBeRepeatedAfterTheLastRowWithAnAttribute(t *testing.T) {
	source := newTestTable(t)
	source.addChat(1, "What arrived?", "A parcel.")

	erase := "erase --yes --from " + source.url
	checkResult(t, runCommand(t, erase+" --where team=risk"), 0, "Erased 1 ")
	checkResult(t, runCommand(t, erase+" --where team=risk"), 0, "Erased 0 ")
	// A misspelled name does not become known by being repeated.
	for range 2 {
		checkResult(t, runCommand(t, erase+" --where team=risk --where taem=risk"), 2, "unknown column or attribute")
	}
}

func TestEraseByTextReadsOtherEncodings(t *testing.T) {
	source := newTestTable(t)
	add := func(prefix string) {
		source.addRequest(prefix+"latin1", "text/plain; charset=iso-8859-1", "Frau M\xfcller")
		source.addRequest(prefix+"utf16", "text/plain", "\xff\xfeM\x00\xfc\x00l\x00l\x00e\x00r\x00")
		source.addRequest(prefix+"binary", "application/octet-stream", "\x00\xffMüller\x01")
		source.addRequest(prefix+"image", "image/png", "\x89PNG\r\n\x1a\n\x00")
		source.addRequest(prefix+"other", "text/plain", "Herr M\xf6ller")
	}
	add("flushed-")
	if err := source.ExpirePending(); err != nil {
		t.Fatal(err)
	}
	source.mustFlush()
	add("pending-")

	erase := "erase --yes Müller --from " + source.url
	checkResult(t, runCommand(t, erase), 1, "Erased 6 ", ": 2 bodies", "--allow-opaque-bodies")
	checkResult(t, runCommand(t, erase+" --allow-opaque-bodies"), 0, "Erased 0 ", ": 2 bodies", lateEventsNote)
	checkResult(t, runCommand(t, erase+" --where request_type=text/plain"), 0)
	checkResult(t, runCommand(t, "erase --yes --where request_type=image/png --from "+source.url), 0, "Erased 2 ")
	checkResult(t, runCommand(t, erase), 0)
	checkResult(t, runCommand(t, "find Möller --from "+source.url), 0, "2 of 2 exchanges")
}

// sharedBucket is like a catalog: it has no owner, and each server sees only its own replays.
type sharedBucket struct {
	objstore.Bucket
	hidesReplays bool
}

func (b sharedBucket) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	if b.hidesReplays && prefix == block.ReplayPrefix {
		return nil, nil
	}
	return b.Bucket.List(ctx, prefix)
}

func (sharedBucket) AcquireOwnership(_ context.Context, candidate string) (string, error) {
	return candidate, nil
}

func TestEraseReachesAllServers(t *testing.T) {
	catalog := objstore.NewDirectory(t.TempDir(), fsync.None{})
	var from []string
	for shard := range 3 {
		server := newTestTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = sharedBucket{Bucket: catalog}, 3, shard
		})
		server.addChat(10+shard, "What arrived?", "A secret.")
		server.addChat(20+shard, "What arrived?", "Nothing.")
		server.mustFlush()
		server.addChat(30+shard, "What arrived?", "A secret.")
		from = append(from, " --from "+server.url)
	}
	stranger := newTestTableWith(t, func(options *db.Options) { options.Servers = 3 })
	const erase = "erase --yes secret"
	all := strings.Join(from, "")

	for flags, want := range map[string]string{
		from[1] + from[2]:                  "shard 0 of --tables=3 (the Helm chart's Deployment sidenote-table)",
		from[0] + from[1] + from[1] + "/":  "shard 2 of --tables=3 (the Helm chart's Deployment sidenote-table-2)",
		all + " --from " + stranger.url:    "shard 1 of",
		all + " --from http://127.0.0.1:1": "cannot connect to a table server at 127.0.0.1:1",
	} {
		checkResult(t, runCommand(t, erase+flags), 2, "nothing was erased", want)
	}

	checkResult(t, runCommand(t, erase+all+from[0]), 0, "The 3 table servers have 6 matching", "Erased 6 ")
	for _, flag := range from {
		checkResult(t, runCommand(t, "find secret"+flag), 0, "No exchange matches")
		checkResult(t, runCommand(t, "find"+flag), 0, "3 of 3 exchanges")
	}
}

func TestEraseNamesTheServerThatFails(t *testing.T) {
	broken := newTestTableWith(t, func(options *db.Options) {
		bucket := objstoretest.NewFaultyBucket(options.Bucket)
		bucket.Before(func(op objstoretest.Op, _ string) error {
			if op == objstoretest.OpCreate {
				return errors.New("out of space")
			}
			return nil
		})
		options.Bucket = bucket
	})
	healthy := newTestTable(t)
	broken.addChat(1, "What arrived?", "A secret.")
	healthy.addChat(2, "What arrived?", "A secret.")

	got := runCommand(t, fmt.Sprintf("erase --yes secret --from %s --from %s", broken.url, healthy.url))
	checkResult(t, got, 2, "Erased 1 ", strings.TrimPrefix(broken.url, "http://")+": the erasure is incomplete")
}

func TestEraseReachesReplayResultsOfOtherServers(t *testing.T) {
	catalog := objstore.NewDirectory(t.TempDir(), fsync.None{})
	newShard := func(shard int) *testTable {
		return newTestTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = sharedBucket{Bucket: catalog, hidesReplays: shard == 0}, 2, shard
		})
	}
	first, second := newShard(0), newShard(1)
	first.addChat(1, "What arrived?", "A secret.")
	first.addChat(2, "What arrived?", "Nothing.")
	first.mustFlush()
	model := serveHTTP(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	report, _ := replayJSON(t, "--from %s --to %s", second.url, model)

	checkResult(t, runCommand(t, "erase --yes secret --from "+first.url+" --from "+second.url), 0, "Erased 1 ")
	if _, results := second.storedReplay(report.WebURL); len(results) != 1 || results[0].CorrelationID != "exchange-2" {
		t.Errorf("got %d results, want only that of the exchange that was kept", len(results))
	}
}

func TestEraseTakesOnePhraseAndDeletesResentHistory(t *testing.T) {
	source := newTestTable(t)
	source.addToolLoop()
	source.addChat(1, "Is Müller a friend of Erika?", "No.")

	got := runCommandWithInput(t, "y\n", "erase", "--from", source.url, "erika", "müller")
	preview, result, _ := strings.Cut(got.stdout, "[y/N]")
	hasPreview := strings.Count(preview, "«Erika Müller»") == 1 && strings.Contains(preview, "has 3 matching exchanges")
	if !hasPreview || !strings.Contains(result, "Erased 3 exchanges") {
		t.Errorf("want one snippet and the full count before the question, and 3 erased exchanges, got %s", got)
	}
	checkResult(t, runCommand(t, "find müller --include-resent --from "+source.url), 0, "friend", "1 of 1 exchange in")

	// A log must not keep what was erased.
	got = runCommand(t, "erase --yes friend --from "+source.url)
	if got.err != nil || strings.Contains(got.stdout, "Erika") {
		t.Errorf("want no snippet with --yes, got %s", got)
	}
}

func TestEraseReportsNoErasureForAMisspelledAttribute(t *testing.T) {
	source := newTestTable(t)
	source.addChat(1, "What arrived?", "A parcel.")

	got := runCommand(t, "erase --yes --where taem=risk --from "+source.url)
	checkResult(t, got, 2, "use team")
	if strings.Contains(got.stdout, "Erased") || strings.Contains(got.stdout, "Note:") {
		t.Errorf("want only the error, got %s", got)
	}
}
