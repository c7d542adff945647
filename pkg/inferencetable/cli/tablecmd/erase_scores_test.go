/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// addScore scores exchange-N. The name of the score is helpful.
func addScore(t *testing.T, server *clitest.Table, n int, id, explanation string, want table.ScoreState) {
	t.Helper()
	score := table.Score{Exchange: fmt.Sprint("exchange-", n), Name: "helpful", Label: "no", ID: id, Explanation: explanation}
	got, err := server.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true})
	if err != nil || got[0] != want {
		t.Errorf("score %q: got %v and the error %v, want %s", explanation, got, err, want)
	}
}

// checkBytes checks that the files have the words in kept, and no other word in all. Spaces separate the words.
func checkBytes(t *testing.T, dirs []string, all, kept string) {
	t.Helper()
	for word := range strings.FieldsSeq(all) {
		var paths []string
		for _, dir := range dirs {
			paths = append(paths, findBytes(t, dir, word)...)
		}
		if want := strings.Contains(kept, word); len(paths) > 0 != want {
			t.Errorf("%s is in the files %q, want kept = %t", word, paths, want)
		}
	}
}

func TestEraseLeavesNoBytesOfScores(t *testing.T) {
	t.Parallel()
	const all = "Aardvark Bluebird Chipmunk Dormouse Elephant Flamingo"
	tests := []struct {
		filter, kept string
		want         []string
	}{
		{"--where user_id=1", "Dormouse Elephant Flamingo", []string{"request with 2 scores.", "Erased 3 scores"}},
		{"parcel", "Dormouse Elephant Flamingo", []string{"Erased 1 request", "Erased 3 scores"}},
		{"--where user_id=3", "Aardvark Bluebird Chipmunk Dormouse Flamingo", []string{"Erased 1 score,"}},
		{"aardvark", "Chipmunk Dormouse Elephant Flamingo", []string{"text is in 1 score.", "Erased 0 requests"}},
		{"bluebird", "Chipmunk Dormouse Elephant Flamingo", []string{"Erased 2 scores"}},
		{"erika", "Aardvark Bluebird Elephant", []string{"text is in 3 scores.", "Erased 3 scores"}},
		{"erika --where user_id=2", "Aardvark Bluebird Chipmunk Elephant", []string{"Erased 2 scores"}},
		{"erika --until 2020-01-01", "Aardvark Bluebird Chipmunk Dormouse Elephant", nil},
		{"alice@example.com", "Aardvark Bluebird Dormouse Elephant Flamingo", nil},
		{"helpful", all, nil},
		{"--where user_id=4", all, nil},
	}
	for _, test := range tests {
		t.Run(test.filter, func(t *testing.T) {
			source := clitest.NewTable(t)
			source.AddChat(1, "What arrived?", "A parcel.")
			source.AddChat(2, "What arrived?", "Nothing.")
			source.AddEvent(3, "request", "/v1/chat/completions", `{"user":"3","messages":[]}`)
			addScore(t, source, 1, "judge", "Aardvark", table.ScoreAttached)
			addScore(t, source, 2, "judge", "Dormouse bit Erika", table.ScoreAttached)
			source.MustFlush()
			addScore(t, source, 1, "judge", "Bluebird", table.ScoreAttached)
			addScore(t, source, 1, "alice@example.com", "Chipmunk bit Erika", table.ScoreAttached)
			addScore(t, source, 3, "judge", "Elephant", table.ScoreWaiting)
			addScore(t, source, 9, "judge", "Flamingo bit Erika", table.ScoreWaiting)
			checkBytes(t, []string{source.Dir}, all, all)

			clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 --from "+source.URL+" "+test.filter), 0, test.want...)
			checkBytes(t, []string{source.Dir}, all, test.kept)
		})
	}
}

func TestEraseByUserTakesTheUsersVotes(t *testing.T) {
	t.Parallel()
	const all = "parcel Aardvark Bluebird Chipmunk Dormouse Elephant Flamingo"
	for _, test := range []struct{ filter, kept, want string }{
		{"user_id=voter-4", "parcel Dormouse Elephant Flamingo", "The user gave 3 scores."},
		{"userid=voter-4", "parcel Dormouse Elephant Flamingo", "Erased 3 scores"},
		{"user_id=voter-4 bluebird", "parcel Aardvark Chipmunk Dormouse Elephant Flamingo", "Erased 1 score"},
		{"user_id=voter-4 service=other", "parcel Aardvark Bluebird Dormouse Elephant Flamingo", "gave 1 score."},
		{"user_id=voter-4 status>=400", "parcel Aardvark Bluebird Dormouse Elephant Flamingo", "gave 1 score."},
		{"user_id=Voter-4", all, ""},
		{"session_id=voter-4", all, ""},
		{"user_id=ui", all, ""},
		{"user_id=cli", all, ""},
	} {
		t.Run(test.filter, func(t *testing.T) {
			source := clitest.NewTable(t)
			source.AddChat(1, "What arrived?", "A parcel.")
			source.AddChat(2, "What arrived?", "Nothing.")
			addScore(t, source, 1, "voter-4", "Aardvark", table.ScoreAttached)
			source.MustFlush()
			addScore(t, source, 2, "voter-4", "Bluebird", table.ScoreAttached)
			addScore(t, source, 9, "voter-4", "Chipmunk", table.ScoreWaiting)
			addScore(t, source, 1, "voter-44", "Dormouse, says voter-4", table.ScoreAttached)
			addScore(t, source, 1, "ui", "Elephant", table.ScoreAttached)
			addScore(t, source, 2, "cli", "Flamingo", table.ScoreAttached)

			result := cli.Run(t, "erase --yes --max-delete=99 --allow-anonymous=all --from "+source.URL+" "+test.filter)
			clitest.CheckResult(t, result, 0, test.want)
			checkBytes(t, []string{source.Dir}, all, test.kept)
		})
	}
}

// newServers returns two servers that share their files, and all their directories.
func newServers(t *testing.T) (a, b *clitest.Table, dirs []string) {
	shared := t.TempDir()
	newServer := func(shard int) *clitest.Table {
		return clitest.NewTableWith(t, func(options *db.Options) {
			options.Bucket = clitest.SharedBucket{Storage: objstore.NewDirectory(shared, fsync.None{})}
			options.Servers, options.Shard = 2, shard
		})
	}
	a, b = newServer(0), newServer(1)
	return a, b, []string{shared, a.Dir, b.Dir}
}

// intercept returns the URL of a proxy for a server, which answers with the error of before if there is one.
func intercept(t *testing.T, server *clitest.Table, before func(*http.Request) error) string {
	target, _ := url.Parse(server.URL)
	proxy := httputil.NewSingleHostReverseProxy(target)
	return clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		if err := before(r); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		proxy.ServeHTTP(w, r)
	})
}

func TestEraseReachesScoresOnOtherServers(t *testing.T) {
	t.Parallel()
	const all = "Aardvark Bluebird Chipmunk Dormouse Elephant Flamingo"
	a, b, dirs := newServers(t)
	a.AddExchange(1, "/chat", "A parcel.")
	a.AddExchange(2, "/chat", "Nothing.")
	addScore(t, a, 1, "judge", "Aardvark", table.ScoreAttached)
	a.MustFlush()
	a.AddExchange(3, "/chat", "A parcel.")
	addScore(t, b, 1, "judge", "Bluebird", table.ScoreAttached)
	addScore(t, b, 3, "judge", "Chipmunk", table.ScoreWaiting)
	addScore(t, a, 2, "judge", "Dormouse", table.ScoreAttached)
	addScore(t, b, 2, "judge", "Elephant", table.ScoreAttached)
	addScore(t, a, 9, "judge", "Flamingo", table.ScoreWaiting)
	addScore(t, b, 9, "judge", "Elephant", table.ScoreWaiting)

	var isBroken atomic.Bool
	isBroken.Store(true)
	from := " --from " + a.URL + " --from " + intercept(t, b, func(r *http.Request) error {
		if isBroken.Load() && strings.HasSuffix(r.URL.Path, "/scores/erase") {
			return errors.New("out of order")
		}
		return nil
	})
	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 parcel"+from),
		2, "no matching request was erased", "out of order")

	isBroken.Store(false)
	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 parcel"+from),
		0, "Erased 2 requests", "Erased 2 scores")
	checkBytes(t, dirs, all, "Dormouse Elephant Flamingo")
	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 elephant"+from),
		0, "text is in 2 scores.", "Erased 4 scores")
	checkBytes(t, dirs, all, "")
}

// A score that is attached after the scores were erased would outlive its exchange, and no erasure could find it.
func TestEraseAttachesNoScoreInBetween(t *testing.T) {
	t.Parallel()
	a, b, _ := newServers(t)
	a.AddExchange(1, "/chat", "A parcel.")
	a.MustFlush()
	from := intercept(t, a, func(r *http.Request) error {
		if r.Method == http.MethodDelete {
			addScore(t, b, 1, "judge", "Aardvark", table.ScoreWaiting)
		}
		return nil
	})
	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 parcel --from "+from+" --from "+b.URL),
		0, "Erased 1 request")

	// The hold ends with the command.
	b.AddExchange(2, "/chat", "Nothing.")
	score := table.Score{Exchange: "exchange-2", Name: "helpful", Label: "no", ID: "judge"}
	for states := []table.ScoreState{table.ScoreWaiting}; states[0] != table.ScoreAttached; time.Sleep(time.Millisecond) {
		var err error
		if states, err = b.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEraseWithoutScoresDoesNotLookForThem(t *testing.T) {
	t.Parallel()
	a, b, dirs := newServers(t)
	a.AddExchange(1, "/chat", "A parcel.")
	var selects atomic.Int64 // The counts need four. Preview and erasure each read the matches and their copies.
	from := intercept(t, a, func(r *http.Request) error {
		isSelect := r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/exchanges")
		if (isSelect && selects.Add(1) > 8) || strings.HasSuffix(r.URL.Path, "/scores/erase") {
			return errors.New("needless work")
		}
		return nil
	})
	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 parcel --from "+from+" --from "+b.URL),
		0, "Erased 1 request")
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, "scores")); err == nil {
			t.Errorf("the erasure has created scores in %s", dir)
		}
	}
}

func TestEraseSendsManyExchangesInBatches(t *testing.T) {
	t.Parallel()
	const count = 20
	a, b, dirs := newServers(t)
	metadata := map[string]string{"padding": strings.Repeat("a", table.MaxScoreTargetBytes/(count-2))}
	for n := range count {
		id, now := fmt.Sprint("exchange-", n), time.Now()
		x := table.Exchange{Time: table.NewTimestamp(now), CorrelationID: id, UserID: "1", Metadata: metadata}
		event := table.Event{Kind: table.KindResponse, ID: table.NewDigest(id), Time: now, ReceivedAt: now, Exchange: x}
		event.IsUnpaired = true
		if err := a.Append(t.Context(), &event); err != nil {
			t.Fatal(err)
		}
		addScore(t, b, n, "judge", "Aardvark", table.ScoreWaiting)
	}
	got := cli.Run(t, "erase --yes --where user_id=1 --from "+a.URL+" --from "+b.URL)
	clitest.CheckResult(t, got, 0, "Erased 20 requests", "Erased 20 scores")
	checkBytes(t, dirs, "Aardvark", "")
}

func TestEraseNamesAnUnreadableFileOfScores(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddChat(1, "What arrived?", "A parcel.")
	addScore(t, source, 1, "judge", "Aardvark", table.ScoreAttached)
	source.MustFlush()
	paths, _ := filepath.Glob(filepath.Join(source.Dir, "scores/month=*/*.parquet"))
	if len(paths) != 1 || os.WriteFile(paths[0], []byte("Aardvark"), 0o600) != nil {
		t.Fatalf("cannot damage one of the files %q", paths)
	}
	for range 2 {
		clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 parcel --from "+source.URL), 1, "\n  scores/month=")
	}
}

func TestEraseReachesHalvesOnOtherServers(t *testing.T) {
	t.Parallel()
	const chat = "/v1/chat/completions"
	a, b, dirs := newServers(t)
	a.AddEvent(1, "request", chat, `{"user":"erika","messages":[]}`)
	b.AddEvent(1, "response", chat, "Aardvark")
	b.AddEvent(2, "request", chat, `{"user":"erika","messages":[]}`)
	b.AddEvent(3, "response", chat, "Chipmunk")

	result := cli.Run(t, "erase --yes --where user_id=erika --from "+a.URL+" --from "+b.URL)
	clitest.CheckResult(t, result, 1, "Erased 3 requests", `1 request of service "my-model"`)
	a.AddEvent(2, "response", chat, "Bluebird")
	checkBytes(t, dirs, "erika Aardvark Bluebird Chipmunk", "Chipmunk")
}
