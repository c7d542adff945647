/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/erase"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

func TestLimitHoldsForAllServersTogether(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		args       string
		wantStatus int
		want       string
	}{
		{"Ann", 2, "set --max-delete"},
		{"Ann service=llm", 2, "set --max-delete"},
		{"Ann --max-delete=-1", 2, "must not be negative"},
		{"Ann --max-delete=0", 2, "nothing was erased: the filter matches 4 requests, and the limit is 0"},
		{"Ann --max-delete=3", 2, "nothing was erased: the filter matches 4 requests, and the limit is 3"},
		{"Ann --max-delete=4", 0, "Erased 4 requests"},
		{"namespace=shop --max-delete=4", 2, "matches 5 requests"},
		// The limit does not count the two requests that the model has logged for the gateway's.
		{"user_id=42 --max-delete=1", 2, "matches 2 requests"},
		{"user_id=42 --max-delete=2", 0, "Erased 4 requests"},
	} {
		for servers := 1; servers <= 2; servers++ {
			t.Run(fmt.Sprint(test.args, " on ", servers), func(t *testing.T) {
				s, at := newShop(t, servers), time.Now().Add(-time.Minute)
				for _, id := range []string{"a", "b"} {
					s.gateway.chat(id, at, time.Second, "42", "As planned", 1)
					s.model.chat(id, at.Add(time.Millisecond), time.Millisecond, "", "As planned", 1)
				}
				s.gateway.chat("c", at, time.Second, "7", "Hello", 1)

				clitest.CheckResult(t, s.run("erase --yes "+test.args), test.wantStatus, test.want)
				if test.wantStatus == 0 {
					return
				}
				if rows := s.count(table.Filter{}); rows != 5 {
					t.Errorf("got %d rows after a refusal, want 5", rows)
				}
			})
		}
	}
}

func TestMatchesAreCountedAgainAfterTheQuestion(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		args, wantErr string
		wantLeft      int
	}{
		{"Ann", "nothing was erased: the filter matches 3 requests, and the limit is 1", 3},
		{"Ann --max-delete=2", "the filter matches 3 requests, and the limit is 2", 3},
		{"Ann --max-delete=3", "<nil>", 0},
		// Only an erasure by text is limited to the confirmed number.
		{"namespace=shop", "<nil>", 0},
	} {
		for servers := 1; servers <= 2; servers++ {
			t.Run(fmt.Sprint(test.args, " on ", servers), func(t *testing.T) {
				s, at := newShop(t, servers), time.Now().Add(-time.Minute)
				s.gateway.chat("a", at, time.Second, "", "Ann", 1)
				arrive := readerFunc(func([]byte) (int, error) {
					s.model.chat("b", at, time.Second, "", "Ann", 1)
					s.model.send("request", "pending", at, `{"prompt":"Ann"}`, nil)
					return 0, io.EOF
				})
				args := strings.Fields(test.args)
				for _, server := range s.servers {
					args = append(args, "--from", server.URL)
				}
				command := erase.NewCommand(tableclient.Backends{})
				command.SetArgs(args)
				command.SetIn(clitest.Terminal{Reader: io.MultiReader(arrive, strings.NewReader("y\n"))})
				command.SetOut(io.Discard)
				command.SetErr(io.Discard)

				err := command.ExecuteContext(t.Context())
				if left := s.count(table.Filter{}); !strings.Contains(fmt.Sprint(err), test.wantErr) || left != test.wantLeft {
					t.Errorf("got the error %v and %d rows, want %q and %d rows", err, left, test.wantErr, test.wantLeft)
				}
			})
		}
	}
}

func TestLimitCountsScoresThatMatchByTheirOwnText(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		args       string
		wantStatus int
		want       string
	}{
		{"Eva", 2, "Erase the 2 matching requests with any scores and linked requests, and 2 matching scores of other"},
		{"Eva --yes --max-delete=3", 2, "matches 2 requests and 2 scores of other requests, and the limit is 3"},
		{"Eva --yes --max-delete=4", 0, "Erased 2 requests"},
		{"relevant --yes --max-delete=0", 2, "matches 0 requests and 2 scores of other requests"},
		// A vote goes because of its ID, which does not match by chance.
		{"user_id=judge --yes --max-delete=0 --allow-anonymous=all", 0, "Erased 5 scores"},
	} {
		t.Run(test.args, func(t *testing.T) {
			source := clitest.NewTable(t)
			source.AddChat(1, "I am Eva.", "Hello.")
			source.AddChat(2, "What arrived?", "Nothing.")
			source.AddEvent(3, "request", "/v1/chat/completions", `{"prompt":"Eva again"}`)
			addScore(t, source, 1, "judge", "Eva is content", table.ScoreAttached)
			addScore(t, source, 2, "judge", "Not relevant", table.ScoreAttached)
			source.MustFlush()
			addScore(t, source, 2, "judge", "Quite relevant", table.ScoreAttached)
			addScore(t, source, 3, "judge", "Eva waits", table.ScoreWaiting)
			addScore(t, source, 9, "judge", "Irrelevant", table.ScoreWaiting)

			// A client of the API has no preview, so the server must count the scores too.
			_, err := source.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "Eva"}, MaxDelete: new(3)})
			if !errors.Is(err, table.ErrInvalid) {
				t.Errorf("got the error %v from the server, want a refusal", err)
			}
			got := cli.RunOnTerminal(t, tableclient.Backends{}, "n\n", clitest.Split("erase --from "+source.URL+" "+test.args)...)
			clitest.CheckResult(t, got, test.wantStatus, test.want)
			if test.wantStatus != 0 {
				checkBytes(t, []string{source.Dir}, "Quite Irrelevant", "Quite Irrelevant")
			}
		})
	}
}

func TestEraseFailsIfTheServerLeavesMatches(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"user_id=1":     "still matches 1 request.",
		"user_id=voter": "still matches 0 requests and 1 score of other requests.",
	} {
		source := clitest.NewTable(t)
		source.AddChat(1, "What arrived?", "A parcel.")
		addScore(t, source, 1, "voter", "Good", table.ScoreAttached)
		from := intercept(t, source, func(r *http.Request) error {
			// A server that does not know the limit takes it for a condition.
			r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "max_delete=", "service=", 1)
			return nil
		})
		clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=50 --from "+from+" "+args), 1, want)
	}
}

func TestNewTrafficDoesNotFailAnErasure(t *testing.T) {
	t.Parallel()
	s, at := newShop(t, 1), time.Now().Add(-time.Minute)
	s.gateway.chat("a", at, time.Second, "", "Hello", 1)
	var isErased atomic.Bool
	from := intercept(t, s.servers[0], func(r *http.Request) error {
		if isErased.Swap(r.Method == http.MethodDelete) {
			s.gateway.chat("b", at.Add(time.Millisecond), time.Second, "", "Hello", 1)
		}
		return nil
	})
	clitest.CheckResult(t, cli.Run(t, "erase --yes namespace=shop --from "+from), 0, "Erased 1 request")
	if rows := s.count(table.Filter{}); rows != 1 {
		t.Errorf("got %d rows, want the new one", rows)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestScriptOfTheGuideReadsANameAsText(t *testing.T) {
	guide, err := os.ReadFile("../../../../docs/table/erase.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile(`(?m)^sidenote (erase .*\$name.*)$`).FindSubmatch(guide)
	if example == nil {
		t.Fatal("the guide has no example for scripts")
	}
	for _, name := range []string{"Erika Mustermann", "team=risk", "--since=1h", "a<b OR c"} {
		source := clitest.NewTable(t)
		source.AddChat(1, "Who am I?", "You are "+name)
		source.AddChat(2, "Who am I?", "A stranger.")
		words, err := exec.Command("sh", "-c", `name=$0; printf '%s\n' `+string(example[1])+" --from $1",
			name, source.URL).Output()
		if err != nil {
			t.Fatal(err)
		}
		args := strings.Split(strings.TrimSpace(string(words)), "\n")
		clitest.CheckResult(t, cli.RunWithInput(t, "", args...), 0, "Erased 1 request")
		clitest.CheckResult(t, cli.Run(t, "find --from "+source.URL), 0, "stranger")
	}
}
