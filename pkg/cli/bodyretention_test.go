/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestCommandsAfterTheBodyRetention(t *testing.T) {
	var days atomic.Int64
	tt := clitest.NewTableWith(t, func(options *db.Options) {
		options.BodyRetentionDays = 1
		options.Now = func() time.Time { return time.Now().AddDate(0, 0, int(days.Load())) }
	})
	const chat = `{"model":"llama","user":"%s","messages":[{"role":"user","content":"secret"}]} ` +
		`{"choices":[{"message":{"content":"secret","tool_calls":[{"function":{"name":"pay_out"}}]}}]} ` +
		`statuscode=200 genairesponsemodel=llama genaifinishreasons=stop `
	tt.AddPredictions(fmt.Sprintf(chat+"genaiinputtokens=101 genaicachedtokens=60 genaioutputtokens=7\n", "u1") +
		fmt.Sprintf(chat+"team=risk sampledrate=3\n", "u2") +
		`{"instances":[[1]]} {"predictions":[0]} team=risk statuscode=200 durationms=40`)
	tt.AddRequest("image", "image/png", "\x89PNG\r\n\x1a\n\xff\x00")
	score := table.Score{Exchange: "c1", Name: "helpful", ID: "1", Value: new(0.5), Label: "fair"}
	score.Explanation = "secret"
	if _, err := tt.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true}); err != nil {
		t.Fatal(err)
	}
	if err := tt.ExpirePending(); err != nil {
		t.Fatal(err)
	}

	execute := func(args string) string {
		var output agenttest.SyncBuffer
		err := runCLI(t.Context(), &output, &output, clitest.Split(args+" --from "+tt.URL)...)
		return fmt.Sprint(output.String(), "error: ", err)
	}
	if got := execute("find input:refund"); strings.Contains(got, "Warning") {
		t.Errorf("got a warning although all requests are stored: %s", got)
	}
	report := func() string {
		period := " --since " + time.Now().AddDate(0, 0, -2).Format(time.DateOnly)
		return execute("usage -o csv --by team,user_id,score.helpful"+period) +
			execute("usage -o csv --by model --where finish_reason=stop"+period)
	}
	before := report()
	if !strings.Contains(before, ",101,") {
		t.Fatalf("the report lacks the tokens: %s", before)
	}
	for day := range 4 {
		days.Store(int64(day))
		if err := tt.Tick(t.Context(), time.Duration(day)*24*time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	if after := report(); after != before {
		t.Errorf("got the report\n%s\nwant\n%s", after, before)
	}

	model := clitest.ServeHTTP(t, func(http.ResponseWriter, *http.Request) { t.Error("an empty request was replayed") })
	output := filepath.Join(t.TempDir(), "export")
	for _, step := range []struct{ args, want string }{
		{"show c1", "expired"},
		{"show c1 -o json", `"fair"`},
		{"find secret", "No request matches"},
		{"find secret", "Warning: 4 requests had no stored body to search"},
		{"find refund team=risk -o csv", "Warning: 2 requests had no stored body to search"},
		// The image has no response event.
		{"usage output!:refund", "Warning: 4 requests had no stored body to search"},
		{"usage refund -o json", `"4 requests had no stored body to search`},
		// The report begins at the first match, but the warning covers all days.
		{"usage input:refund --step day --time-zone UTC", "Warning: 4 requests had no stored body to search"},
		{"usage refund --compare", "Warning: 4 requests had no stored body to search"},
		{"export refund --output " + output + ".jsonl", "Warning: 4 requests had no stored body to search"},
		{"find --where request_omitted=expired", "4 of 4 requests"},
		{"find tool=pay_out", "2 of 2 requests"},
		{"replay --to " + model, "request body not stored"},
		{"export --format chats --output " + output + ".jsonl", "not stored"},
		{"export --format rows --output " + output + ".parquet", "4 requests: no body stored"},
		{"drift --where service=my-model --since 24h", "no request to a predictive model"},
		// The image is no longer an opaque body, which would make this fail.
		{"erase --yes --max-delete=99 secret", "error: <nil>"},
		{"erase --yes --where user_id=u1", "Erased 1 request"},
		// Only called_tools still holds this name.
		{"erase --yes --max-delete=99 pay_out", "Erased 1 request"},
	} {
		got := strings.Replace(execute(step.args), `Searched for the word "secret"`, "", 1)
		if !strings.Contains(got, step.want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %s, want %q and no text", step.args, got, step.want)
		}
	}
}
