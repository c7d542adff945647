/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/erase"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
)

func TestEraseDeletesWhatFindShows(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{
		"secret parcel",
		"--where user_id=1",
		"user_id=1 team=risk",
		"--where team=risk --where user_id=1",
		"--where id=exchange-1 --since 1h",
		"--where text=secret --until 2999-01-01",
	} {
		t.Run(filter, func(t *testing.T) {
			source := clitest.NewTable(t)
			source.AddChat(1, "What arrived?", "A SECRET PARCEL.")
			source.AddChat(2, "What arrived?", "Nothing.")
			from := " --from " + source.URL

			found := cli.Run(t, "find "+filter+from)
			if !strings.Contains(found.Stdout, "SECRET") || strings.Contains(found.Stdout, "Nothing") {
				t.Errorf("find: want only the first exchange, got %s", found)
			}
			erased := cli.Run(t, "erase --yes --max-delete=99 "+filter+from)
			if erased.Err != nil || !strings.Contains(erased.Stdout, "Erased 1 ") {
				t.Errorf("erase: want one exchange, got %s", erased)
			}
			left := cli.Run(t, "find"+from)
			if strings.Contains(left.Stdout, "SECRET") || !strings.Contains(left.Stdout, "Nothing") {
				t.Errorf("find after erase: want only the second exchange, got %s", left)
			}
		})
	}
}

func TestTheAPIReadsAFilterAsTheCommandsDo(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	for n := range 3 {
		source.AddChat(n, "What arrived?", "A secret parcel.")
	}
	for _, step := range []struct {
		method, target string
		wantStatus     int
		want           string
	}{
		{http.MethodGet, "/count?user_id=0&search=user_id%3D1+parcel+secret", http.StatusOK, `"exchanges":2`},
		{http.MethodGet, "/count?teem=risk", http.StatusBadRequest, "use team"},
		{http.MethodGet, "/count?teem=risk&_allow_unknown_fields=true", http.StatusOK, `"exchanges":0`},
		{http.MethodGet, "/exchanges?search=teem%3Drisk", http.StatusBadRequest, "use team"},
		{http.MethodGet, "/tail?teem=risk", http.StatusBadRequest, "use team"},
		{http.MethodDelete, "/exchanges?teem=risk", 0, "use team"},
		{http.MethodDelete, "/exchanges?user_id=0&search=user_id%3D1", http.StatusBadRequest, "one at a time"},
		{http.MethodDelete, "/exchanges?text=parcel", http.StatusBadRequest, "set max_delete"},
		{http.MethodDelete, "/exchanges?search=parcel", http.StatusBadRequest, "set max_delete"},
		{http.MethodDelete, "/exchanges?text=parcel&max_delete=-1", http.StatusBadRequest, "invalid max_delete"},
		{http.MethodDelete, "/exchanges?text=parcel&max_delete=2", 0, "matches 3 requests, and the limit is 2"},
		{http.MethodDelete, "/exchanges?team=risk&max_delete=0", 0, "matches 3 requests, and the limit is 0"},
		{http.MethodDelete, "/exchanges?max_delete=9", http.StatusBadRequest, "a filter is required"},
		{http.MethodDelete, "/exchanges?text=parcel&max_delete=", http.StatusBadRequest, "once, with a value"},
		{http.MethodGet, "/count?max_delete=9&_allow_unknown_fields=true", http.StatusBadRequest, "unknown parameter"},
		{http.MethodGet, "/count", http.StatusOK, `"exchanges":3`},
		{http.MethodDelete, "/exchanges?search=parcel+secret&max_delete=0", http.StatusOK, `"exchanges":0`},
		{http.MethodDelete, "/exchanges?search=user_id%3D1+secret+parcel&max_delete=1", http.StatusOK, `"exchanges":1`},
	} {
		request, err := http.NewRequestWithContext(t.Context(), step.method, source.URL+"/api/v1"+step.target, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		// An erasure that takes over a second has sent its status before its error.
		hasStatus := step.wantStatus == 0 || response.StatusCode == step.wantStatus
		if err != nil || !hasStatus || !strings.Contains(string(body), step.want) {
			t.Errorf("%+v: got %s %s, %v", step, response.Status, body, err)
		}
	}
}

func TestEraseNeedsAValidFilterAndConfirmation(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, stdin string
		args        []string
		wantOutput  string
		wantErased  bool
	}{
		{name: "confirmed", args: []string{"--where=team=risk"}, stdin: "y\n", wantErased: true,
			wantOutput: "1 matching request.\nErase the 1 matching request, including from previous file versions? [y/N] " +
				"Erased 1 request from 1 file."},
		{name: "default answer", args: []string{"--where=team=risk"}, stdin: "\n", wantOutput: "nothing was erased"},
		{name: "start", args: []string{"--since=2020-01-02T03:04:05"}, wantOutput: "Since 2020-01-02 03:04:05"},
		{name: "end", args: []string{"--until=2020-01-02"}, wantOutput: "Until 2020-01-02 00:00:00"},
		{name: "end of the input", args: []string{"--where=team=risk"}, wantOutput: "or add --yes"},
		{name: "no filter", args: []string{"--yes"}, wantOutput: "a filter is required"},
		{name: "blank text", args: []string{"--yes", "--where=team=risk", ""}, wantOutput: "must not be blank"},
		{name: "blank value", args: []string{"--yes", "--where=team=risk", "--where=user_id="},
			wantOutput: "invalid --where user_id=: must be NAME=VALUE"},
		{name: "blank time", args: []string{"--yes", "--where=team=risk", "--until="}, wantOutput: `"until": must not be blank`},
		{name: "repeated name", args: []string{"--yes", "--where=user_id=1", "--where=user_id=2"},
			wantOutput: "erase by one at a time"},
		{name: "condition as an argument", args: []string{"--yes", "--max-delete=99", "user_id=1", "a", "parcel"},
			wantErased: true},
		{name: "blank text after a condition", args: []string{"--yes", "user_id=1", ""}, wantOutput: "must not be blank"},
		{name: "doubled operator", args: []string{"--yes", "user_id==1"}, wantOutput: "write a condition as name=value"},
		{name: "empty variable", args: []string{"--yes", "user_id="}, wantOutput: "write a condition as name=value"},
		{name: "quotes that the shell removed", args: []string{"--yes", "user_id=1 parcel"}, wantOutput: "several ways"},
		{name: "misspelled argument", args: []string{"--yes", "user=1"}, wantOutput: "use user_id"},
		{name: "misspelled name", args: []string{"--yes", "--where=user=1"}, wantOutput: "use user_id"},
		{name: "comparison", args: []string{"--yes", "--where=user_id>=0"}, wantErased: true,
			wantOutput: "events that are still on their way will be stored"},
		{name: "comparison without a value", args: []string{"--yes", "--where=team=risk", "--where=user_id>="},
			wantOutput: "invalid --where user_id>="},
		{name: "negation", args: []string{"--yes", "--where=status!=500"}, wantOutput: "refusing to erase by"},
		{name: "misspelled negation", args: []string{"--yes", "--where=staus!=200"}, wantOutput: "refusing to erase by"},
		{name: "score", args: []string{"--yes", "--where=score.helpful=0"}, wantOutput: "refusing to erase by a score"},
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
			source := clitest.NewTable(t)
			source.AddChat(1, "What arrived?", "A parcel.")

			got := cli.RunOnTerminal(t, tableclient.Backends{}, test.stdin,
				append([]string{"erase", "--from", source.URL}, test.args...)...)
			if (got.Err == nil) != test.wantErased || !strings.Contains(got.Stdout+got.Stderr, test.wantOutput) {
				t.Errorf("want %q, got %s", test.wantOutput, got)
			}
			left := cli.Run(t, "find --from "+source.URL)
			if isErased := left.Stdout == ""; isErased != test.wantErased {
				t.Errorf("got erased = %t, want %t", isErased, test.wantErased)
			}
		})
	}
}

func TestEraseReportsRemainsUntilTheyAreGone(t *testing.T) {
	t.Parallel()
	for _, cause := range []error{errors.New("locked"), errors.ErrUnsupported} {
		t.Run(cause.Error(), func(t *testing.T) {
			var bucket *objstoretest.FaultyBucket
			source := clitest.NewTableWith(t, func(options *db.Options) {
				bucket = objstoretest.NewFaultyBucket(options.Bucket)
				options.Bucket = bucket
			})
			source.AddChat(1, "What arrived?", "A parcel.")
			bucket.Before(func(op objstoretest.Op, _ string) error {
				if op == objstoretest.OpPurgeVersions {
					return cause
				}
				return nil
			})

			erase := "erase --yes --where user_id=1 --from " + source.URL
			clitest.CheckResult(t, cli.Run(t, erase), 1, "Erased 1 ", "Copies may remain", cause.Error())
			clitest.CheckResult(t, cli.Run(t, erase), 1, "Erased 0 ", "Copies may remain", cause.Error())
			// No row has this attribute any more.
			clitest.CheckResult(t, cli.Run(t, erase+" --where team=risk"), 2, "unknown column or attribute", cause.Error())

			bucket.Before(nil)
			clitest.CheckResult(t, cli.Run(t, erase), 0, "Erased 0 ", "Kafka", "spools", "warehouses", "backups")
		})
	}
}

func TestEraseCanBeRepeatedAfterTheLastRowWithAnAttribute(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "What arrived?", "A parcel.")

	erase := "erase --yes --from " + source.URL
	clitest.CheckResult(t, cli.Run(t, erase+" --where team=risk"), 0, "Erased 1 ")
	clitest.CheckResult(t, cli.Run(t, erase+" --where team=risk"), 0, "Erased 0 ")
	// A misspelled name does not become known by being repeated.
	for range 2 {
		clitest.CheckResult(t, cli.Run(t, erase+" --where team=risk --where taem=risk"), 2, "unknown column or attribute")
	}
}

func TestEraseByAnUnknownAttributeIsNotRecordedAsComplete(t *testing.T) {
	t.Parallel()
	var journal objstore.Journal
	source := clitest.NewTableWith(t, func(options *db.Options) { journal = options.Bucket.Journal() })
	source.AddChat(1, "What arrived?", "A parcel.")

	erase := "erase --yes --from " + source.URL
	clitest.CheckResult(t, cli.Run(t, erase+" taem=risk"), 2, "unknown column or attribute")
	clitest.CheckResult(t, cli.Run(t, erase+" team=other"), 0, "Erased 0 ")
	clitest.CheckResult(t, cli.Run(t, erase+" team=risk"), 0, "Erased 1 ")
	clitest.CheckResult(t, cli.Run(t, erase+" team=risk"), 0, "Erased 0 ")

	objects, err := journal.List(t.Context(), "removals/")
	if err != nil {
		t.Fatal(err)
	}
	var got []bool
	for _, object := range objects {
		var entries []struct{ Outcome struct{ Complete bool } }
		content, err := journal.Get(t.Context(), object.Name)
		if err := errors.Join(err, json.Unmarshal(content, &entries)); err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			got = append(got, entry.Outcome.Complete)
		}
	}
	if want := []bool{false, true, true, true}; !slices.Equal(got, want) {
		t.Errorf("got complete = %v, want %v", got, want)
	}
}

func TestEraseByTextReadsOtherEncodings(t *testing.T) {
	t.Parallel()
	const lateEventsNote = "Note: matching events that are still on their way will be stored. Only an erasure\n" +
		"by user_id or session_id, without a text or a comparison, also applies to those."
	source := clitest.NewTable(t)
	add := func(prefix string) {
		source.AddRequest(prefix+"latin1", "text/plain; charset=iso-8859-1", "Frau M\xfcller")
		source.AddRequest(prefix+"utf16", "text/plain", "\xff\xfeM\x00\xfc\x00l\x00l\x00e\x00r\x00")
		source.AddRequest(prefix+"binary", "application/octet-stream", "\x00\xffMüller\x01")
		source.AddRequest(prefix+"image", "image/png", "\x89PNG\r\n\x1a\n\x00")
		source.AddRequest(prefix+"form", "application/x-www-form-urlencoded", "name=M%C3%BCller")
		source.AddRequest(prefix+"b64", "application/json", `{"instances":[{"b64":"TcO8bGxlcg=="}]}`)
		source.AddRequest(prefix+"scan", "application/json", `{"instances":[{"b64":"iVBORw0KGgo="}]}`)
		source.AddRequest(prefix+"other", "text/plain", "Herr M\xf6ller")
	}
	add("flushed-")
	if err := source.ExpirePending(); err != nil {
		t.Fatal(err)
	}
	source.MustFlush()
	add("pending-")

	erase := "erase --yes --max-delete=99 Müller --from " + source.URL
	clitest.CheckResult(t, cli.Run(t, erase), 1, "Erased 10 ", ": 6 bodies", "--allow-opaque-bodies")
	clitest.CheckResult(t, cli.Run(t, erase+" --allow-opaque-bodies"), 0, "Erased 0 ", ": 6 bodies", lateEventsNote)
	clitest.CheckResult(t, cli.Run(t, erase+" --where request_type=text/plain"), 1, ": 2 bodies") // They declare no charset.
	clitest.CheckResult(t, cli.Run(t, "erase --yes --where request_type=image/png --from "+source.URL), 0, "Erased 2 ")
	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 iVBORw0KGgo --from "+source.URL), 0, "Erased 2 ")
	clitest.CheckResult(t, cli.Run(t, erase), 1, ": 2 bodies")
	clitest.CheckResult(t, cli.Run(t, "find Möller --from "+source.URL), 0, "2 of 2 requests")
}

func TestEraseReachesAllServers(t *testing.T) {
	t.Parallel()
	catalog := objstore.NewDirectory(t.TempDir(), fsync.None{})
	var from []string
	for shard := range 3 {
		server := clitest.NewTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = clitest.SharedBucket{Storage: catalog}, 3, shard
		})
		server.AddChat(10+shard, "What arrived?", "A secret.")
		server.AddChat(20+shard, "What arrived?", "Nothing.")
		server.MustFlush()
		server.AddChat(30+shard, "What arrived?", "A secret.")
		from = append(from, " --from "+server.URL)
	}
	stranger := clitest.NewTableWith(t, func(options *db.Options) { options.Servers = 3 })
	const erase = "erase --yes --max-delete=99 secret"
	all := strings.Join(from, "")

	for flags, want := range map[string]string{
		from[1] + from[2]:                  "shard 0 of --tables=3 (the Helm chart's Deployment sidenote-table)",
		from[0] + from[1] + from[1] + "/":  "shard 2 of --tables=3 (the Helm chart's Deployment sidenote-table-2)",
		all + " --from " + stranger.URL:    "shard 1 of",
		all + " --from http://127.0.0.1:1": "cannot connect to a table server at 127.0.0.1:1",
	} {
		clitest.CheckResult(t, cli.Run(t, erase+flags), 2, "nothing was erased", want)
	}

	clitest.CheckResult(t, cli.Run(t, erase+all+from[0]), 0,
		"The 3 table servers have the text in 6 of 9 requests", "Erased 6 ")
	for _, flag := range from {
		clitest.CheckResult(t, cli.Run(t, "find secret"+flag), 0, "No request matches")
		clitest.CheckResult(t, cli.Run(t, "find"+flag), 0, "3 of 3 requests")
	}
}

// The second server flushes its matches before it erases them. The first server has finished by then, and reads them.
func TestEraseLeavesNoFileInAnotherServersCache(t *testing.T) {
	t.Parallel()
	catalog := objstore.NewDirectory(t.TempDir(), fsync.None{})
	var buckets [2]*objstoretest.FaultyBucket
	var servers [2]*clitest.Table
	for shard := range servers {
		buckets[shard] = objstoretest.NewFaultyBucket(clitest.SharedBucket{Storage: catalog})
		servers[shard] = clitest.NewTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = buckets[shard], 2, shard
		})
	}
	servers[1].AddChat(1, "What arrived?", "A secret.")
	openMeanwhile := make(chan int, 1)
	buckets[1].Before(func(op objstoretest.Op, _ string) error {
		if op == objstoretest.OpDelete && len(openMeanwhile) == 0 {
			clitest.CheckResult(t, cli.Run(t, "find secret --from "+servers[0].URL), 0, "1 of 1 request")
			openMeanwhile <- buckets[0].OpenReaders()
		}
		return nil
	})

	got := cli.Run(t, fmt.Sprintf("erase --yes --max-delete=99 secret --from %s --from %s",
		servers[0].URL, servers[1].URL))
	clitest.CheckResult(t, got, 0, "Erased 1 ")
	close(openMeanwhile)
	if during, after := <-openMeanwhile, buckets[0].OpenReaders(); during != 1 || after != 0 {
		t.Errorf("got %d open files during the erasure and %d after it, want 1 and 0", during, after)
	}
}

func TestEraseNamesTheServerThatFails(t *testing.T) {
	t.Parallel()
	broken := clitest.NewTableWith(t, func(options *db.Options) {
		bucket := objstoretest.NewFaultyBucket(options.Bucket)
		bucket.Before(func(op objstoretest.Op, _ string) error {
			if op == objstoretest.OpCreate {
				return errors.New("out of space")
			}
			return nil
		})
		options.Bucket = bucket
	})
	healthy := clitest.NewTable(t)
	broken.AddChat(1, "What arrived?", "A secret.")
	healthy.AddChat(2, "What arrived?", "A secret.")

	got := cli.Run(t, fmt.Sprintf("erase --yes --max-delete=99 secret --from %s --from %s", broken.URL, healthy.URL))
	clitest.CheckResult(t, got, 2, "Erased 1 ", strings.TrimPrefix(broken.URL, "http://")+": the erasure is incomplete")
}

func TestEraseTakesOnePhraseAndDeletesResentHistory(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddToolLoop()
	source.AddChat(1, "Is Müller a friend of Erika?", "No.")

	got := cli.RunOnTerminal(t, tableclient.Backends{}, "y\n", "erase", "--from", source.URL, "erika", "müller")
	preview, result, _ := strings.Cut(got.Stdout, "[y/N]")
	hasPreview := strings.Count(preview, "«Erika Müller»") == 1 && strings.Contains(preview, "has the text in 3 of ")
	if !hasPreview || !strings.Contains(result, "Erased 3 requests") {
		t.Errorf("want one snippet and the full count before the question, and 3 erased exchanges, got %s", got)
	}
	clitest.CheckResult(t, cli.Run(t, "find müller --include-resent --from "+source.URL), 0, "friend", "1 of 1 request in")

	// A log must not keep what was erased.
	got = cli.Run(t, "erase --yes --max-delete=99 friend --from "+source.URL)
	if got.Err != nil || strings.Contains(got.Stdout, "Erika") {
		t.Errorf("want no snippet with --yes, got %s", got)
	}
}

func TestEraseReportsNoErasureForAMisspelledAttribute(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "What arrived?", "A parcel.")

	got := cli.Run(t, "erase --yes --where taem=risk --from "+source.URL)
	clitest.CheckResult(t, got, 2, "use team")
	if strings.Contains(got.Stdout, "Erased") || strings.Contains(got.Stdout, "Note:") {
		t.Errorf("want only the error, got %s", got)
	}
}

func TestEraseNeedsAnExplicitCluster(t *testing.T) {
	t.Parallel()
	server := clitest.NewTable(t)
	server.AddChat(1, "What arrived?", "A secret.")
	servers := []string{server.URL}
	for flags, want := range map[string]string{
		"--kubeconfig file":             "add -n or --context",
		"--namespace=":                  "must not be blank",
		"-n audit --from " + server.URL: "both select a table",
	} {
		clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "erase --yes --max-delete=99 secret "+flags),
			2, "nothing was erased", want)
	}

	// The default location is replaced, because a developer's own table may be there.
	command := erase.NewCommand(tableclient.Backends{Cluster: &clitest.FakeCluster{ServerURLs: servers}})
	if err := command.Flag("from").Value.(pflag.SliceValue).Replace([]string{"http://127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	command.SetArgs([]string{"--yes", "--max-delete=99", "secret"})
	command.SetOut(io.Discard)
	command.SetErr(io.Discard)
	err := command.ExecuteContext(t.Context())
	if !strings.Contains(fmt.Sprint(err), "add -n or --context") {
		t.Errorf("without flags: got the error %v, want one that asks for -n", err)
	}
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n audit"), 0, "1 of 1 request")
}

func TestEraseListsThePhraseWithDigitsBetweenItsWords(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	for id, body := range map[string]string{
		"plain": "Erika Mustermann", "numbered": "11 Dear Erika\n12 Mustermann", "footnote": "Erika[1] Mustermann",
		"address": "Elm Lane 5, 10115 Berlin", "order": "Order 1057", "stranger": "Erika 1 or Max Mustermann",
	} {
		source.AddRequest(id, "text/plain", body)
	}
	erase := "erase --yes --max-delete=9 --from " + source.URL
	clitest.CheckResult(t, cli.Run(t, erase+" Erika Mustermann"), 1, "Erased 1 ", "digits between", "=numbered", "=footnote")
	clitest.CheckResult(t, cli.Run(t, erase+" Erika Mustermann --allow-linked"), 0, "Erased 0 ")
	clitest.CheckResult(t, cli.Run(t, erase+" Elm Lane 5 Berlin"), 1, "Erased 0 ", "=address")
	clitest.CheckResult(t, cli.Run(t, erase+" order 57"), 0, "Erased 0 ")
}
