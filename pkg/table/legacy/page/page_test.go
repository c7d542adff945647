/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page_test

import (
	"bytes"
	"encoding/json"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"go.uber.org/zap"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/dev/filter"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// token is that of each page here.
const token = "my-token"

// serve returns a page, and the table behind it.
func serve(t *testing.T, change func(*page.Options)) (*httptest.Server, *table.Table) {
	t.Helper()
	dir := t.TempDir()
	opened, err := table.Open(table.Options{
		Dir: dir, Files: table.Directory(dir), JoinWithin: time.Hour, FlushInterval: time.Hour, FileBytes: table.DefaultFileBytes,
		Now: time.Now, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	o := page.Options{Table: opened, Hosts: []string{"table.example.com"}, Token: token, Logger: zap.NewNop()}
	if change != nil {
		change(&o)
	}
	server := httptest.NewServer(page.New(o))
	t.Cleanup(func() {
		server.Close()
		opened.Close()
	})
	return server, opened
}

// get asks a page with its token.
func get(t *testing.T, address string, change func(*http.Request)) (status int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.AddCookie(page.Cookie(request.URL.Host, token))
	if change != nil {
		change(request)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// TestOnlyThePageItselfIsServed: another site in the same browser can name this machine as it likes.
func TestOnlyThePageItselfIsServed(t *testing.T) {
	server, _ := serve(t, nil)
	port := server.URL[strings.LastIndex(server.URL, ":"):]
	for _, test := range []struct {
		host, origin string
		status       int
	}{
		{"localhost" + port, "", 200},
		{"127.0.0.1" + port, "http://127.0.0.1" + port, 200},
		{"[::1]" + port, "", 200},
		{"table.example.com", "https://table.example.com", 200},
		{"evil.example.com" + port, "", 403},
		{"localhost.evil.example.com", "", 403},
		{"localhost" + port, "http://evil.example.com", 403},
		{"localhost" + port, "http://localhost:1", 403},
		{"localhost" + port, "null", 403},
	} {
		for _, path := range []string{"/", "/exchanges.jsonl", "/complete", "/static/page.js"} {
			status, _ := get(t, server.URL+path, func(r *http.Request) {
				r.Host = test.host
				if test.origin != "" {
					r.Header.Set("Origin", test.origin)
				}
			})
			if status != test.status {
				t.Errorf("%s of Host %s, Origin %s: status %d, want %d", path, test.host, test.origin, status, test.status)
			}
		}
	}
}

// TestThePageNeedsItsToken: another user of the same machine reaches the page, too.
func TestThePageNeedsItsToken(t *testing.T) {
	server, _ := serve(t, nil)
	open, _ := serve(t, func(o *page.Options) { o.Token = "" })
	for _, path := range []string{"/", "/?token=", "/?token=another", "/exchanges.jsonl", "/complete", "/static/page.js"} {
		for cookie, want := range map[string]int{"": 403, "another": 403, token: 200} {
			with := func(r *http.Request) {
				r.Header.Del("Cookie")
				if cookie != "" {
					r.AddCookie(page.Cookie(r.URL.Host, cookie))
				}
			}
			if status, _ := get(t, server.URL+path, with); status != want {
				t.Errorf("%s with the cookie %q: %d, want %d", path, cookie, status, want)
			}
			if status, _ := get(t, open.URL+path, with); status != 200 {
				t.Errorf("%s of a page without a token: %d", path, status)
			}
		}
	}

	// A browser opens the printed address, and keeps two pages of one host apart.
	other, _ := serve(t, nil)
	jar, _ := cookiejar.New(nil)
	browser := http.Client{Jar: jar}
	for _, address := range []string{server.URL + "/?team=risk&token=" + token, other.URL + "/?token=" + token, server.URL + "/?team=risk"} {
		response, err := browser.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK || strings.Contains(response.Request.URL.String(), token) || strings.Contains(address, "team") != (response.Request.URL.RawQuery == "team=risk") {
			t.Errorf("%s leads to %s: %d", address, response.Request.URL, response.StatusCode)
		}
	}
	if at, _ := url.Parse(server.URL); len(jar.Cookies(at)) != 2 {
		t.Errorf("the cookies %v", jar.Cookies(at))
	}
}

// TestCommandsFindThePage of their user on this machine, while it is there.
func TestCommandsFindThePage(t *testing.T) {
	t.Setenv("HOME", t.TempDir()) // macOS
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("LocalAppData", t.TempDir())
	for _, listen := range []string{"127.0.0.1:0", ":0"} {
		listener, err := net.Listen("tcp", listen)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		address, withdraw := page.Publish(listener, token)
		_, port, _ := net.SplitHostPort(listener.Addr().String())
		published := func(text string) string {
			from, err := url.Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			return page.Published(from).String()
		}
		here := "http://localhost:" + port
		if got := published(here); got != address || !strings.HasSuffix(got, ":"+port+"/?token="+token) {
			t.Errorf("%s is %s, want %s", here, got, address)
		}
		for _, other := range []string{"http://table.example.com:" + port, here + "/?token=another", "http://localhost:1", "http://localhost"} {
			if got := published(other); got != other {
				t.Errorf("%s becomes %s", other, got)
			}
		}
		if withdraw(); published(here) != here {
			t.Errorf("%s is still published", address)
		}
	}
}

// event makes the event of a response or a request with attributes in pairs.
func event(kind string, attributes map[string]string, contentType string, body []byte) *cloudevents.Event {
	e := cloudevents.New()
	e.SetID("1-" + kind)
	e.SetSource("my-model-predictor")
	e.SetType("io.kubeflow.serving.inference." + kind)
	e.SetSubject("/v1/a%20b/it's[1-3]")
	e.SetTime(time.Now())
	e.SetExtension("correlationid", "1")
	for name, value := range attributes {
		e.SetExtension(name, value)
	}
	_ = e.SetData(contentType, body)
	return &e
}

// TestCopiedCommandRepeatsTheRequest in a real shell, whatever the body is.
func TestCopiedCommandRepeatsTheRequest(t *testing.T) {
	type request struct {
		path, contentType string
		body              []byte
	}
	got := make(chan request, 1)
	model := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- request{r.URL.Path, r.Header.Get("Content-Type"), body}
	}))
	defer model.Close()
	for name, body := range map[string]string{
		"json":       `{"instances":[1]}`,
		"quotes":     `it's '; touch owned; ' "$(touch owned)" \` + "`touch owned`",
		"a file":     "@/etc/passwd",
		"lines":      "a\n.\nEND\nb\n",
		"controls":   "a\x03\x1b[A\rb\x00c",
		"no text":    "\xff\xfe\x00",
		"very large": strings.Repeat("0123456789'", 30_000),
	} {
		t.Run(name, func(t *testing.T) {
			server, to := serve(t, func(o *page.Options) { o.Address = func(*table.Exchange) string { return model.URL } })
			if err := to.Add(event("request", nil, "text/plain; charset=utf-8", []byte(body))); err != nil {
				t.Fatal(err)
			}
			_, list := get(t, server.URL, nil)
			link := regexp.MustCompile(`/exchange/[^"]+`).FindString(list)
			_, text := get(t, server.URL+link+"/again", nil)
			command := html.UnescapeString(regexp.MustCompile(`(?s)<pre id="curl"[^>]*>(.*?)</pre>`).FindStringSubmatch(text)[1])
			shell := exec.CommandContext(t.Context(), "sh")
			shell.Dir, shell.Stdin = t.TempDir(), strings.NewReader(command)
			if output, err := shell.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s\n%.300s", err, output, command)
			}
			r := <-got
			if r.path != "/v1/a b/it's[1-3]" || r.contentType != "text/plain; charset=utf-8" || !bytes.Equal(r.body, []byte(body)) {
				t.Errorf("the model got %s %s %.100q", r.path, r.contentType, r.body)
			}
		})
	}
}

// TestTheAddressOfAModel is in the cluster, whatever a sender of events calls it.
func TestTheAddressOfAModel(t *testing.T) {
	for _, test := range []struct{ source, service, namespace, path, want string }{
		{"my-model-predictor", "my-model", "team-a", "/v1", "http://my-model-predictor.team-a.svc/v1"},
		{"http://localhost:9081/", "my-model", "team-a", "", "http://my-model.team-a.svc"},
		{"other", "my-model", "example", "@other.example/", "http://other.example.svc"},
		{"other.example:80?", "my-model", "team-a", "/v1", "http://my-model/v1"},
		{"my-model", "my-model", "other.example#", "/v1", "http://my-model/v1"},
	} {
		server, to := serve(t, nil)
		e := event("request", map[string]string{"inferenceservicename": test.service, "namespace": test.namespace}, "text/plain", nil)
		e.SetSource(test.source)
		e.SetSubject(test.path)
		if err := to.Add(e); err != nil {
			t.Fatal(err)
		}
		_, list := get(t, server.URL, nil)
		_, text := get(t, server.URL+html.UnescapeString(regexp.MustCompile(`/exchange/[^"]+`).FindString(list))+"/again", nil)
		if !strings.Contains(text, "curl &#39;"+test.want+"&#39;") {
			t.Errorf("%+v: %s", test, regexp.MustCompile(`curl &.*`).FindString(text))
		}
	}
}

// TestTheTriggerChoosesWhatTheFilterDoes, of the events of responses.
func TestTheTriggerChoosesWhatTheFilterDoes(t *testing.T) {
	server, _ := serve(t, nil)
	responses := []map[string]string{
		{"inferenceservicename": "fraud", "team": "risk", "statuscode": "200", "type": "response"},
		{"inferenceservicename": "fraud", "team": "risk", "statuscode": "503", "type": "failure"},
		{"inferenceservicename": "fraud", "team": "search", "statuscode": "500", "type": "failure"},
		{"source": "plain", "team": "risk", "statuscode": "404", "type": "failure"},
		{"inferenceservicename": "chat", "genairesponsemodel": "llama", "statuscode": "200", "type": "response"},
	}
	for query, want := range map[string]string{
		"":                                "01234",
		"service=fraud":                   "012",
		"service=plain":                   "3",
		"team=risk&status=5xx":            "1",
		"status=404":                      "3",
		"failed=true&team=risk":           "13",
		"model=llama":                     "4",
		"service=fraud&team=risk&text=hi": "01",
	} {
		_, text := get(t, server.URL+"/trigger?"+query, nil)
		manifest := html.UnescapeString(regexp.MustCompile(`(?s)<pre id="yaml"[^>]*>(.*?)</pre>`).FindStringSubmatch(text)[1])
		var trigger struct {
			Spec struct{ Filters []json.RawMessage }
		}
		if err := yaml.Unmarshal([]byte(manifest), &trigger); err != nil {
			t.Fatal(err)
		}
		got := ""
		for i, response := range responses {
			e := cloudevents.New()
			for name, value := range response {
				e.SetExtension(name, value)
			}
			e.SetSource(response["source"])
			e.SetType("io.kubeflow.serving.inference." + response["type"])
			passes := true
			for _, text := range trigger.Spec.Filters {
				filter, err := filter.Compile(string(text))
				if err != nil {
					t.Fatal(err)
				}
				passes = passes && filter.Matches(&e)
			}
			if passes {
				got += string(rune('0' + i))
			}
		}
		if got != want {
			t.Errorf("%s: the Trigger passes %s, want %s", query, got, want)
		}
	}
}

// TestFiltersStayInAddresses: what the page links to is what a user filtered by.
func TestFiltersStayInAddresses(t *testing.T) {
	for _, query := range []string{"team=risk&status=5xx&service=a%26b", "metadata.model=v2&model=llama", "since=2026-12-21T00%3A00%3A00Z&text=%C3%BC"} {
		values, _ := url.ParseQuery(query)
		f, err := table.ParseFilter(values, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if got := f.Values().Encode(); got != values.Encode() {
			t.Errorf("%s becomes %s", values.Encode(), got)
		}
	}
}

// TestSendAgain sends the request as the form changed it, and shows both answers.
func TestSendAgain(t *testing.T) {
	server, opened := serve(t, nil)
	for kind, body := range map[string]string{"request": `{"instances":[1]}`, "response": `["recorded"]`} {
		if err := opened.Add(event(kind, map[string]string{"correlationid": "a/b"}, "application/json", []byte(body))); err != nil {
			t.Fatal(err)
		}
	}
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, r.RequestURI+" got "+string(body))
	}))
	defer model.Close()
	_, list := get(t, server.URL, nil)
	_, exchange := get(t, server.URL+html.UnescapeString(regexp.MustCompile(`href="(/exchange/[^"]+)"`).FindStringSubmatch(list)[1]), nil)
	action := html.UnescapeString(regexp.MustCompile(`href="(/exchange/[^"]+/again)"`).FindStringSubmatch(exchange)[1])
	send := func(to, origin string) (int, string) {
		return get(t, server.URL+action, func(r *http.Request) {
			r.Method = http.MethodPost
			r.Body = io.NopCloser(strings.NewReader(url.Values{"to": {to}, "request": {"{\r\n2}"}}.Encode()))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Origin", origin)
		})
	}
	if status, page := send(model.URL, server.URL); status != http.StatusOK || !strings.Contains(page, "/v1/a%20b/it&#39;s[1-3] got {\n2}") || !strings.Contains(page, "recorded") {
		t.Errorf("%d: %s", status, page)
	}
	if status, _ := send("file:///etc/hosts", server.URL); status != http.StatusBadRequest {
		t.Errorf("to a file: %d", status)
	}
	if status, _ := send(model.URL, "http://elsewhere.example"); status != http.StatusForbidden {
		t.Errorf("from another site: %d", status)
	}
	inPod := httptest.NewServer(page.New(page.Options{Table: opened, Logger: zap.NewNop()}))
	defer inPod.Close()
	server.URL = inPod.URL
	if status, text := send(model.URL, server.URL); status != http.StatusBadRequest || !strings.Contains(text, "Service") {
		t.Errorf("from a pod to itself: %d %s", status, text)
	}
}

// TestErase: a hostile page in the same browser can delete nothing, and neither can a condition that was written wrongly.
func TestErase(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	server, opened := serve(t, nil)
	if err := opened.Add(event("request", map[string]string{"userid": "42", "team": "risk"}, "application/json", []byte(`{}`))); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		method, query, origin string
		status                int
	}{
		{"DELETE", "?userid=42", "http://evil.example.com", 403},
		{"DELETE", "?userid=42", "null", 403},
		{"OPTIONS", "?userid=42", "http://evil.example.com", 403}, // A browser asks this before it sends a DELETE.
		{"OPTIONS", "?userid=42", "", 405},
		{"GET", "?userid=42", "", 405}, // An image or a link needs no Origin, and a ping may have none.
		{"POST", "?userid=42", "", 405},
		{"DELETE", "", "", 400},
		{"DELETE", "?userid=", "", 400},
		{"DELETE", "?team=risk&userid=", "", 400},
		{"DELETE", "?team=risk&userid=%zz", "", 400},
		{"DELETE", "?userid=42&userid=7", "", 400},
		{"DELETE", "?_as=raw", "", 400},
		{"DELETE", "?userid=7", "", 200},
		{"DELETE", "?userid=42", "", 200},
	} {
		if _, found := get(t, server.URL+"/exchanges.jsonl", nil); !strings.Contains(found, `"user_id":"42"`) {
			t.Fatalf("before %+v: the table has only %q", test, found)
		}
		status, _ := get(t, server.URL+"/exchanges"+test.query, func(r *http.Request) {
			r.Method = test.method
			if test.origin != "" {
				r.Header.Set("Origin", test.origin)
			}
		})
		if status != test.status {
			t.Errorf("%+v: status %d", test, status)
		}
	}
	if _, found := get(t, server.URL+"/exchanges.jsonl", nil); found != "" {
		t.Errorf("the table still has %s", found)
	}
}
