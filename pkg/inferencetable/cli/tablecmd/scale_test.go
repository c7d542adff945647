/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// The default is above the 10,000 IDs that one query can take to a server. make scale passes 100,000, which takes minutes.
var scaleRows = flag.Int("scale-rows", 11_000, "number of rows in TestCommandsAtScale")

// workload has the formats of a row's bodies, which take the row's number.
type workload struct {
	path, request, response string
}

var (
	chats = workload{
		path:    "/v1/chat/completions",
		request: `{"model":"m","messages":[{"role":"user","content":"I am Marisol. Where is parcel %d?"}]}`,
		response: `{"id":"chatcmpl-%020d","object":"chat.completion","model":"m",` +
			`"choices":[{"message":{"role":"assistant","content":"On its way."},"finish_reason":"stop"}]}`,
	}
	predictions = workload{
		path: "/v1/models/m:predict", request: `{"instances":[{"income":%d}]}`, response: `{"predictions":[%d]}`,
	}
)

// store fills a table with one user's requests of the last hour, each with IDs of its own, and returns its directory.
// They alternate between two components, so that commands have to look for hops.
func (w workload) store(t *testing.T) string {
	source, start := clitest.NewTable(t), time.Now().Add(-time.Hour)
	var senders errgroup.Group
	senders.SetLimit(256)
	for n := range *scaleRows {
		for kind, body := range map[string]string{"request": w.request, "response": w.response} {
			event := cloudevents.New()
			event.SetID(fmt.Sprint(kind, n))
			event.SetSource("m")
			event.SetSubject(w.path)
			event.SetType("io.kubeflow.serving.inference." + kind)
			event.SetTime(start.Add(time.Duration(n) * 30 * time.Millisecond))
			for name, value := range map[string]any{
				"correlationid": fmt.Sprint("exchange-", n), "requestid": fmt.Sprint("request-", n),
				"clientrequestid": fmt.Sprint("client-", n), "namespace": "shop", "userid": "42", "durationms": 0,
				"component": []string{"transformer", "predictor"}[n%2], "revision": fmt.Sprint("v", n/2%2),
				"httpmethod": "POST", "statuscode": 200, "genaiinputtokens": 20, "genaioutputtokens": 5,
			} {
				event.SetExtension(name, value)
			}
			event.SetDataContentType("application/json")
			event.DataEncoded = fmt.Appendf(nil, body, n)
			senders.Go(func() error { return source.Handler.Ingest(t.Context(), &event) })
		}
	}
	if err := senders.Wait(); err != nil {
		t.Fatal(err)
	}
	source.MustFlush()
	return source.Dir
}

// serveCopy starts a server on a copy of a table's files.
func serveCopy(t *testing.T, dir string) *clitest.Table {
	return clitest.NewTableWith(t, func(options *db.Options) {
		if err := os.CopyFS(filepath.Join(options.Dir, "requests"), os.DirFS(filepath.Join(dir, "requests"))); err != nil {
			t.Fatal(err)
		}
		options.Bucket = objstore.NewDirectory(options.Dir, fsync.None{})
	})
}

// TestCommandsAtScale runs each command that reads or changes stored rows through a server, on rows that all match.
// With -v, it shows their times.
func TestCommandsAtScale(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores two large tables")
	}
	dirs := map[workload]string{chats: chats.store(t), predictions: predictions.store(t)}

	t.Chdir(t.TempDir())
	var review strings.Builder
	review.WriteString("request_id,correlation_id,grade\n")
	for n := range *scaleRows {
		fmt.Fprintf(&review, "request-%d,exchange-%[1]d,1\n", n)
	}
	labels := strings.NewReplacer("correlation_id", "note").Replace(review.String())
	for name, content := range map[string]string{
		"review.csv": review.String(), "labels.csv": labels, "reference.csv": "income\n" + strings.Repeat("1\n2\n", 1000),
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	model := clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, chats.response, 0)
	})

	all, last := format.Count(*scaleRows), strconv.Itoa(*scaleRows-1)
	const importScores = "score --file review.csv --column grade"
	for _, test := range []struct {
		rows workload
		// commands run on the same server, and the last one must have this result.
		commands []string
		status   int
		want     string
	}{
		{chats, []string{"find --limit 0 user_id=42"}, 0, all + " of " + all + " requests"},
		{chats, []string{"find --limit 0 Marisol -o json"}, 0, `"exchange-` + last + `"`},
		{chats, []string{"find --limit 0 -o csv"}, 0, "exchange-" + last},
		{chats, []string{"find --limit 0 -o xlsx"}, 0, "xl/worksheets/"},
		{chats, []string{"show exchange-" + last}, 0, "parcel " + last},
		{chats, []string{"usage --by user_id -o csv"}, 0, "42,"},
		{chats, []string{"usage --compare=v0,v1 component=predictor"}, 0, "v1"},
		{chats, []string{"export --format chats --output chats.jsonl"}, 0, all},
		{chats, []string{"export --format evals --output evals.jsonl"}, 0, all},
		// A replay opens a connection for each request, so it sends only more than one query can name.
		{chats, []string{"replay --concurrency 16 --limit 10000 --to " + model}, 0, "10,000 unchanged"},
		{predictions, []string{"export --labels labels.csv --output rows.parquet"}, 0, all},
		{predictions, []string{"drift --since 24h --reference reference.csv"}, 1, "income"},
		{chats, []string{importScores}, 0, "Attached " + all + " of"},
		{chats, []string{importScores, "erase --yes user_id=42"}, 0, "Erased " + all + " scores"},
		{chats, []string{"erase --yes user_id=42"}, 0, "Erased " + all + " requests"},
		{chats, []string{"erase --yes Marisol --max-delete " + strconv.Itoa(*scaleRows)}, 0, "Erased " + all + " requests"},
		{chats, []string{"erase --yes namespace=shop"}, 0, "Erased " + all + " requests"},
	} {
		t.Run(strings.Join(test.commands, ", "), func(t *testing.T) {
			server := serveCopy(t, dirs[test.rows])
			var result clitest.Result
			for _, command := range test.commands {
				start := time.Now()
				result = cli.Run(t, command+" --from "+server.URL)
				t.Logf("%s: %s", command, time.Since(start).Round(10*time.Millisecond))
			}
			if result.Status() != test.status || !strings.Contains(result.String(), test.want) {
				t.Errorf("want status %d and %q, got status %d:\n%.1000s\n%.2000s",
					test.status, test.want, result.Status(), result.Stdout, result.Stderr)
			}
		})
	}
}
