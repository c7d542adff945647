/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// posted is a request to a subscriber, with the names of its header as they are on the wire: Quarkus,
// under TrustyAI in Java, keeps them.
type posted struct {
	path   string
	header map[string]string
	body   string
}

// subscribe serves a subscriber that takes everything.
func subscribe(t *testing.T) (url string, all func() []posted) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var got []posted
	serve := func(connection net.Conn) {
		defer connection.Close()
		for reader := bufio.NewReader(connection); ; {
			start, err := reader.ReadString('\n')
			if err != nil {
				return
			}
			p := posted{path: strings.Fields(start)[1], header: make(map[string]string)}
			for line, _ := reader.ReadString('\n'); line != "\r\n"; line, _ = reader.ReadString('\n') {
				name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
				p.header[name] = value
			}
			length := 0
			_, _ = fmt.Sscan(p.header["Content-Length"], &length)
			body := make([]byte, length)
			_, _ = io.ReadFull(reader, body)
			p.body = string(body)
			mu.Lock()
			got = append(got, p)
			mu.Unlock()
			fmt.Fprint(connection, "HTTP/1.1 204 No Content\r\n\r\n")
		}
	}
	go func() {
		for connection, err := listener.Accept(); err == nil; connection, err = listener.Accept() {
			t.Cleanup(func() { connection.Close() })
			go serve(connection)
		}
	}()
	t.Cleanup(func() { listener.Close() })
	return "http://" + listener.Addr().String(), func() []posted {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(got)
	}
}

// TestProfileKServe gives the subscribers of KServe's logger what they read:
//
//   - TrustyAI in Java (CloudEventConsumer.java) maps the exact type, joins by ce-id, and reads
//     Ce-Inferenceservicename;
//   - TrustyAI in Python (consumer_endpoint.py) joins by ce-id, and reads bodies of JSON types only;
//   - Alibi-detect's server (server.py) reads the body at /, and copies the extensions;
//   - Seldon's request logger (log_helper.py) names an index after Ce-Namespace and
//     Ce-Inferenceservicename, and a document after Ce-Id.
func TestProfileKServe(t *testing.T) {
	const request, response = `{"instances": [[6.8, 2.8]]}`, `{"predictions": [1]}`
	url, all := subscribe(t)
	answers := map[string]http.HandlerFunc{
		"/v1/models/iris:predict": responds(200, "application/json", "", response),
		"/fails":                  responds(500, "text/plain", "", "no"),
		"/streams":                responds(200, "text/event-stream", "", "data: {}\n\n"),
		"/large":                  responds(200, "application/json", "", `"`+strings.Repeat("x", 2000)+`"`),
	}
	r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { answers[r.URL.Path](w, r) })),
		agenttest.WithSettings("profile: kserve", "inferenceService: iris", "namespace: team-a", "component: predictor", "maxPayloadBytes: 1000", "headers: {tenant: X-Tenant}"),
		agenttest.WithArgs("--sink="+url, "--metadata=team=ml, \"é\""))
	header := http.Header{"Content-Type": {"application/json"}, "X-Tenant": {"acme"}}
	r.Do(http.MethodPost, "/v1/models/iris:predict", header, strings.NewReader(request))
	header.Set("Ce-Id", "of-the-client")
	r.Do(http.MethodPost, "/v1/models/iris:predict", header, strings.NewReader(request))
	r.WaitIdle()

	bodies := make(map[string]map[string]string)
	for _, event := range all() {
		id, kind := event.header["Ce-Id"], strings.TrimPrefix(event.header["Ce-Type"], "org.kubeflow.serving.inference.")
		if bodies[id] == nil {
			bodies[id] = make(map[string]string)
		}
		bodies[id][kind] = event.body
		var annotations map[string]string
		err := json.Unmarshal([]byte(event.header["Ce-Annotations"]), &annotations)
		for name, want := range map[string]string{
			"Content-Type": "application/json", "Ce-Specversion": "1.0", "Ce-Inferenceservicename": "iris", "Ce-Namespace": "team-a",
			"Ce-Component": "predictor", "Ce-Metadata": `{"X-Tenant":["acme"]}`, "Ce-Source": agenttest.Source,
		} {
			if event.header[name] != want {
				t.Errorf("%s is %q, want %q", name, event.header[name], want)
			}
		}
		if event.path != "/" || event.header["Ce-Time"] == "" || event.header["Ce-Recordedtime"] == "" || err != nil || annotations["team"] != `ml, "é"` {
			t.Errorf("posted to %s: %v", event.path, event.header)
		}
	}
	if len(bodies) != 2 || bodies["of-the-client"] == nil {
		t.Errorf("subscribers join %v", bodies)
	}
	for id, pair := range bodies {
		if pair["request"] != request || pair["response"] != response {
			t.Errorf("%s has %v", id, pair)
		}
	}

	// What they can't read is left out.
	for _, path := range []string{"/fails", "/streams", "/large"} {
		r.Do(http.MethodPost, path, header, strings.NewReader(request))
	}
	r.Do(http.MethodPost, "/v1/models/iris:predict", http.Header{"Content-Encoding": {"compress"}}, strings.NewReader(request))
	if counts := r.WaitIdle().Events; len(all()) != 8 || counts.Filtered["profile"] != 4 {
		t.Errorf("%d events; counted %+v", len(all()), counts)
	}
}

// TestKServesOwnCases are those of its logger's handler (KServe 0.17, pkg/logger/handler_test.go), with the
// arguments that its webhook writes. The last one differs on purpose: no events go to a bucket.
func TestKServesOwnCases(t *testing.T) {
	const request, response = `{"instances":[[0,0,0]]}`, `{"instances":[[4,5,6]]}`
	for name, test := range map[string]struct {
		status    int
		url       string // of the sink, if it isn't the subscriber's
		arguments []string
		bodies    []string
		header    map[string]string // of the request's event
	}{
		"logger":          {status: 200, bodies: []string{request, response}},
		"with metadata":   {200, "", []string{"--metadata-headers", "Foo,Fizz"}, []string{request, response}, map[string]string{"Ce-Metadata": `{"Fizz":["buzz"],"Foo":["bar"]}`}},
		"with annotation": {200, "", []string{"--metadata-annotations", "Foo=Bar,Fizz=Buzz"}, []string{request, response}, map[string]string{"Ce-Annotations": `{"Fizz":"Buzz","Foo":"Bar"}`}},
		"bad response":    {status: 400, bodies: []string{request}},
		"store":           {status: 200, url: "s3://bucket"},
	} {
		t.Run(name, func(t *testing.T) {
			url, all := subscribe(t)
			model := agenttest.Serve(t, responds(test.status, "application/json", "", response))
			a := agenttest.InProcess(launch)(t, append([]string{
				"--log-url", cmp.Or(test.url, url+"#kserve"), "--log-mode", "all", "--inference-service", "mymodel", "--namespace", "default",
				"--endpoint", "default", "--component", "default", "--component-port", model.Port(),
			}, test.arguments...))
			answer, body := a.Do(http.MethodPost, "/", http.Header{"Foo": {"bar"}, "Fizz": {"buzz"}}, strings.NewReader(request))
			if answer.StatusCode != test.status || body != response {
				t.Errorf("the client got %d %q", answer.StatusCode, body)
			}
			a.WaitIdle()
			var bodies []string
			for _, event := range all() {
				bodies = append(bodies, event.body)
				for name, value := range test.header {
					if event.header[name] != value {
						t.Errorf("%s is %q, want %q", name, event.header[name], value)
					}
				}
			}
			if slices.Sort(bodies); !slices.Equal(bodies, test.bodies) {
				t.Errorf("the subscriber got %q", bodies)
			}
		})
	}
}
