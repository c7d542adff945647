/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	fewExchanges = "sampling: {percent: 30, by: requestid}"
	fewBodies    = "sampling: {percent: 30, by: requestid, of: Bodies}"
)

// playRandomCalls plays the same calls to each pod, stops them, and checks that they have freed their memory.
func playRandomCalls(t *testing.T, seed, count int, pods ...*newPod) {
	t.Helper()
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	for id := range count {
		c := randomCall(random)
		// Without bodies, only the start of an unknown protocol is captured, but a pause reads all of it.
		c.isCompressed = c.isCompressed && c.path != predictPath
		for _, p := range pods {
			p.play(id, c)
		}
	}
	for _, p := range pods {
		p.stop()
		if used := p.limiter.Used(); used != 0 {
			t.Errorf("seed %d: %d bytes are still reserved", seed, used)
		}
	}
}

func newRunningPod(t *testing.T, settings ...string) *newPod {
	p := newIdlePod(t, 1<<22, strings.Join(settings, "\n"))
	p.start()
	return p
}

// without returns the attributes of an event, without the named ones and those that differ between two pods.
func without(attributes map[string]string, names ...string) map[string]string {
	attributes = maps.Clone(attributes)
	for _, name := range append(names, "id", "correlationid") {
		delete(attributes, name)
	}
	return attributes
}

// The promise: neither mode, sampling, shedding nor the wait for settings changes a usage event, and usage events change
// no other event.
func TestEveryExchangeHasTheSameUsageEvent(t *testing.T) {
	const calls, usage = 40, "usageEvents: true"
	restrictions := []string{"payload: None", "redact: {fields: [user]}", "maxPayloadBytes: 8192", ""}
	selections := []string{
		"fields: {tier: tier}", "mode: request", "mode: response", fewExchanges, fewBodies, fewBodies + "\nmode: request",
		fewBodies + "\nmode: response", fewExchanges + "\nmode: request", fewExchanges + "\nfields: {tier: tier}",
	}
	for seed := range len(restrictions) * len(selections) {
		synctest.Test(t, func(t *testing.T) {
			restriction, selection := restrictions[seed/len(selections)], selections[seed%len(selections)]
			common := restriction
			if strings.Contains(selection, "tier") {
				common += "\nfields: {tier: tier}"
			}
			reference, before := newRunningPod(t, usage, common), newRunningPod(t, restriction, selection)
			selecting, shedding := newRunningPod(t, usage, restriction, selection), newRunningPod(t, usage, restriction, selection)
			shedding.spoolBacklog = 1
			arguments := strings.Join([]string{common, fewExchanges}, "\n")
			paused := newPausedPod(t, 1<<30, arguments, strings.Join([]string{usage, restriction, selection}, "\n"))
			playRandomCalls(t, seed, calls, reference, before, selecting, shedding, paused)

			for id := range calls {
				key := fmt.Sprint(id, " usage")
				want := without(reference.events[key])
				if !strings.Contains(want["data"], `"outcome"`) || strings.Contains(fmt.Sprint(want), "bbb") {
					t.Fatalf("seed %d, call %d: got the usage event %.500v", seed, id, want)
				}
				for name, p := range map[string]*newPod{"selecting": selecting, "shedding": shedding, "paused": paused} {
					if got := without(p.events[key]); !maps.Equal(got, want) {
						t.Errorf("seed %d, %s pod: got\n%v\nwant\n%v", seed, name, got, want)
					}
					delete(p.events, key)
				}
			}
			isSame := func(a, b map[string]string) bool { return maps.Equal(without(a), without(b)) }
			if !maps.EqualFunc(selecting.events, before.events, isSame) || len(shedding.events) > 0 {
				t.Errorf("seed %d: usage events have changed the other events", seed)
			}
		})
	}
}

// The promise: an event that is not sampled loses only its body, and a failure does not even lose that.
func TestSampledBodiesCostOnlyBodies(t *testing.T) {
	var omitted, failures int
	for seed, settings := range []string{"fields: {tier: tier}", "payload: None", "mode: request", "mode: response", ""} {
		synctest.Test(t, func(t *testing.T) {
			reference, sampling := newRunningPod(t, settings), newRunningPod(t, settings, fewBodies)
			paused := newPausedPod(t, 1<<30, settings+"\n"+fewExchanges, settings+"\n"+fewBodies)
			exchanges := newRunningPod(t, settings, fewExchanges)
			playRandomCalls(t, seed, 80, reference, sampling, paused, exchanges)

			for key, whole := range reference.events {
				want, ignored := without(whole), []string(nil)
				if exchanges.events[key] == nil && whole["omitted"] != "policy" {
					omitted++
					ignored = []string{"bodybytes", "userid", "bodyattributes", "genairesponseid"}
					want["omitted"], want["data"] = "sampling", "0"
				} else if strings.HasSuffix(key, "failure") {
					failures++
				}
				for _, p := range []*newPod{sampling, paused} {
					got := p.events[key]
					lacksUser := ignored != nil && got["genairequestmodel"] != "" && got["userid"] != "ann"
					if lacksUser || !maps.Equal(without(got, ignored...), without(want, ignored...)) {
						t.Errorf("seed %d, %s: got\n%v\nwant\n%v", seed, key, got, want)
					}
				}
			}
		})
	}
	if omitted == 0 || failures == 0 {
		t.Errorf("got %d omitted bodies and %d failures, want some of both", omitted, failures)
	}
}

func TestUsageEventsOfShedExchangesFitOrAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newRunningPod(t, "usageEvents: true")
		p.spoolBacklog = 1
		others := p.limiter.Reserve(p.limiter.Limit() * 3 / 4)
		compressed := chatCall(100, 100)
		compressed.isCompressed = true
		p.play(0, chatCall(100, 100))
		p.play(1, compressed)
		others.Resize(p.limiter.Limit() * 31 / 32)
		p.play(2, chatCall(100, 100))
		p.stop()

		for _, key := range []string{"0 usage", "1 usage"} {
			if got := p.events[key]; got["userid"] != "ann" || got["genaiinputtokens"] != "3" || got["sampledrate"] != "" {
				t.Errorf("%s: got %v", key, got)
			}
		}
		if shed, _ := p.ShedEvents(); len(p.events) != 2 || p.lostUsage != 1 || p.lost != 6 || shed != 6 {
			t.Errorf("got %d events, and lost %d usage events and %d others (%d shed)", len(p.events), p.lostUsage, p.lost, shed)
		}
	})
}

func TestLongPauseCountsTheUsageEventsThatItCannotSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 100
		p := newPausedPod(t, 1<<20, "sampling: {percent: 0.000001}", "{usageEvents: true, sampling: {percent: 0.000001}}")
		for id := range calls {
			p.play(id, call{path: predictPath, request: `{"instances":[1]}`, response: `{"predictions":[1]}`, status: 200})
		}
		p.stop()
		if len(p.events) == 0 || p.lostUsage == 0 || len(p.events)+p.lostUsage != calls {
			t.Errorf("got %d usage events and %d losses, want some of both, and %d in all", len(p.events), p.lostUsage, calls)
		}
	})
}

func TestShedWeightStaysInItsGroup(t *testing.T) {
	for _, settings := range []string{"", "usageEvents: true", fewBodies} {
		synctest.Test(t, func(t *testing.T) {
			p := newRunningPod(t, "headers: {tenant: X-Tenant}", settings)
			defer p.stop()
			var id int
			// play returns the weight and the shed events of the request's event.
			play := func(tenant string, backlog float64) string {
				id++
				c := chatCall(1, 1)
				c.tenant, p.spoolBacklog = tenant, backlog
				time.Sleep(promptInterval)
				p.play(id, c)
				request := p.events[fmt.Sprint(id, " request")]
				return request["sampledrate"] + "/" + request["shedevents"]
			}

			for _, tenant := range []string{"a", "a", "a", "b", "", "c"} {
				play(tenant, 1)
			}
			got := []string{play("d", 0), play("b", 0), play("a", 0), play("a", 0), play("", 0)}
			time.Sleep(24 * time.Hour)
			if got, want := fmt.Sprint(append(got, play("c", 0))), "[/ 2/2 4/6 / 2/2 /]"; got != want {
				t.Errorf("%q: got the weights %s, want %s", settings, got, want)
			}
			play("e", 1)
			if got, want := fmt.Sprint(p.MissingRequests()), "map[2000-01-01:1 2000-01-02:1]"; got != want {
				t.Errorf("%q: got the missing requests %s, want %s", settings, got, want)
			}
			play("e", 0)
			if settings != "" {
				return
			}

			const maxGroups, tenants = 2048, 2100
			weights := map[string]int{}
			for _, backlog := range []float64{1, 0} {
				for tenant := range tenants {
					weights[play(strconv.Itoa(tenant), backlog)]++
				}
			}
			if weights["2/2"] != maxGroups || len(weights) != 2 {
				t.Errorf("got the weights %v, want %d carried ones", weights, maxGroups)
			}
			if got := p.MissingRequests()["2000-01-02"]; got != tenants-maxGroups {
				t.Errorf("got %d missing requests, want %d", got, tenants-maxGroups)
			}
		})
	}
}
