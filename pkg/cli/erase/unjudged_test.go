/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
	"github.com/sidenote-dev/sidenote/pkg/table"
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
	for name, value := range attributes {
		event.SetExtension(name, value)
	}
	event.SetDataContentType("application/json")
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

// followCommands runs the commands that an erasure has printed.
func followCommands(t *testing.T, result clitest.Result) {
	for _, match := range printedCommand.FindAllStringSubmatch(result.String(), -1) {
		clitest.CheckResult(t, cli.Run(t, strings.ReplaceAll(match[1], "'", "")+" --yes"), 0)
	}
}

// TestModel loses random events of two hops. No erasure may exit with 0 while a row of its user remains.
func TestModel(t *testing.T) {
	tests := map[string]struct {
		gatewayLoss, modelLoss float64
		sampledRate            int
		// step separates the requests. The last one is a minute old, so the gaps of a short step are still in flight.
		step time.Duration
	}{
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
					if random.IntN(test.sampledRate) == 0 {
						s.gateway.chat(id, at, 300*time.Millisecond, user, "secret of "+user, test.sampledRate)
					}
					if random.IntN(test.sampledRate) == 0 {
						s.model.chat(id, at.Add(50*time.Millisecond), 100*time.Millisecond, "", "secret of "+user, test.sampledRate)
					}
					s.fraud.chat(fmt.Sprint("f", i), at, time.Millisecond, "", "features", 1)
				}
				secrets, unrelated := table.Filter{Text: "secret of ada"}, table.Filter{}.With("service", "fraud")
				unrelatedRows := s.count(unrelated)

				first := s.run("erase user_id=ada --reason first --yes")
				remains := s.count(secrets)
				erasuresWithRemains += min(remains, 1)
				isGatewayComplete := test.gatewayLoss == 0 && test.sampledRate == 1
				if first.Status() == 0 && remains > 0 || first.Status() != 0 && isGatewayComplete || first.Status() > 1 {
					t.Fatalf("seed %d: %d rows of the user remain after:\n%s", seed, remains, first)
				}
				if got := s.isListedAsComplete("first"); got != (first.Status() == 0) {
					t.Fatalf("seed %d: the list of erasures has complete=%t after:\n%s", seed, got, first)
				}

				followCommands(t, first)
				second := s.run("erase user_id=ada --yes")
				if remains := s.count(secrets); second.Status() != 0 || remains > 0 {
					t.Fatalf("seed %d: %d rows remain after following\n%s\nand after\n%s", seed, remains, first, second)
				}
				if got := s.count(unrelated); got != unrelatedRows {
					t.Fatalf("seed %d: %d of %d unrelated rows remain after following\n%s", seed, got, unrelatedRows, first)
				}
			}
			if losesGatewayRows := test.gatewayLoss > 0.1 || test.sampledRate > 1; losesGatewayRows && erasuresWithRemains == 0 {
				t.Error("no erasure has left a row, so nothing was tested")
			}
		})
	}
}

// isListedAsComplete reports whether the journal calls any erasure with a reason complete.
func (s *shop) isListedAsComplete(reason string) bool {
	names, _ := filepath.Glob(filepath.Join(s.bucketDir, "_journal/removals/*/*.json"))
	for _, name := range names {
		var entries []struct {
			Reason  string
			Outcome struct{ Complete bool }
		}
		content, err := os.ReadFile(name)
		if err != nil || json.Unmarshal(content, &entries) != nil {
			s.t.Fatalf("cannot read %s: %v", name, err)
		}
		for _, entry := range entries {
			if entry.Reason == reason && entry.Outcome.Complete {
				return true
			}
		}
	}
	return false
}

func TestRemedyTakesOnlyThePeriodOfTheLoss(t *testing.T) {
	s := newShop(t, 1)
	noon := time.Now().UTC().Truncate(24 * time.Hour).Add(-36 * time.Hour)
	for i := range 10 {
		at := noon.Add(time.Duration(i) * time.Minute)
		s.gateway.isLost = func() bool { return i == 4 }
		s.gateway.chat(fmt.Sprint("q", i), at, time.Second, fmt.Sprint("user", i), "question", 1)
		s.model.chat(fmt.Sprint("q", i), at, time.Millisecond, "", "question", 1)
	}
	// A client calls the model directly, on a day on which the gateway has lost nothing.
	nextNoon := noon.Add(24 * time.Hour)
	s.model.chat("direct", nextNoon, time.Millisecond, "", "question", 1)
	s.gateway.send("report", "", nextNoon.Add(time.Hour), `{"final":true}`, nil)

	clitest.CheckResult(t, s.run("erase user_id=user4 namespace=bank --yes"), 0)
	clitest.CheckResult(t, s.run("erase user_id=user4 --yes --since "+nextNoon.Format(time.RFC3339)), 0)
	result := s.run("erase user_id=user4 --yes")
	clitest.CheckResult(t, result, 1, `inner hops without their outer hop in "llm", from `+noon.Format(time.DateOnly)+" 12:04:00")
	followCommands(t, result)
	clitest.CheckResult(t, s.run("erase user_id=user4 --yes"), 0)
	if got := s.count(table.Filter{}.With("service", "llm")); got != 10 {
		t.Errorf("got %d of the model's 11 rows, want all but one", got)
	}
}

// The first erasure drops the gateway's late events, which closes their gap. The second must still see the model's row.
func TestLateOuterHopLeavesItsInnerHopUnjudged(t *testing.T) {
	s := newShop(t, 1)
	at := time.Now().Add(-time.Minute)
	s.model.chat("late", at, time.Millisecond, "", "secret of ada", 1)
	s.model.chat("other", at.Add(time.Millisecond), time.Millisecond, "", "secret of bob", 1)
	s.gateway.sequence = 2
	s.gateway.chat("other", at, time.Second, "bob", "secret of bob", 1)
	s.gateway.send("report", "", at.Add(5*time.Second), `{"final":true}`, nil)
	clitest.CheckResult(t, s.run("erase user_id=ada --yes"), 1, "erase again later")

	s.gateway.sequence = 0
	s.gateway.chat("late", at, time.Second, "ada", "secret of ada", 1)
	result := s.run("erase user_id=ada --yes")
	clitest.CheckResult(t, result, 1, "without their outer hop")
	followCommands(t, result)
	if got := s.count(table.Filter{Text: "secret"}); got != 2 {
		t.Errorf("got %d rows, want only both of bob's", got)
	}
}

func TestLossesThatTheGatewaysVerdictForTheDayHides(t *testing.T) {
	midnight := time.Now().UTC().Truncate(24 * time.Hour).Add(-48 * time.Hour)
	// Each history has one complete request on the day before, and leaves a row of ada at the given time in the model.
	tests := map[string]struct {
		history func(s *shop, at time.Time)
		flags   string
	}{
		"a gateway that was killed before midnight": {history: func(s *shop, at time.Time) {
			successor := *s.gateway
			successor.agent, successor.sequence = "successor", 0
			successor.send("report", "", at.Add(time.Hour), `{"final":true}`, nil)
		}},
		"a gateway that went silent before the period": {
			history: func(*shop, time.Time) {},
			flags:   " --since " + midnight.Format(time.RFC3339),
		},
		"a sampled day with only failures": {history: func(s *shop, at time.Time) {
			s.gateway.chat("sampled", midnight.Add(-time.Minute), time.Second, "bob", "question", 100)
			s.gateway.send("failure", "failed", at.Add(time.Minute), `{}`, map[string]string{"userid": "bob"})
			s.gateway.send("report", "", at.Add(time.Hour), `{"final":true}`, nil)
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, 1)
			before, at := midnight.Add(-time.Hour), midnight.Add(10*time.Minute)
			s.gateway.chat("whole", before, time.Second, "bob", "question", 1)
			s.model.chat("whole", before, time.Millisecond, "", "question", 1)
			s.model.chat("lost", at, time.Millisecond, "", "secret of ada", 1)
			s.model.send("report", "", at.Add(time.Hour), `{"final":true}`, nil)
			test.history(s, at)
			clitest.CheckResult(t, s.run("erase user_id=ada --yes"+test.flags), 1, "without their outer hop")
		})
	}
}

func TestEraseRefusesOtherNegations(t *testing.T) {
	s := newShop(t, 1)
	for _, filter := range []string{"user_id!=(any)", "service=llm user_id!=42", "service=llm status!=(any)"} {
		clitest.CheckResult(t, s.run("erase --yes "+filter), 2, "refusing to erase by")
	}
}
