/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

const ada = "ada@example.com"

type keyFile struct {
	*pseudonym.Key
	secret, flag string
}

func newKeyFile(t *testing.T, word string) keyFile {
	secret, path := strings.Repeat(word, 32), filepath.Join(t.TempDir(), "key")
	key, err := pseudonym.ParseKey([]byte(secret))
	if err := errors.Join(err, os.WriteFile(path, []byte(secret+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	return keyFile{Key: key, secret: secret, flag: " --pseudonym-key-file " + path}
}

// An erasure exits with 0 exactly if it has all keys of its field, and then leaves nothing of hers. It never deletes
// another person's row.
func TestEraseByPseudonymsModel(t *testing.T) {
	t.Parallel()
	keys := []keyFile{newKeyFile(t, "old"), newKeyFile(t, "new")}
	for seed := range uint64(16) {
		random := rand.New(rand.NewPCG(seed, 0))
		field := [][2]string{
			{"user_id", "userid"}, {"session_id", "sessionid"}, {"customer", "customer"}, {"id", "requestid"},
		}[seed/2%4]
		s, flags := newShop(t, 1+int(seed%2)), ""
		isGiven := []bool{random.IntN(3) > 0, random.IntN(3) > 0, true} // The last stands for no pseudonym.
		for i, key := range keys {
			if isGiven[i] {
				flags += key.flag
			}
		}
		var lines, kept, missing []string
		for n := range 8 {
			id, person, i := fmt.Sprint("row", n), []string{ada, "bob"}[random.IntN(2)], random.IntN(3)
			if person != ada || !isGiven[i] {
				kept = append(kept, id)
			}
			if !isGiven[i] {
				missing = append(missing, "--allow-missing-key "+keys[i].ID())
			}
			if i < len(keys) {
				person = keys[i].Pseudonym(person)
			}
			lines = append(lines, fmt.Sprintf("%s llm 100 %s=%s", id, field[1], person))
		}
		addLinked(t, strings.Join(lines[:4], "\n"), s.servers...)
		s.servers[0].MustFlush()
		addLinked(t, strings.Join(lines[4:], "\n"), s.servers...)

		erase := "erase --yes " + field[0] + "=" + ada + flags
		clitest.CheckResult(t, s.run(erase), min(len(missing), 1), missing...)
		checkRows(t, strings.Join(kept, " "), s.servers...)
		clitest.CheckResult(t, s.run(erase+" "+strings.Join(missing, " ")), 0)
	}
}

func TestMissingKeysCountOnlyInTheScope(t *testing.T) {
	t.Parallel()
	key, other := newKeyFile(t, "risk"), newKeyFile(t, "sales")
	source := clitest.NewTableWith(t, func(options *db.Options) { options.TeamBy = "team" })
	addLinked(t, fmt.Sprintf(`
		a llm 100 team=risk userid=%s sessionid=%s
		b chat 100 team=sales userid=%s
		c game 100 team=games userid=psn_player`, key.Pseudonym("bob"), key.Pseudonym("s"), other.Pseudonym("bob")), source)
	for _, test := range []struct {
		args   string
		status int
		output string
	}{
		{"user_id=ada team=risk", 1, "the key " + key.ID()},
		{"user_id=ada session_id=s team=risk", 1, "the key " + key.ID()},
		{"user_id=ada team=risk" + other.flag, 1, "the key " + key.ID()},
		{"user_id=ada" + key.flag, 1, "the key " + other.ID()},
		{"user_id=ada team=risk" + key.flag, 0, ""},
		{"user_id=ada service=llm" + key.flag, 0, ""},
		{"user_id=ada team=games", 0, ""},
		{"user_id=ada namespace=bank", 0, ""},
		{"user_id=ada --until 1h", 0, ""},
		{"user_id=" + key.Pseudonym("ada"), 0, ""},
		{"user_id=ada user_id=bob" + key.flag, 2, "several values"},
		{"user_id=" + key.Pseudonym("ada") + " user_id=" + key.Pseudonym("bob"), 2, "several values"},
		{"--allow-missing-key user_id=ada team=risk", 2, "8 digits"},
		{"--max-delete=9 ada" + key.flag, 2, "needs a condition"},
		{"user_id=ada --pseudonym-key-file " + os.DevNull, 2, "at least 32"},
	} {
		clitest.CheckResult(t, cli.Run(t, "erase --yes --from "+source.URL+" "+test.args), test.status, test.output)
	}
	checkRows(t, "a b c", source)
}

func TestEraseInAPseudonymizedTeam(t *testing.T) {
	t.Parallel()
	key := newKeyFile(t, "key")
	source := clitest.NewTableWith(t, func(options *db.Options) { options.TeamBy = "team" })
	addLinked(t, "before llm 100 team=risk\nafter llm 100 team="+key.Pseudonym("risk")+"\nother llm 100 team=sales", source)
	erase := "erase --yes team=risk --from " + source.URL
	clitest.CheckResult(t, cli.Run(t, erase), 1, "Erased 1 ", key.ID())
	clitest.CheckResult(t, cli.Run(t, erase+key.flag), 0, "Erased 1 ")
	checkRows(t, "other", source)
}

func TestEraseByPseudonymTakesLinksVotesAndLateEvents(t *testing.T) {
	t.Parallel()
	old, key := newKeyFile(t, "old"), newKeyFile(t, "new")
	for _, servers := range []int{1, 2} {
		s, at := newShop(t, servers), time.Now().Add(-time.Minute)
		s.gateway.chat("hers", at, time.Second, key.Pseudonym(ada), "Aardvark", 1) // Only the body has the user.
		s.model.chat("hers", at, time.Millisecond, "", "Aardvark", 1)
		s.servers[0].AddChat(1, "Dormouse", "Hello")

		clitest.CheckResult(t, s.run("erase --yes userid=nobody --allow-anonymous=all"), 1, key.ID())
		from := ""
		for _, server := range s.servers {
			from += " --from " + intercept(t, server, func(r *http.Request) error {
				if dump, _ := httputil.DumpRequest(r, true); strings.Contains(string(dump), key.secret) {
					t.Errorf("%s has the key", r.URL.Path)
				}
				return nil
			})
		}
		erased := cli.Run(t, "erase --yes namespace=shop user_id="+ada+old.flag+key.flag+from)
		clitest.CheckResult(t, erased, 0, "Erased 2 requests")
		for n, user := range []string{ada, old.Pseudonym(ada), key.Pseudonym(ada), key.Pseudonym("bob")} {
			s.gateway.chat(fmt.Sprint("late", n), at, time.Second, user, "Hello", 1)
		}
		checkRows(t, "exchange-1 gateway-late3", s.servers...)

		addScore(t, s.servers[0], 9, ada, "Bluebird", table.ScoreWaiting)
		addScore(t, s.servers[0], 9, key.Pseudonym(ada), "Chipmunk", table.ScoreWaiting)
		clitest.CheckResult(t, cli.Run(t, "erase --yes user_id="+ada+key.flag+from), 0, "Erased 2 scores")
		checkBytes(t, []string{s.bucketDir, s.servers[0].Dir}, "Aardvark Bluebird Chipmunk Dormouse", "Dormouse")
	}
}

func TestFindTakesTheRealValue(t *testing.T) {
	t.Parallel()
	old, key, source := newKeyFile(t, "old"), newKeyFile(t, "new"), clitest.NewTable(t)
	var lines []string
	for n, user := range []string{ada, old.Pseudonym(ada), key.Pseudonym(ada), key.Pseudonym("bob")} {
		lines = append(lines, fmt.Sprintf("row%d llm 100 userid=%s", n, user))
	}
	addLinked(t, strings.Join(lines, "\n"), source)
	source.MustFlush()
	for _, from := range []string{source.URL, source.Dir} {
		for args, want := range map[string][]string{
			"user_id=" + ada + old.flag + key.flag:  {"3 of 3"},
			"userid=" + ada + key.flag:              {"2 of 2", "these keys: " + old.ID() + "\n"},
			"user_id=Ada@Example.com" + key.flag:    {"2 of 2"},
			"user_id!=" + ada + old.flag + key.flag: {"1 of 1"},
			"user_id=(any)" + key.flag:              {"4 of 4"},
			"user_id=" + ada:                        {"1 of 1", old.ID(), key.ID()},
			"user_id!=" + ada:                       {"3 of 3", old.ID(), key.ID()},
			"user_id=bob":                           {"No request matches", key.ID()},
		} {
			clitest.CheckResult(t, cli.Run(t, "find --from "+from+" "+args), 0, want...)
		}
	}
}

func TestQueriesWarnOfPseudonyms(t *testing.T) {
	t.Parallel()
	key := newKeyFile(t, "key")
	source := clitest.NewTableWith(t, func(options *db.Options) { options.TeamBy = "team" })
	for n, user := range []string{"42", key.Pseudonym("42"), key.Pseudonym("43"), "42"} {
		model := sidecar{t: t, server: source, service: "llm", agent: fmt.Sprint(n), isLost: func() bool { return false }}
		attributes := map[string]string{"userid": user, "team": []string{"risk", "sales"}[n/3]}
		model.send("request", model.agent, time.Now(), `{"messages":[{"role":"user","content":"`+model.agent+`"}]}`, attributes)
		model.send("response", model.agent, time.Now(), `{"choices":[{"message":{"content":"Ho"}}]}`, attributes)
	}
	output := filepath.Join(t.TempDir(), "chats.jsonl")
	for command, withKey := range map[string]string{
		"find": "3 of 3", "usage -o json": `"requests":3`, "export -o " + output: "from 3 requests",
	} {
		for args, isWarned := range map[string]bool{
			"user_id=42": true, "user_id=42 team=risk": true,
			"user_id=42 team=sales": false, "user_id=(any)": false, "team=risk": false, "user_id=42" + key.flag: false,
		} {
			got := cli.Run(t, command+" --from "+source.URL+" "+args)
			if got.Status() != 0 || strings.Contains(got.Stderr, "pseudonyms") != isWarned {
				t.Errorf("%s %s: want a warning: %t, got %s", command, args, isWarned, got)
			}
		}
		clitest.CheckResult(t, cli.Run(t, command+" user_id=42 --from "+source.URL+key.flag), 0, withKey)
	}
	without := "usage -o json --without user_id=42 --from " + source.URL
	clitest.CheckResult(t, cli.Run(t, without), 0, `"requests":2`, key.ID())
	clitest.CheckResult(t, cli.Run(t, without+key.flag), 0, `"requests":1`)

	for path, isWarned := range map[string]bool{
		"/total?user_id=42&_live=true": true, "/usage?user_id=42": true,
		"/total?user_id=42&_live=poll": false, "/total?user_id=42&team=sales": false,
	} {
		status, page := clitest.Get(t, source.URL+path)
		isLive := strings.Contains(path, "_live")
		if status != http.StatusOK || strings.Contains(string(page), "keys: "+key.ID()) != isWarned ||
			strings.Contains(string(page), "_live=poll") != isLive {
			t.Errorf("%s: want a warning: %t, got %d and %.2000s", path, isWarned, status, page)
		}
	}
}

func TestEraseByAnAddressFailsBesidePseudonyms(t *testing.T) {
	t.Parallel()
	key, other := newKeyFile(t, "key"), newKeyFile(t, "other")
	hers, his := key.Pseudonym(ada), key.Pseudonym("bob@example.com")
	for _, servers := range []int{1, 2} {
		for _, test := range []struct {
			attributes, args string
			status           int
		}{
			{"userid=" + hers, ada, 1},
			{"userid=" + hers, "Ada@Example.com" + key.flag, 1},
			{"userid=" + hers, ada + other.flag, 1},
			{"userid=" + his, ada, 1},
			{"customer=" + hers, ada, 1},
			{"customer=" + hers, ada + key.flag, 1},
			{"userid=" + his, ada + key.flag, 0},
			{"userid=" + hers + " email=" + ada, ada + key.flag, 0}, // The erasure deletes that row.
			{"userid=" + hers, ada + " --allow-missing-key " + key.ID(), 0},
			{"userid=" + hers, ada + " --allow-missing-key " + key.ID() + key.flag, 0},
			{"userid=" + hers, ada + " namespace=bank", 0},
			{"userid=" + hers, "Lovelace", 0},
			{"userid=psn_player", ada, 0},
		} {
			s := newShop(t, servers)
			addLinked(t, "a llm 100 "+test.attributes, s.servers...)
			clitest.CheckResult(t, s.run("erase --dry-run "+test.args), test.status)
			got := s.run("erase --yes --max-delete=9 --reason it " + test.args)
			clitest.CheckResult(t, got, test.status)
			if strings.Contains(got.Stdout, "user_id=") != (test.status == 1) {
				t.Errorf("%+v: want the command by user only with status 1, got %s", test, got)
			}
			if servers == 1 && s.isListedAsComplete("it") != (test.status == 0) {
				t.Errorf("%+v: the list of erasures disagrees with the status", test)
			}
		}
	}

	s := newShop(t, 1)
	addLinked(t, "a llm 100 userid="+hers+"\nb llm 100 userid="+his, s.servers...)
	byText := "erase --yes --max-delete=9 --since 1h " + ada + key.flag
	followCommands(t, s.run(byText))
	clitest.CheckResult(t, s.run(byText), 0)
	checkRows(t, "b", s.servers...)
}

func TestEraseByAnAddressFailsBesideHerVotes(t *testing.T) {
	t.Parallel()
	key, s := newKeyFile(t, "key"), newShop(t, 1)
	addLinked(t, "a llm 100 userid="+key.Pseudonym(ada)+" email="+ada+"\nexchange-1 shop 100 userid=bob", s.servers...)
	addScore(t, s.servers[0], 1, key.Pseudonym("eve@example.com"), "Polite", table.ScoreAttached)
	byText := "erase --yes --max-delete=9 " + ada + key.flag
	clitest.CheckResult(t, s.run(byText+" --dry-run"), 0)

	addScore(t, s.servers[0], 1, key.Pseudonym(ada), "Rude", table.ScoreAttached)
	clitest.CheckResult(t, s.run(byText), 1, "user_id="+ada)
	clitest.CheckResult(t, s.run("erase --yes user_id="+ada+key.flag), 0, "Erased 1 score")
	clitest.CheckResult(t, s.run(byText), 0)
}

// groupCounter counts the groups that a table returns. With isOld, it refuses what a server of 0.5 does.
type groupCounter struct {
	table.Querier
	groups int
	isOld  bool
}

func (c *groupCounter) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	if c.isOld && len(query.Filter.Comparisons) > 0 {
		return table.Aggregation{}, table.Invalidf("cannot compare an attribute")
	}
	result, err := c.Querier.Aggregate(ctx, query)
	c.groups += len(result.Groups)
	return result, err
}

func TestSearchForMissingKeysFetchesFewValues(t *testing.T) {
	t.Parallel()
	const rows = 150
	common, rare, source := newKeyFile(t, "common"), newKeyFile(t, "rare"), clitest.NewTable(t)
	lines := "z llm 100 order=psn_player customer=" + rare.Pseudonym("z")
	for n := range rows {
		lines += fmt.Sprintf("\nr%d llm 100 order=%[1]d customer=%s", n, common.Pseudonym(fmt.Sprint(n)))
	}
	addLinked(t, lines, source)
	servers, err := tableclient.ConnectAll(t.Context(), []string{source.URL})
	if err != nil {
		t.Fatal(err)
	}
	both := slices.Sorted(slices.Values([]string{common.ID(), rare.ID()}))
	for field, want := range map[string][]string{"order": nil, "customer": both, "metadata.customer": both} {
		for _, isOld := range []bool{false, true} {
			counter := &groupCounter{Querier: servers[0], isOld: isOld}
			got, err := erasure.Table{Querier: counter}.FindMissingKeys(t.Context(), table.Filter{}.With(field, "7"), nil)
			if isOld {
				// The erasure must fail, because it would otherwise miss the rows of a key.
				if err == nil {
					t.Errorf("%s: got %q and %v from a server that refuses the search", field, got, err)
				}
			} else if err != nil || !slices.Equal(got, want) || counter.groups > rows {
				t.Errorf("%s, old: %t: got %q from %d groups and %v, want %q", field, isOld, got, counter.groups, err, want)
			}
		}
	}
}

func TestEraseOfAnAddressIgnoresCase(t *testing.T) {
	t.Parallel()
	s, at := newShop(t, 1), time.Now().Add(-time.Minute)
	s.servers[0].AddChat(1, "Hello", "Hello")
	for n, user := range []string{"Ada@example.com", "ADA@EXAMPLE.COM", "ada@example.org"} {
		s.gateway.chat(fmt.Sprint(n), at, time.Second, user, "Hello", 1)
		addScore(t, s.servers[0], 1, user, "", table.ScoreAttached)
		addScore(t, s.servers[0], 9, user, "", table.ScoreWaiting)
	}
	s.servers[0].MustFlush()
	clitest.CheckResult(t, s.run("erase --yes user_id=aDa@example.com"), 0, "Erased 2 requests", "Erased 4 scores")
	s.gateway.chat("late", at, time.Second, "adA@example.com", "Hello", 1)
	checkRows(t, "exchange-1 gateway-2", s.servers...)
}

func TestAPINamesMissingKeys(t *testing.T) {
	t.Parallel()
	key, source := newKeyFile(t, "key"), clitest.NewTable(t)
	addLinked(t, "a llm 100 userid="+key.Pseudonym(ada)+"\nb llm 100 userid="+key.Pseudonym("bob"), source)
	for _, test := range []struct {
		options    string
		isComplete bool
	}{{"", false}, {"&_allow_missing_key=" + key.ID(), true}, {"&user_id=" + key.Pseudonym(ada), true}} {
		target := source.URL + "/api/v1/exchanges?user_id=" + url.QueryEscape(ada) + test.options
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodDelete, target, nil)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		isNamed := strings.Contains(string(body), `"missing_keys":["`+key.ID()+`"]`)
		hasRemains := strings.Contains(string(body), `"remains":["requests with pseudonyms of the key `+key.ID())
		if response.StatusCode != http.StatusOK || isNamed == test.isComplete || hasRemains != isNamed {
			t.Errorf("%s: got %s and %s", target, response.Status, body)
		}
	}
	checkRows(t, "b", source)
}

func TestRowsWhoseAttributeWasDroppedWithoutAKeyAreAnonymous(t *testing.T) {
	t.Parallel()
	for field, attribute := range map[string]string{"customer": "customer", "request_id": "requestid", "id": "clientrequestid"} {
		key, s := newKeyFile(t, "key"), newShop(t, 1)
		for id, changed := range map[string]string{"dropped": attribute + ",data", "none": "data"} {
			s.model.send("request", id, time.Now(), "{}", map[string]string{"sidenotepseudonyms": changed, attribute: ""})
		}
		s.gateway.send("request", "hers", time.Now(), "{}", map[string]string{attribute: key.Pseudonym(ada)})
		erase := "erase --yes " + field + "=" + ada + key.flag
		clitest.CheckResult(t, s.run(erase), 1, "Erased 1 request", `1 request of service "llm"`)
		clitest.CheckResult(t, s.run(erase+" --allow-anonymous=llm"), 0)
	}
}

func TestMaskedUserOfASidecarWithoutAKeyIsAnonymous(t *testing.T) {
	t.Parallel()
	source := clitest.NewServerWith(t, func(options *embedded.Options) { options.Redact.Values = []string{"email"} })
	model := sidecar{t: t, server: source, service: "llm", agent: "llm", isLost: func() bool { return false }}
	// The table's own redaction changes the request, and must not take the mask for the user.
	request := `{"model":"m","user":"***","messages":[{"role":"user","content":"Write to bob@example.com"}]}`
	model.send("request", "1", time.Now(), request, map[string]string{"sidenotepseudonyms": "data,userid"})
	model.send("response", "1", time.Now(), "{}", nil)
	erase := "erase --yes user_id=" + ada + " --from " + source.URL
	if got := anonymousCounts(cli.Run(t, erase)); !slices.Equal(got, []string{`1 request of service "llm" in namespace "shop"`}) {
		t.Errorf("got the anonymous rows %q, want one", got)
	}
	clitest.CheckResult(t, cli.Run(t, erase+" --allow-anonymous=llm"), 0)
}
