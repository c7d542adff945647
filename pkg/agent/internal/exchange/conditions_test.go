/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/cesql"
)

// guardedCall is a random call whose attributes vary.
func guardedCall(random *rand.Rand) call {
	c := randomCall(random)
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	if random.IntN(8) == 0 {
		c.path, c.status, c.contentType, c.breaksOff = "/mcp", http.StatusOK, "application/json", false
		c.request = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"` + pick("pay", "read") + `"}}`
		c.response = `{"jsonrpc":"2.0","id":1,"result":{"content":[]}}`
		return c
	}
	c.request = strings.Replace(c.request, "gold", pick("gold", "free", "free", "free", "ann@example.com"), 1)
	c.response = strings.ReplaceAll(c.response, `"m1"`, pick(`"m1"`, `"m1"`, `"m1"`, `"m2"`))
	c.response = strings.Replace(c.response, `"stop"`, pick(`"stop"`, `"stop"`, `"stop"`, `"length"`), 1)
	c.response = strings.Replace(c.response, `{"id":"r1","object":"chat.completion",`,
		`{"id":"r1","object":"chat.completion","metadata":{"who":"`+pick("ann", "bob")+`"},`, 1)
	return c
}

func matchesAny(conditions []string, attributes map[string]string) bool {
	e := &cloudevents.EventContextV1{Extensions: map[string]any{}}
	for name, value := range attributes {
		e.Extensions[name] = value
	}
	return slices.ContainsFunc(conditions, func(source string) bool {
		expression, _ := cesql.Parse(source)
		return expression.Matches(e)
	})
}

// The promise: an exchange whose response matches has the events that it would have without sampling. Any other has
// those that it would have without the conditions. That holds in a new pod too, whatever sampling its arguments have.
func TestConditionsKeepExactlyTheMatches(t *testing.T) {
	conditions := []string{
		"tier = 'gold'", "tier LIKE '%@%'", "finish = 'length'", "genairesponsemodel = 'm2'", "genaitool = 'pay'",
		"who = 'ann'",
	}
	const sources = "headers: {call: X-Request-Id}, sources: {finish: {responseField: choices.0.finish_reason}, " +
		"who: {responseField: metadata.who}}"
	const tier = ", fields: {tier: tier}"
	variants := []string{
		tier, tier + ", usageEvents: true", tier + ", redact: {values: [email]}", tier + ", redact: {pseudonyms: [userid]}",
		tier + ", payload: None", tier + ", streams: frames", ", mode: response", ", mode: response, usageEvents: true",
	}
	for seed := range 6 * len(variants) {
		synctest.Test(t, func(t *testing.T) {
			common, of := sources+variants[seed%len(variants)], []string{"Exchanges", "Bodies"}[seed/len(variants)%2]
			sampling := common + ", sampling: {percent: 25, by: call, of: " + of
			full, sampled := "{"+common+"}", "{"+sampling+"}}"
			settings := "{" + sampling + `, always: ["` + strings.Join(conditions, `", "`) + `"]}}`

			everything, plain := newIdlePod(t, 1<<30, full), newIdlePod(t, 1<<30, sampled)
			everything.start()
			plain.start()
			var pod *newPod
			if arguments := []string{"", full, sampled}[seed/len(variants)/2]; arguments != "" {
				pod = newPausedPod(t, 1<<30, arguments, settings)
			} else {
				pod = newIdlePod(t, 1<<30, settings)
				pod.start()
			}
			const calls = 40
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			for id := range calls {
				c := guardedCall(random)
				for _, p := range []*newPod{everything, plain, pod} {
					p.play(id, c)
				}
			}
			for _, p := range []*newPod{everything, plain, pod} {
				p.stop()
			}

			var kept uint64
			for id := range calls {
				key := func(kind string) string { return fmt.Sprint(id, " ", kind) }
				response, unconditional := everything.events[key("response")], plain.events[key("response")]
				isMatch := response != nil && matchesAny(conditions, response)
				isKept := isMatch && (unconditional == nil || unconditional["omitted"] == "sampling")
				if isKept {
					kept++
				}
				for _, kind := range []string{"request", "response", "failure", "usage"} {
					got, want := pod.events[key(kind)], plain.events[key(kind)]
					if isMatch && (isKept || kind == "response") {
						want = everything.events[key(kind)]
					}
					switch {
					case want == nil || kind == "usage":
					case isKept && of == "Bodies":
						want["sidenotekept"] = "true"
					case of == "Exchanges" && (isKept || (isMatch && kind == "response")):
						want["sampledrate"] = "1"
					}
					for _, name := range []string{"id", "correlationid"} {
						delete(got, name)
						delete(want, name)
					}
					if !maps.Equal(got, want) {
						t.Fatalf("seed %d, event %s: got\n%v\nwant\n%v", seed, key(kind), got, want)
					}
				}
			}
			isMoot := of == "Bodies" && strings.Contains(common, "None")
			if got := pod.KeptExchanges(); got != kept || (kept == 0 && !isMoot) {
				t.Errorf("seed %d: got %d kept exchanges, want %d, which must not be 0", seed, got, kept)
			}
			if used := pod.limiter.Used(); used != 0 || pod.lost > 0 {
				t.Errorf("seed %d: got %d bytes still reserved and %d losses, want none", seed, used, pod.lost)
			}
		})
	}
}

func TestConditionsDoNotSeeTheBodyOrItsSampling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := newIdlePod(t, 1<<30, "{redact: {values: [email]}, sampling: {percent: 50, always: [EXISTS omitted, "+
			"EXISTS bodybytes, EXISTS datacontenttype, EXISTS sampledrate, EXISTS genairesponseid, EXISTS sidenoteredacted]}}")
		pod.start()
		c := chatCall(1, 1)
		c.response = strings.Replace(c.response, "m1", "ann@example.com", 1)
		for id := range 40 {
			pod.play(id, c)
		}
		pod.stop()
		for key, attributes := range pod.events {
			if attributes["sampledrate"] != "2" {
				t.Errorf("%s: got %v, want only sampled exchanges", key, attributes)
			}
		}
	})
}

func TestMatchWithoutMemorySaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := newIdlePod(t, 1<<20, "{sampling: {percent: 0.0001, of: Bodies, always: [statuscode = 200]}}")
		pod.start()
		pod.play(1, chatCall(600_000, 1)) // A held request can take half of the memory.
		pod.stop()
		request, response := pod.events["1 request"], pod.events["1 response"]
		if request["omitted"] != event.OmittedMemory || request["sidenotekept"] != "true" || response["data"] == "0" {
			t.Errorf("got %v and %v, want a marked request without memory, and a whole response", request, response)
		}
	})
}

func TestShedMatchesAreCountedAndWeighted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := newIdlePod(t, 1<<30, "{sampling: {percent: 0.0001, always: [statuscode = 200]}}")
		pod.start()
		pod.spoolBacklog = 1
		for id := range 4 {
			pod.play(id, chatCall(1, 1))
			time.Sleep(promptInterval)
		}
		pod.spoolBacklog = 0
		pod.play(4, chatCall(1, 1))
		pod.stop()
		if rate := pod.events["4 response"]["sampledrate"]; rate != "5" || pod.lost != 4 || pod.KeptExchanges() != 1 {
			t.Errorf("got the weight %q, %d losses and %d kept exchanges, want 5, 4 and 1", rate, pod.lost, pod.KeptExchanges())
		}
	})
}

// A shed exchange has no request event, but it is a loss only if it matches, and its request can decide that.
func TestShedMatchesOfTheRequestAreCounted(t *testing.T) {
	for _, more := range []string{"", ", usageEvents: true"} {
		for condition, wantLost := range map[string]int{"tier = 'gold'": 4, "NOT EXISTS tier": 0} {
			synctest.Test(t, func(t *testing.T) {
				pod := newIdlePod(t, 1<<30, "{fields: {tier: tier}, sampling: {percent: 0.0001, always: ["+condition+"]}"+more+"}")
				pod.start()
				pod.spoolBacklog = 1
				for id := range 4 {
					pod.play(id, chatCall(1, 1))
					time.Sleep(promptInterval)
				}
				pod.stop()
				if used := pod.limiter.Used(); pod.lost != wantLost || used != 0 {
					t.Errorf("%s%s: got %d losses and %d reserved bytes, want %d and 0", condition, more, pod.lost, used, wantLost)
				}
			})
		}
	}
}

// A failure loses the attributes from its body if redaction has changed its request, or has not seen it. A cancelled
// answer is the only failure that needs a condition, which must see what its event would have.
func TestConditionsSeeACancelledAnswerAsItsEventHasIt(t *testing.T) {
	for _, test := range []struct {
		redact, tier string
		isMatch      bool
	}{
		{"{}", "gold", true},
		{"{fields: [secret]}", "gold", true},
		{"{fields: [tier]}", "gold", false},
		{"{values: [email]}", "gold", true},
		{"{values: [email]}", "ann@example.com", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			common := "sources: {verdict: {responseField: label}}, redact: " + test.redact
			everything := newIdlePod(t, 1<<30, "{"+common+"}")
			pod := newIdlePod(t, 1<<30, "{"+common+", sampling: {percent: 0.0001, always: [verdict = 'unsafe']}}")
			c := chatCall(1, 1)
			c.request = strings.Replace(c.request, "gold", test.tier, 1)
			c.path, c.response, c.breaksOff, c.isCancelled = predictPath, `{"label":"unsafe","predictions":[1,`, true, true
			for _, p := range []*newPod{everything, pod} {
				p.start()
				p.play(1, c)
				p.stop()
			}

			full := everything.events["1 failure"]
			if full["cancelled"] != cloudevent.DuringOutput || (full["verdict"] == "unsafe") != test.isMatch {
				t.Fatalf("%v: got %v without sampling", test, full)
			}
			if isKept := pod.events["1 failure"] != nil; isKept != test.isMatch || pod.limiter.Used() != 0 {
				t.Errorf("%v: got %v and %d reserved bytes", test, pod.events, pod.limiter.Used())
			}
		})
	}
}
