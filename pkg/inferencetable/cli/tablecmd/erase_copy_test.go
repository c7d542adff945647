/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// tokenPattern matches the words of which each body and each version of a score has its own.
var tokenPattern = regexp.MustCompile(`Token\d+X`)

// randomShop has users with chats, hops, replays and votes. Each ID is in some letter case, or a pseudonym.
type randomShop struct {
	*shop
	random *rand.Rand
	keys   []keyFile
	// owners maps each token to the users whose erasure must delete it.
	owners map[string][]string
}

func (s *randomShop) newToken(owners ...string) string {
	token := fmt.Sprintf("Token%dX", len(s.owners))
	s.owners[token] = owners
	return token
}

func (s *randomShop) spell(user string) string {
	spellings := []string{user, strings.ToUpper(user), s.keys[0].Pseudonym(user), s.keys[1].Pseudonym(user)}
	return spellings[s.random.IntN(len(spellings))]
}

func (s *randomShop) pickServer() *clitest.Table {
	return s.servers[s.random.IntN(len(s.servers))]
}

func (s *randomShop) addChat(id, user string, at time.Time, voters []string) {
	rated := []*sidecar{s.gateway}
	if s.random.IntN(4) == 0 { // The two events reach different servers, if there are several.
		request := fmt.Sprintf(`{"user":%q,"messages":[{"role":"user","content":%q}]}`, s.spell(user), s.newToken(user))
		s.gateway.send("request", id, at, request, nil)
		other := *s.gateway
		other.server = s.servers[len(s.servers)-1]
		other.send("response", id, at.Add(time.Second), `"`+s.newToken(user)+`"`, map[string]string{"durationms": "1000"})
		s.gateway.sequence, rated = other.sequence, nil
	} else {
		s.gateway.chat(id, at, time.Second, s.spell(user), s.newToken(user), 1)
	}
	if rated != nil && s.random.IntN(2) == 0 {
		s.model.chat(id, at, time.Millisecond, "", s.newToken(user), 1)
		rated = append(rated, s.model)
	}
	if s.random.IntN(3) == 0 {
		attributes := map[string]string{"derivedfrom": "gateway-" + id}
		s.model.send("request", "replay"+id, at.Add(time.Minute), `"`+s.newToken(user)+`"`, attributes)
		s.model.send("response", "replay"+id, at.Add(time.Minute), "{}", attributes)
	}
	for _, service := range rated {
		for range s.random.IntN(4) {
			voter := voters[s.random.IntN(len(voters))]
			s.vote(service.server, service.service+"-"+id, s.spell(voter), voter, user)
		}
	}
}

// vote stores one or two versions of a score.
func (s *randomShop) vote(server *clitest.Table, exchange, id string, owners ...string) {
	for range 1 + s.random.IntN(2) {
		score := table.Score{Exchange: exchange, Name: "helpful", Value: new(0.1), ID: id, Explanation: s.newToken(owners...)}
		request := table.ScoreRequest{Scores: []table.Score{score}, Await: true}
		if _, err := server.AddScores(s.t.Context(), request); err != nil {
			s.t.Fatal(err)
		}
	}
}

// storedTokens asks the servers for all rows, and for all versions of all scores.
func (s *randomShop) storedTokens() map[string]bool {
	var all bytes.Buffer
	for _, server := range s.servers {
		for x, err := range server.Select(s.t.Context(), table.Query{}) {
			if err != nil {
				s.t.Fatal(err)
			}
			all.WriteString(x.Request + x.Response)
		}
		for version, err := range server.ReadScores(s.t.Context(), table.Filter{Text: "Token"}, scoring.Targets{}) {
			if err != nil {
				s.t.Fatal(err)
			}
			all.WriteString(version.Score().Explanation)
		}
	}
	return findTokens(all.Bytes())
}

func findTokens(text []byte) map[string]bool {
	tokens := make(map[string]bool)
	for _, token := range tokenPattern.FindAll(text, -1) {
		tokens[string(token)] = true
	}
	return tokens
}

func (s *shop) readFiles() map[string]string {
	files := clitest.ReadTree(s.t, s.bucketDir)
	for _, server := range s.servers {
		maps.Copy(files, clitest.ReadTree(s.t, server.Dir))
	}
	return files
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// For each user, the copy has exactly what the erasure removes. A dry run changes no file, and foretells the result.
func TestCopyModel(t *testing.T) {
	users := []string{ada, "bob@example.com", "eve@example.com"}
	keys := []keyFile{newKeyFile(t, "old"), newKeyFile(t, "new")}
	counts := regexp.MustCompile(`Copied (\d+) requests? and (\d+) scores?`)
	for seed := range uint64(*modelSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := &randomShop{newShop(t, 1+int(seed%2)), rand.New(rand.NewPCG(seed, 1)), keys, make(map[string][]string)}
			start := time.Now().Add(-time.Hour)
			for n := range 12 {
				user := users[n%len(users)]
				s.addChat(fmt.Sprint("chat", n), user, start.Add(time.Duration(n)*time.Minute), append(users, "a@judge"))
				s.vote(s.pickServer(), fmt.Sprint("not-logged", n), s.spell(user), user)
				if s.random.IntN(4) == 0 {
					s.pickServer().MustFlush()
				}
			}

			for _, user := range users {
				dryPath, path := filepath.Join(t.TempDir(), "dry"), filepath.Join(t.TempDir(), "copy")
				erase := "erase user_id=" + user + keys[0].flag + keys[1].flag
				before, files := s.storedTokens(), s.readFiles()
				dry := s.run(erase + " --dry-run --copy " + dryPath)
				if !maps.Equal(files, s.readFiles()) {
					t.Error("the dry run has changed a file")
				}
				erased := s.run(erase + " --yes --copy " + path)

				removed, hers := maps.Clone(before), maps.Clone(before)
				after := s.storedTokens()
				maps.DeleteFunc(removed, func(token string, _ bool) bool { return after[token] })
				maps.DeleteFunc(hers, func(token string, _ bool) bool { return !slices.Contains(s.owners[token], user) })
				copied := findTokens(readFile(t, path))
				if len(copied) == 0 || !maps.Equal(copied, removed) || !maps.Equal(copied, hers) {
					t.Errorf("%s:\ncopied  %v\nremoved %v\nhers    %v\n%s", user, copied, removed, hers, erased)
				}
				lines := func(path string) []string { return slices.Sorted(strings.Lines(string(readFile(t, path)))) }
				if !slices.Equal(lines(path), lines(dryPath)) {
					t.Errorf("%s: the dry run has written another copy", user)
				}
				isForetold := dry.Status() == erased.Status() && slices.Equal(anonymousCounts(dry), anonymousCounts(erased))
				if !isForetold || erased.Status() == 2 || strings.Contains(erased.String(), "than copied") {
					t.Fatalf("the dry run:\n%s\nthe erasure:\n%s", dry, erased)
				}
				count := counts.FindStringSubmatch(erased.Stdout)
				clitest.CheckResult(t, erased, erased.Status(), "Erased "+count[2]+" score")
				if len(s.servers) == 1 { // Another server drops the other half of a match without counting it.
					clitest.CheckResult(t, erased, erased.Status(), "Erased "+count[1]+" request")
				}
			}
		})
	}
}

func TestCopyByTextHasTheLinesOfFind(t *testing.T) {
	t.Parallel()
	s, path := newShop(t, 1), filepath.Join(t.TempDir(), "copy.jsonl")
	s.servers[0].AddChat(1, "I am Erika", "<b>Hello</b>")
	s.servers[0].AddChat(2, "I am Wilma", "Hello")
	addScore(t, s.servers[0], 1, "judge", "Erika is polite", table.ScoreAttached)
	addScore(t, s.servers[0], 2, "judge", "Not as polite as Erika", table.ScoreAttached)
	found := s.run("find Erika -o json").Stdout

	clitest.CheckResult(t, s.run("erase Erika --yes --max-delete=2 --copy "+path), 0, "Copied 1 request and 2 scores")
	rest, hasRow := bytes.CutPrefix(readFile(t, path), []byte(found))
	var line struct{ Score table.Score }
	if err := json.Unmarshal(rest, &line); err != nil || !hasRow || line.Score.Explanation != "Not as polite as Erika" {
		t.Errorf("got %s, want %sand the other score", readFile(t, path), found)
	}
	if info, _ := os.Stat(path); runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("got the mode %s", info.Mode())
	}
}

func TestCopyHasTheVotesFromBeforeAChangeOfTeamBy(t *testing.T) {
	t.Parallel()
	before := clitest.NewTable(t)
	before.AddChat(1, "Hello", "Hello")
	before.AddChat(2, "Hi", "Hi")
	addScore(t, before, 2, "1", "Rude", table.ScoreAttached)
	if err := before.Close(); err != nil {
		t.Fatal(err)
	}
	source := clitest.NewTableWith(t, func(options *db.Options) {
		options.TeamBy = "team"
		if err := os.CopyFS(options.Dir, os.DirFS(before.Dir)); err != nil {
			t.Fatal(err)
		}
	})
	erase := "erase user_id=1 team=risk --yes --from " + source.URL + " --copy " + filepath.Join(t.TempDir(), "copy")
	clitest.CheckResult(t, cli.Run(t, erase), 0, "Copied 1 request and 1 score", "Erased 1 score")
}

func TestNothingIsErasedWithoutACompleteCopy(t *testing.T) {
	t.Parallel()
	source, dir := clitest.NewTable(t), t.TempDir()
	source.AddChat(1, "Hello", "Hello")
	path, existing := filepath.Join(dir, "copy"), filepath.Join(dir, "existing")
	if err := os.WriteFile(existing, []byte("earlier"), 0o600); err != nil {
		t.Fatal(err)
	}
	target, _ := url.Parse(source.URL)
	older := clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/scores/read") {
			http.NotFound(w, r)
			return
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	})
	broken := intercept(t, source, func(r *http.Request) error {
		if r.URL.Path == "/api/v1/search" {
			return os.ErrDeadlineExceeded
		}
		return nil
	})

	from := " --from " + source.URL
	for args, want := range map[string]string{
		"--yes --copy " + existing + from:                     "exists",
		"--yes --copy " + filepath.Join(path, "file") + from:  "nothing was erased",
		"--yes --copy " + path + " --from " + older:           "too old",
		"--yes --copy " + path + " --from " + broken:          "nothing was erased",
		"--yes --max-delete=0 --copy " + path + from:          "the limit is 0",
		"--copy " + path + from:                               "confirm on a terminal",
		"--yes --copy=" + from:                                "invalid --copy",
		"--yes --copy --dry-run" + from:                       "invalid --copy",
		"--yes --copy team=sales" + from:                      "invalid --copy",
		"--yes --copy " + path + " --reason --dry-run" + from: "needs a text",
		"--yes --reason --copy=" + path + from:                "needs a text",
	} {
		clitest.CheckResult(t, cli.Run(t, "erase user_id=1 "+args), 2, want)
	}
	checkRows(t, "exchange-1", source)

	files, _ := filepath.Glob(filepath.Join(source.Dir, "requests", "*", "*.parquet"))
	source.AddChat(2, "Hello", "Hello")
	if len(files) != 1 || os.WriteFile(files[0], []byte("corrupt"), 0o600) != nil || source.PurgeCaches(t.Context()) != nil {
		t.Fatalf("cannot corrupt %q", files)
	}
	name := filepath.Base(files[0])
	clitest.CheckResult(t, cli.Run(t, "erase user_id=2 --yes --copy "+path+from), 2, "nothing was erased", name)
	clitest.CheckResult(t, cli.Run(t, "erase user_id=2 --dry-run"+from), 1, "has 1 matching request", name)
	if left := clitest.ReadTree(t, dir); !maps.Equal(left, map[string]string{existing: "earlier"}) {
		t.Errorf("got the files %q", left)
	}
}

func TestErasingMoreThanTheCopyIsAFinding(t *testing.T) {
	t.Parallel()
	for _, arrive := range []func(*clitest.Table){
		func(source *clitest.Table) { source.AddChat(2, "Hello", "Hello") },
		func(source *clitest.Table) { addScore(t, source, 1, "judge", "Late", table.ScoreAttached) },
	} {
		source := clitest.NewTable(t)
		source.AddChat(1, "Hello", "Hello")
		from := intercept(t, source, func(r *http.Request) error {
			if r.Method == http.MethodDelete {
				arrive(source)
			}
			return nil
		})
		erase := "erase team=risk --yes --from " + from + " --copy " + filepath.Join(t.TempDir(), "copy")
		clitest.CheckResult(t, cli.Run(t, erase), 1, "more was erased than copied")
	}
}

func TestDryRunSendsOnlyReads(t *testing.T) {
	t.Parallel()
	s := newShop(t, 2)
	addLinked(t, `
		gate gateway 300 requestid=q
		model llm 100 requestid=q userid=42
		half llm 100 userid=42 only=request`, s.servers...)
	var mu sync.Mutex
	var posts []string
	erase := "erase user_id=42 --dry-run --yes --copy " + filepath.Join(t.TempDir(), "copy")
	for _, server := range s.servers {
		erase += " --from " + intercept(t, server, func(r *http.Request) error {
			mu.Lock()
			defer mu.Unlock()
			if r.Method != http.MethodGet {
				posts = append(posts, r.Method+" "+r.URL.Path)
			}
			return nil
		})
	}
	clitest.CheckResult(t, cli.Run(t, erase), 1, "2 matching requests", "nothing was erased",
		"an outer hop", `1 request of service "gateway"`, "only the erasure itself")
	if posts = slices.Compact(posts); !slices.Equal(posts, []string{"POST /api/internal/scores/read"}) {
		t.Errorf("got the requests %q", posts)
	}
	checkRows(t, "gate half model", s.servers...)
}

func TestCopyHoldsNoBodies(t *testing.T) {
	const rows, bodyBytes = 16, 64 << 10
	s, at := newShop(t, 1), time.Now().Add(-time.Minute)
	body := `"` + strings.Repeat("word ", bodyBytes/5) + `"`
	for n := range rows / 2 {
		id := fmt.Sprint(n)
		s.gateway.send("request", id, at, body, map[string]string{"userid": "42", "unpaired": "true"})
		s.model.send("request", "replay"+id, at, body, map[string]string{"derivedfrom": "gateway-" + id, "unpaired": "true"})
	}
	servers, err := tableclient.ConnectAll(t.Context(), []string{s.servers[0].URL})
	if err != nil {
		t.Fatal(err)
	}

	// A cleanup would run late, but a weak pointer is nil as soon as a collection finds the row unreachable.
	var written []weak.Pointer[table.Exchange]
	out := &erasure.Copy{WriteRow: func(hit table.Hit) error {
		if written = append(written, weak.Make(hit.Exchange)); len(written) < rows {
			return nil
		}
		runtime.GC()
		held := slices.DeleteFunc(written[:rows-1], func(x weak.Pointer[table.Exchange]) bool { return x.Value() == nil })
		if len(held) > 0 {
			t.Errorf("%d earlier rows are still held", len(held))
		}
		return nil
	}}
	whole := erasure.Table{Querier: servers[0], Servers: []erasure.Server{servers[0]}}
	if err := whole.Copy(t.Context(), table.Filter{}.With("user_id", "42"), out); err != nil || out.Exchanges != rows {
		t.Errorf("copied %d rows, with the error %v", out.Exchanges, err)
	}
}
