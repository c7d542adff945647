/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// compare replays the requests at a form's URL against a model, and returns the page of the replay.
func (c client) compare(formURL, modelURL string) page {
	c.t.Helper()
	return c.get(c.submit(formURL, url.Values{"url": {modelURL}}).find(`url=([^"]*)"`))
}

func TestRunningReplaysLeaveMemoryForPages(t *testing.T) {
	for name, test := range map[string]struct{ replays, inputBytes int }{"small": {9, 10}, "large": {2, 4 << 20}} {
		t.Run(name, func(t *testing.T) {
			x := newChat(1, strings.Repeat("x ", test.inputBytes/2), "So")
			store, budget := newStore(x), membudget.New(membudget.DefaultBytes, nil)
			options := web.Options{Store: store, Replays: store.replays, Budget: budget, AllowLoopback: true, Now: fixedClock}
			c := client{t: t, handler: web.New(options)}
			arrived, finish := make(chan bool, test.replays), make(chan bool)
			modelURL := startModel(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				arrived <- true
				<-finish
				_, _ = io.WriteString(w, chatResponse("So"))
			})

			var replays sync.WaitGroup
			defer replays.Wait()
			defer close(finish)
			for i := range test.replays {
				ended := make(chan bool)
				replays.Go(func() {
					defer close(ended)
					c.do(http.MethodPost, []string{"/compare", pathOf(x) + "/resend"}[i%2], url.Values{"url": {modelURL}})
				})
				select {
				case <-arrived:
				case <-ended:
					t.Fatalf("replay %d got no memory", i+1)
				}
			}

			// Two other requests of the operator are in progress.
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			for range 2 {
				ctx, lease := budget.Open(ctx, membudget.Read, "")
				defer lease.Close()
				if err := membudget.Reserve(ctx, 0); err != nil {
					t.Fatal(err)
				}
			}
			c.get("/").assertContains("row-input")
		})
	}
}

func TestReplayKeepsBrokenStreams(t *testing.T) {
	modelURL := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `data: {"choices":[{"delta":{"content":"It"}}]}`+"\n\n")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	})
	newClient(t, newStore(newNamedChats(5)...)).compare("/compare", modelURL).
		assertContains("5 failed: truncated response")
}

func TestReplayStopsAtAModelThatTakesNoConnection(t *testing.T) {
	model := httptest.NewServer(nil)
	model.Close()
	progress := newClient(t, newStore(newNamedChats(20)...)).submit("/compare", url.Values{"url": {model.URL}})
	progress.assertContains("that the model is running", "3 of 20", "3 failed")
	progress.assertLacks("data-has-results")
}

func TestReplaySaysWhatItSelectsAndSkips(t *testing.T) {
	rows := newNamedChats(101)
	for _, x := range rows[3:] {
		x.RequestRedacted = true
	}
	modelURL, _ := startRecorder(t, chatResponse("So"))
	c := newClient(t, newStore(rows...))
	const formURL = "/compare?model=old-llm"

	c.get(formURL).assertContains("Sends 2 of the latest 100 recorded requests", "98 will be skipped: request was redacted")
	report := c.compare(formURL, modelURL)
	for _, p := range []page{report, c.get(report.url + "/download.html")} {
		p.assertContains("0 of 2 changed, 98 skipped", "98 of 100 requests were skipped",
			"only the latest 100 requests with the filter <code>model=old-llm</code>")
	}
	c.get("/replays").assertContains("98 skipped")
}

func TestReplayNamesARequestThatSucceedsNow(t *testing.T) {
	modelURL, _ := startRecorder(t, chatResponse("So"))
	for cancelled, want := range map[string]string{"": ": 1 recovered", "client": ": nothing to compare"} {
		x := newChat(1, "Why?", "")
		x.Status, x.Failed, x.Cancelled = http.StatusInternalServerError, new(true), cancelled
		p := resend(t, x, url.Values{"url": {modelURL}})
		p.assertContains(want)
		assertEqual(t, "verdict", strings.Contains(p.body, "failed before, and succeeds now"), cancelled == "")
	}
}

func TestReplayTabsUseTheWordsOfTheTitle(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case strings.Contains(string(body), "broken"):
			http.Error(w, "no", http.StatusInternalServerError)
		case strings.Contains(string(body), "mute"):
			_, _ = io.WriteString(w, chatResponse(""))
		default:
			_, _ = io.WriteString(w, chatResponse("So"))
		}
	}))
	defer model.Close()
	store := newStore()
	for i, input := range []string{"broken", "mute", "mute", "mended", "mended", "mended"} {
		x := newChat(i, input, "")
		x.Status, x.Failed = http.StatusInternalServerError, new(true)
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)
	report := c.compare("/compare", model.URL)
	report.assertContains(": 1 failed both times, 2 not compared, 3 recovered")
	for tab, want := range map[string][]string{
		"failed both times 1": {"broken"}, "not compared 2": {"mute", "mute"}, "recovered 3": {"mended", "mended", "mended"},
	} {
		assertEqual(t, tab, c.get(report.find(`href="([^"]*)">`+tab+`<`)).findAll(`"row-input"[^>]*>([^<]*)`), want)
	}
}

func TestResendUsesTheModelThatTheUserChanged(t *testing.T) {
	modelURL, requests := startRecorder(t, chatResponse("So"))
	x := newNamedChats(1)[0]
	c := newClient(t, newStore(x))
	send := func(formURL, inField, inText string) page {
		text := strings.Replace(x.Request, "old-llm", inText, 1)
		return c.submit(formURL, url.Values{"url": {modelURL}, "model": {inField}, "request": {text}})
	}

	// Each form has the values of a replay to the model b.
	const againPattern = `href="([^"]*)">Send again`
	afterField := send(pathOf(x)+"/resend", "b", "old-llm").find(againPattern)
	afterText := send(pathOf(x)+"/resend", "", "b").find(againPattern)
	<-requests
	<-requests
	for _, tc := range []struct{ formURL, inField, inText, want string }{
		{afterField, "b", "old-llm", "b"},
		{afterField, "b", "c", "c"},
		{afterField, "c", "old-llm", "c"},
		{afterText, "b", "c", "c"},
		{afterText, "b", "old-llm", "old-llm"},
		{afterText, "c", "b", "c"},
	} {
		send(tc.formURL, tc.inField, tc.inText).assertStatus(http.StatusOK)
		if body := (<-requests).Body; !strings.Contains(body, `"model":"`+tc.want+`"`) {
			t.Errorf("%+v: the model received %s", tc, body)
		}
	}

	send(afterField, "c", "d").assertContains("clear the name, or make them equal")
	assertEqual(t, "requests with two new names", len(requests), 0)
}

func TestCompareOffersTheRequestsWithSampledBodies(t *testing.T) {
	store := newStore(newChat(0, "Q", "A"), newChat(1, "Q", "A"))
	for n := 2; n < 1200; n++ {
		x := newChat(n, "", "")
		x.Request, x.Response, x.RequestOmitted, x.ResponseOmitted = "", "", table.OmittedSampling, table.OmittedSampling
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)
	c.get("/compare?since=all").assertContains("Sends 2 recorded requests", "leaves out 1,198 requests whose bodies")
	c.get(pathOf(store.rows[2])).assertContains("keeps only a sample of the bodies")

	store.rows[1].KeptByCondition = new(true)
	c.get("/compare?since=all").assertContains("Sends 1 recorded request", "leaves out 1,199 requests whose bodies")
	c.get("/compare?since=all&kept_by_condition=true").assertContains("Sends 1 recorded request")
}

func TestCompareSendsOnlyTheRequestsOfItsForm(t *testing.T) {
	rows := newNamedChats(7)
	store := newStore(rows[1], rows[3])
	c := newClient(t, store)
	form := c.get("/compare")
	form.assertContains("Sends 2 recorded requests")
	modelURL, requests := startRecorder(t, chatResponse("So"))
	values := url.Values{"url": {modelURL}}
	for _, match := range regexp.MustCompile(`name="key" value="([^"]*)"`).FindAllStringSubmatch(form.body, -1) {
		values.Add("key", match[1])
	}

	// Some of the later rows began before those of the form.
	store.rows = rows
	c.submit("/compare", values).assertContains("2 of 2", "data-has-results")
	assertEqual(t, "requests", len(requests), 2)
}

func TestCompareSendsRequestsThatLeftTheRangeOfItsForm(t *testing.T) {
	store, clock := newStore(newChat(-9000, "too old", "ok"), newChat(1, "a", "ok"), newChat(3000, "b", "ok")), now
	options := web.Options{Store: store, Replays: store.replays, AllowLoopback: true, Now: func() time.Time { return clock }}
	c := client{t: t, handler: web.New(options)}
	keys := c.get("/compare?since=1h").findAll(`name="key" value="([^"]*)"`)

	clock = now.Add(10 * time.Minute)
	modelURL, requests := startRecorder(t, chatResponse("So"))
	c.submit("/compare?since=1h", url.Values{"url": {modelURL}, "key": keys}).assertContains("2 of 2")
	assertEqual(t, "requests", len(requests), 2)
}

func TestReplayNamesAnEmptyAnswer(t *testing.T) {
	modelURL, _ := startRecorder(t, chatResponse(" "))
	resend(t, newChat(1, "Why?", "Because."), url.Values{"url": {modelURL}}).
		assertContains(">empty answer<", "The new answer is empty.")
}
