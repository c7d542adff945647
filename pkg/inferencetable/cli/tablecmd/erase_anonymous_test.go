/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var modelSeeds = flag.Int("model-seeds", 4, "number of random histories that TestModel tries for each kind of loss")

// sidecar numbers the events of one service, and delivers those that are not lost.
type sidecar struct {
	t              *testing.T
	server         *clitest.Table
	service, agent string
	sequence       int
	// isLost is asked once for each event of an exchange.
	isLost func() bool
}

func (s *sidecar) send(kind, id string, at time.Time, body string, attributes map[string]string) {
	s.sequence++
	if kind != "report" && s.isLost() {
		return
	}
	event := cloudevents.New()
	event.SetID(fmt.Sprint(s.agent, s.sequence))
	event.SetSource(s.service)
	event.SetSubject("/v1/chat/completions")
	event.SetType("io.kubeflow.serving.inference." + kind)
	event.SetTime(at)
	event.SetExtension("namespace", "shop")
	event.SetExtension("correlationid", s.service+"-"+id)
	event.SetExtension("requestid", id)
	event.SetExtension("agentinstance", s.agent)
	event.SetExtension("agentsequence", fmt.Sprintf("%012d", s.sequence))
	event.SetDataContentType("application/json")
	for name, value := range attributes {
		switch name {
		case "subject":
			event.SetSubject(value)
		case "datacontenttype":
			event.SetDataContentType(value)
		default:
			event.SetExtension(name, value)
		}
	}
	event.DataEncoded = []byte(body)
	if err := s.server.Handler.Ingest(s.t.Context(), &event); err != nil {
		s.t.Fatal(err)
	}
}

// chat logs one exchange. Only the request's body names the user, but both bodies contain the secret.
func (s *sidecar) chat(id string, at time.Time, duration time.Duration, user, secret string, sampledRate int) {
	attributes := map[string]string{}
	if sampledRate > 1 {
		attributes["sampledrate"] = fmt.Sprint(sampledRate)
	}
	request := fmt.Sprintf(`{"model":"m","user":%q,"messages":[{"role":"user","content":%q}]}`, user, secret)
	s.send("request", id, at, request, attributes)
	attributes["durationms"] = fmt.Sprint(duration.Milliseconds())
	s.send("response", id, at.Add(duration), fmt.Sprintf(`{"text":%q}`, secret), attributes)
}

// shop is a gateway whose requests name their users, a model behind it whose requests name nobody, and an unrelated
// service that never has users.
type shop struct {
	t                     *testing.T
	servers               []*clitest.Table
	bucketDir             string
	gateway, model, fraud *sidecar
}

func newShop(t *testing.T, servers int) *shop {
	s := &shop{t: t, servers: []*clitest.Table{clitest.NewTable(t)}}
	s.bucketDir = s.servers[0].Dir
	if servers == 2 {
		a, b, dirs := newServers(t)
		s.servers, s.bucketDir = []*clitest.Table{a, b}, dirs[0]
	}
	start := func(service string, server int) *sidecar {
		return &sidecar{
			t: t, server: s.servers[server%servers], service: service, agent: service, isLost: func() bool { return false },
		}
	}
	s.gateway, s.model, s.fraud = start("gateway", 0), start("llm", 1), start("fraud", 0)
	return s
}

func (s *shop) run(commandLine string) clitest.Result {
	for _, server := range s.servers {
		commandLine += " --from " + server.URL
	}
	return cli.Run(s.t, commandLine)
}

// count counts each row once, although the servers share their files.
func (s *shop) count(filter table.Filter) int {
	ids := make(map[string]bool)
	for _, server := range s.servers {
		for x, err := range server.Select(s.t.Context(), table.Query{Filter: filter}) {
			if err != nil {
				s.t.Fatal(err)
			}
			ids[x.CorrelationID] = true
		}
	}
	return len(ids)
}

var printedCommand = regexp.MustCompile(`(?m)^  sidenote (erase .*)$`)

// followCommands runs the commands that an erasure has printed. Their rows can be linked to one another.
func followCommands(t *testing.T, result clitest.Result) {
	for _, match := range printedCommand.FindAllStringSubmatch(result.String(), -1) {
		clitest.CheckResult(t, cli.Run(t, strings.ReplaceAll(match[1], "'", "")+" --yes --allow-linked"), 0)
	}
}

// TestModel loses random events of two hops. No erasure may exit with 0 while a row of its user remains, and
// neither the erasure nor a command that it prints may delete a row of another user.
func TestModel(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		gatewayLoss, modelLoss float64
		sampledRate            int
		// isForwarded means that every request names its user, so that only a loss leaves an anonymous row.
		isForwarded bool
		// step separates the requests. The last one is a minute old, so the gaps of a short step are still in flight.
		step time.Duration
	}{
		"forwarded":          {isForwarded: true, sampledRate: 1, step: time.Hour},
		"forwarded and lost": {isForwarded: true, gatewayLoss: 0.05, modelLoss: 0.05, sampledRate: 1, step: time.Hour},
		"complete":           {sampledRate: 1, step: 2 * time.Hour},
		"lost by the model":  {modelLoss: 0.2, sampledRate: 1, step: 2 * time.Hour},
		"rare losses":        {gatewayLoss: 0.03, modelLoss: 0.03, sampledRate: 1, step: 2 * time.Hour},
		"frequent losses":    {gatewayLoss: 0.4, modelLoss: 0.2, sampledRate: 1, step: 2 * time.Hour},
		"losses in flight":   {gatewayLoss: 0.2, modelLoss: 0.2, sampledRate: 1, step: 5 * time.Second},
		"sampled separately": {sampledRate: 2, step: 2 * time.Hour},
	}
	seeds := *modelSeeds
	if testing.Short() {
		seeds = 1
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const requests = 40
			var erasuresWithRemains int
			for seed := range seeds {
				random := rand.New(rand.NewPCG(uint64(seed), 90))
				s := newShop(t, 1+seed%2)
				s.gateway.isLost = func() bool { return random.Float64() < test.gatewayLoss }
				s.model.isLost = func() bool { return random.Float64() < test.modelLoss }
				s.fraud.isLost = func() bool { return random.IntN(4) == 0 }
				for i := range requests {
					at := time.Now().Add(-time.Minute - time.Duration(requests-1-i)*test.step)
					id, user := fmt.Sprint("q", i), []string{"ada", "bob", "eve", ""}[random.IntN(4)]
					var forwarded string
					if test.isForwarded {
						user = cmp.Or(user, "joe")
						forwarded = user
					}
					if random.IntN(test.sampledRate) == 0 {
						s.gateway.chat(id, at, 300*time.Millisecond, user, "secret of "+user, test.sampledRate)
					}
					if random.IntN(test.sampledRate) == 0 {
						s.model.chat(id, at.Add(50*time.Millisecond), 100*time.Millisecond,
							forwarded, "secret of "+user, test.sampledRate)
					}
					if !test.isForwarded {
						s.fraud.chat(fmt.Sprint("f", i), at, time.Millisecond, "", "features", 1)
					}
				}
				secrets, unrelated := table.Filter{Text: "secret of ada"}, table.Filter{}.With("service", "fraud")
				countOthers := func() int {
					return s.count(unrelated) + s.count(table.Filter{Text: "secret of"}) - s.count(secrets)
				}
				otherRows := countOthers()

				first := s.run("erase user_id=ada --reason first --yes")
				remains := s.count(secrets)
				erasuresWithRemains += min(remains, 1)
				namesAllUsers := test.isForwarded && test.modelLoss == 0
				if (first.Status() == 0 && remains > 0) || (namesAllUsers && first.Status() != 0) || first.Status() > 1 {
					t.Fatalf("seed %d: %d rows of the user remain after:\n%s", seed, remains, first)
				}
				if got := s.isListedAsComplete("first"); got != (first.Status() == 0) {
					t.Fatalf("seed %d: the list of erasures has complete=%t after:\n%s", seed, got, first)
				}

				second := s.run("erase user_id=ada --yes")
				if !slices.Equal(anonymousCounts(first), anonymousCounts(second)) {
					t.Fatalf("seed %d: the counts differ between\n%s\nand\n%s", seed, first, second)
				}
				followCommands(t, first)
				if got := countOthers(); got != otherRows {
					t.Fatalf("seed %d: %d of %d rows of others remain after following\n%s", seed, got, otherRows, first)
				}
			}
			if losesGatewayRows := test.gatewayLoss > 0.1 || test.sampledRate > 1; losesGatewayRows && erasuresWithRemains == 0 {
				t.Error("no erasure has left a row, so nothing was tested")
			}
		})
	}
}

// isListedAsComplete reports whether the journal calls any erasure complete that has a reason, and has accepted
// exactly some services.
func (s *shop) isListedAsComplete(reason string, accepted ...string) bool {
	names, _ := filepath.Glob(filepath.Join(s.bucketDir, "_journal/removals/*/*.json"))
	for _, name := range names {
		var entries []struct {
			Reason  string
			Outcome struct {
				Complete bool
				Accepted []string `json:"allowed_anonymous"`
			}
		}
		content, err := os.ReadFile(name)
		if err != nil || json.Unmarshal(content, &entries) != nil {
			s.t.Fatalf("cannot read %s: %v", name, err)
		}
		for _, entry := range entries {
			if entry.Reason == reason && entry.Outcome.Complete && slices.Equal(entry.Outcome.Accepted, accepted) {
				return true
			}
		}
	}
	return false
}

func anonymousCounts(result clitest.Result) []string {
	return regexp.MustCompile(`\d+ requests? of service .*`).FindAllString(result.String(), -1)
}

func TestEraseCountsAnonymousRows(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 2} {
		s := newShop(t, servers)
		at := time.Now().Add(-2 * time.Hour)
		s.gateway.chat("linked", at, time.Second, "ada", "question", 1)
		s.gateway.chat("other", at, time.Second, "bob", "question", 1)
		for _, id := range []string{"linked", "other", "direct"} {
			s.model.chat(id, at, time.Millisecond, "", "question", 1)
		}
		s.fraud.chat("payment", at, time.Millisecond, "", "features", 1)

		const model = `2 requests of service "llm" in namespace "shop"`
		for _, step := range []struct {
			args   string
			status int
			output string
		}{
			{"user_id=ada", 1, model},
			{"user_id=ada service=gateway", 1, model},
			{"session_id=s", 1, `1 request of service "gateway"`},
			{"user_id=ada namespace=bank", 0, "Erased 0"},
			{"user_id=ada --since 1h", 0, "Erased 0"},
			{"user_id=ada --until 3h", 0, "Erased 0"},
			{"user_id=ada --allow-anonymous llm", 1, model + " (accepted)"},
			{"user_id=ada --allow-anonymous llm,fraud --reason both", 0, model},
			{"user_id=ada --allow-anonymous all", 0, model},
			{"--allow-anonymous user_id=ada namespace=shop", 2, "name a service"},
			{"--allow-anonymous Erika namespace=shop", 2, "only an erasure by user_id"},
		} {
			clitest.CheckResult(t, s.run("erase --yes "+step.args), step.status, step.output)
		}
		checkRows(t, "fraud-payment gateway-other llm-direct llm-other", s.servers...)
		if !s.isListedAsComplete("both", "llm", "fraud") {
			t.Error("the list of erasures lacks the accepted services")
		}
	}
}

func TestEraseRefusesNegations(t *testing.T) {
	t.Parallel()
	s := newShop(t, 1)
	for _, filter := range []string{"service=llm user_id!=(any)", "service=llm user_id!=42", "service=llm status!=(any)"} {
		clitest.CheckResult(t, s.run("erase --yes "+filter), 2, "refusing to erase by")
	}
}

func TestEraseByTextCountsATurnThatLostTheMatch(t *testing.T) {
	t.Parallel()
	s := newShop(t, 1)
	at := time.Now().Add(-time.Minute)
	// A shortened turn is linked by its last two answers, so they must be long, and differ.
	answer := func(n int) string {
		return fmt.Sprintf(`{"role":"assistant","content":"Thank you for the detail number %d. Please go on."}`, n)
	}
	for i, turn := range []struct{ questions, omitted string }{
		{"Hello", ""},
		{"Hello Refund", ""},
		{"Hello Refund Erika", ""},
		{"Hello Refund Erika Thanks", ""},
		{"Hello _ Erika Thanks Later", "history"},
		{"Hello _ _ Thanks Later Goodbye", "history"},
	} {
		var messages []string
		for n, question := range strings.Fields(turn.questions) {
			if question != "_" {
				messages = append(messages, fmt.Sprintf(`{"role":"user","content":%q}`, question), answer(n))
			}
		}
		at = at.Add(time.Second)
		request := `{"model":"m","messages":[` + strings.Join(messages[:len(messages)-1], ",") + `]}`
		s.model.send("request", fmt.Sprint(i), at, request, map[string]string{"omitted": turn.omitted})
		s.model.send("response", fmt.Sprint(i), at, `{"choices":[{"message":`+answer(i)+`}]}`, nil)
	}
	clitest.CheckResult(t, s.run("erase Erika"), 2, "keeps and lists 3 linked", "nothing was erased")

	command := regexp.MustCompile(`find --from .*`).FindString(s.run("erase Erika --yes --max-delete=99").String())
	found := cli.Run(t, strings.ReplaceAll(command, "'", ""))
	clitest.CheckResult(t, found, 0, "Goodbye")
	if strings.Contains(found.String(), "Later") {
		t.Errorf("%s shows the shortened turn that has the text:\n%s", command, found)
	}
}

func TestEraseByTextNamesTheOtherTurns(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 2} {
		s := newShop(t, servers)
		at := time.Now().Add(-time.Minute)
		s.model.chat("stranger", at, time.Millisecond, "", "Hello", 1)
		const answer = `{"role":"assistant","content":"Go on"}`
		var history string
		for i, text := range []string{"I was charged twice", "I live in Elm Lane", "I am Erika"} {
			at = at.Add(time.Second)
			history += fmt.Sprintf(`{"role":"user","content":%q}`, text)
			s.model.send("request", fmt.Sprint(i), at, `{"model":"m","messages":[`+history+`]}`, nil)
			s.model.send("response", fmt.Sprint(i), at, `{"choices":[{"message":`+answer+`}]}`, nil)
			history += "," + answer + ","
		}
		clitest.CheckResult(t, s.run("erase Erika"), 2, "keeps and lists 2 linked", "nothing was erased")

		erased := s.run("erase Erika --yes --max-delete=99")
		clitest.CheckResult(t, erased, 1, "an earlier turn of a conversation without a session ID")
		command := regexp.MustCompile(`find --from .*`).FindString(erased.String())
		found := cli.Run(t, strings.ReplaceAll(command, "'", ""))
		clitest.CheckResult(t, found, 0, "charged twice", "Elm Lane")
		if strings.Contains(found.String(), "Hello") {
			t.Errorf("%s shows another conversation:\n%s", command, found)
		}
	}
}

func TestEraseByUserNamesTheAnonymousRowsOfItsTraces(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 2} {
		for _, identity := range []string{"user_id=42", "session_id=s42"} {
			s := newShop(t, servers)
			at := time.Now().Add(-time.Minute)
			for i, row := range []struct {
				sidecar           *sidecar
				trace, user, text string
			}{
				{s.gateway, "a", "42", "I live in Elm Lane"},
				{s.model, "a", "", "List the facts in: I live in Elm Lane"},
				{s.gateway, "a", "43", "A letter of the same job"},
				{s.model, "b", "", "Opening hours"},
			} {
				at = at.Add(time.Second)
				attributes := map[string]string{"traceparent": fmt.Sprintf("00-%s-%016d-01", strings.Repeat(row.trace, 32), i+1)}
				if row.user != "" {
					attributes["userid"], attributes["sessionid"] = row.user, "s"+row.user
				}
				body := fmt.Sprintf(`{"model":"m","messages":[{"role":"user","content":%q}]}`, row.text)
				row.sidecar.send("request", fmt.Sprint(i), at, body, attributes)
				attributes["durationms"] = "1"
				row.sidecar.send("response", fmt.Sprint(i), at, `{"choices":[]}`, attributes)
			}

			erased := s.run("erase --yes " + identity)
			clitest.CheckResult(t, erased, 1, "keeps 1 anonymous request of the matched traces", "Erased 1 request")
			command := regexp.MustCompile(`find --from .*`).FindString(erased.String())
			clitest.CheckResult(t, cli.Run(t, strings.ReplaceAll(command, "'", "")), 0, "List the facts", "1 of 1 request")
			if got := s.count(table.Filter{}); got != 3 {
				t.Errorf("got %d rows, want all but the user's own", got)
			}
		}
	}
}

func TestLettasDefaultUserIsAnonymous(t *testing.T) {
	t.Parallel()
	s := newShop(t, 1)
	at := time.Now().Add(-time.Minute)
	s.gateway.chat("1", at, time.Millisecond, "42", "I am ill", 1)
	s.model.chat("2", at, time.Millisecond, "user-00000000-0000-4000-8000-000000000000", "I am ill", 1)
	clitest.CheckResult(t, s.run("erase --yes user_id=42"), 1, `1 request of service "llm"`)
	clitest.CheckResult(t, s.run("erase --yes user_id=(any)"), 2, "stands for every value")
}

// Earlier releases left user_id empty if the body had a number.
func TestOlderRowWithANumericUserIsNotAccepted(t *testing.T) {
	t.Parallel()
	s, now := newShop(t, 1), time.Now()
	x := table.Exchange{
		Time: table.NewTimestamp(now), CorrelationID: "older", Service: "llm", Path: "/v1/chat/completions",
		Request: `{"user":12345,"messages":[{"role":"user","content":"Order 777"}]}`,
	}
	event := table.Event{Kind: table.KindRequest, ID: table.NewDigest("older"), Time: now, ReceivedAt: now, Exchange: x}
	if err := s.servers[0].Append(t.Context(), &event); err != nil {
		t.Fatal(err)
	}
	s.gateway.send("request", "newer", now, x.Request, nil)
	s.gateway.chat("other", now, time.Second, "777", "Hello", 1)

	clitest.CheckResult(t, s.run("erase user_id=12345 --yes"), 1, "anonymous")
	if remaining := s.count(table.Filter{Text: "12345"}); remaining != 1 {
		t.Errorf("got %d rows of the user, want only the older one", remaining)
	}
	result := s.run("erase user_id=12345 --yes --allow-anonymous=all")
	clitest.CheckResult(t, result, 1, "only as a number")
	clitest.CheckResult(t, s.run("erase user_id=777 --yes --allow-anonymous=all"), 0)
	followCommands(t, result)
	clitest.CheckResult(t, s.run("erase user_id=12345 --yes --allow-anonymous=all"), 0)
}
