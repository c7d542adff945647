/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestLimitHoldsForAllServersTogether(t *testing.T) {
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

func TestLimitHoldsForMatchesThatArriveAfterTheCount(t *testing.T) {
	for _, test := range []struct {
		name, flags string
		servers     int
		isPending   bool
		wantStatus  int
		want        string
		wantLeft    int
	}{
		{"within the limit", "--yes --max-delete=3", 2, false, 0, "Erased 3 requests", 0},
		{"one server", "--yes --max-delete=2", 1, false, 2, "matches 3 requests, and the limit is 2", 3},
		{"beyond the confirmed number", "", 1, false, 2, "matches 3 requests, and the limit is 1", 3},
		{"rows on the second server", "--yes --max-delete=2", 2, false, 2, "the erasure is incomplete", 2},
		{"pending events on the second server", "--yes --max-delete=2", 2, true, 2, "the erasure is incomplete", 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			s, at := newShop(t, test.servers), time.Now().Add(-time.Minute)
			s.gateway.chat("a", at, time.Second, "", "Ann", 1)
			arrive := sync.OnceFunc(func() {
				for _, id := range []string{"b", "c"} {
					if test.isPending {
						s.model.send("request", id, at, `{"prompt":"Ann"}`, nil)
					} else {
						s.model.chat(id, at, time.Second, "", "Ann", 1)
					}
				}
			})
			args := strings.Fields("erase Ann " + test.flags)
			for _, server := range s.servers {
				args = append(args, "--from", intercept(t, server, func(r *http.Request) error {
					if r.Method == http.MethodDelete {
						arrive()
					}
					return nil
				}))
			}

			clitest.CheckResult(t, cli.RunWithInput(t, "y\n", args...), test.wantStatus, test.want)
			if left := s.count(table.Filter{}); left != test.wantLeft {
				t.Errorf("got %d rows, want %d", left, test.wantLeft)
			}
		})
	}
}

// A second server would otherwise refuse only after the linked rows and the scores are gone.
func TestMatchesAreCountedAgainAfterTheQuestion(t *testing.T) {
	s, at := newShop(t, 2), time.Now().Add(-time.Minute)
	s.gateway.chat("a", at, time.Second, "", "Ann", 1)
	arrive := readerFunc(func([]byte) (int, error) {
		s.model.chat("b", at, time.Second, "", "Ann", 1)
		return 0, io.EOF
	})
	command := NewCommand(tableclient.Backends{})
	command.SetArgs([]string{"Ann", "--from", s.servers[0].URL, "--from", s.servers[1].URL})
	command.SetIn(io.MultiReader(arrive, strings.NewReader("y\n")))
	command.SetOut(io.Discard)
	command.SetErr(io.Discard)

	err := command.ExecuteContext(t.Context())
	const want = "nothing was erased: the filter matches 2 requests, and the limit is 1"
	if rows := s.count(table.Filter{}); !strings.Contains(fmt.Sprint(err), want) || rows != 2 {
		t.Errorf("got the error %v and %d rows, want %q and 2 rows", err, rows, want)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestScriptOfTheGuideReadsANameAsText(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/table/erase.md")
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
