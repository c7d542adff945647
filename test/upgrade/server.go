/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// server is a running table server, with the CLI of the same build.
type server struct {
	*process
	build         Build
	eventsURL, ui string
}

// startServer starts a table server that redacts email addresses.
func startServer(t *testing.T, build Build, dir string, remote []string, flags ...string) *server {
	t.Helper()
	return startPlainServer(t, build, dir, remote, append(flags, "--redact-values=email")...)
}

// startPlainServer starts a table server on dir. remote holds the flags for a bucket or a catalog, if any.
func startPlainServer(t *testing.T, build Build, dir string, remote []string, flags ...string) *server {
	t.Helper()
	name := "sidenote"
	if len(remote) > 0 {
		name = "sidenote-table"
	}
	program := build.program(t, name)
	events, ui := reserveAddress(t), reserveAddress(t)
	args := slices.Concat([]string{
		"table", "--dir", dir, "--listen", events, "--ui-address", ui, "--ui-token=false",
		"--team-by=team", "--drift-interval=0",
	}, remote, flags)
	s := &server{process: startProcess(t, program, args...), build: build, eventsURL: "http://" + events, ui: "http://" + ui}
	s.await("it was ready", func() bool { return responds(s.eventsURL+"/healthz") && responds(s.ui+"/api/v1/removals") })
	return s
}

func (s *server) post(header http.Header, body []byte) {
	s.t.Helper()
	if response, isSuccess := send(http.MethodPost, s.eventsURL, header, body); !isSuccess {
		s.fail(fmt.Sprintf("has refused the event %s: %s", header.Get("Ce-Id"), response))
	}
}

func (s *server) get(url string) string {
	s.t.Helper()
	response, isSuccess := send(http.MethodGet, url, http.Header{}, nil)
	if !isSuccess {
		s.fail(fmt.Sprintf("has refused %s: %s", url, response))
	}
	return response
}

func (s *server) cli(args ...string) (stdout, stderr string) {
	s.t.Helper()
	return Run(s.t, s.build.program(s.t, "sidenote"), append(args, "--from", s.ui)...)
}

func (s *server) awaitWaitingScores(count int) {
	s.t.Helper()
	line := fmt.Sprintf("\nsidenote_table_unmatched_scores %d\n", count)
	s.await(fmt.Sprint(count, " scores were waiting"), func() bool {
		return strings.Contains(s.get(s.eventsURL+"/metrics"), line)
	})
}

// readRows returns every value of every row of a table, which is a directory or a URL.
func readRows(t *testing.T, build Build, table string) Answers {
	t.Helper()
	stdout, _ := Run(t, build.program(t, "sidenote"), "find", "--limit=0", "-o", "json", "--from", table)
	rows := decodeObjects(t, stdout)
	if len(rows) == 0 {
		t.Fatalf("the build %s finds no rows in %s", build, table)
	}
	answers := Answers{"rows": fmt.Sprint(len(rows))}
	for _, row := range rows {
		answers.add(fmt.Sprint("row ", row["correlation_id"]), row)
	}
	return answers
}

// describe asks the questions that every commit understands.
func (s *server) describe() Answers {
	s.t.Helper()
	prices := filepath.Join(s.t.TempDir(), "prices.yaml")
	const priceList = "{currency: USD, models: [{model: m, input: 3, cached: 0.3, cache_write: 3.75, output: 15}]}"
	must(s.t, os.WriteFile(prices, []byte(priceList), 0o600))
	since := endedMonth.Format("2006-01") + "-01"
	usage, _ := s.cli("usage", "--since", since, "--by=team", "--prices", prices, "-o", "json")

	answers := readRows(s.t, s.build, s.ui)
	answers.add("usage", decodeObjects(s.t, usage)[0])
	answers.add("completeness", decodeObjects(s.t, s.get(s.ui+"/api/v1/completeness?since="+since))[0])
	answers.add("removals", decodeObjects(s.t, `{"all": `+s.get(s.ui+"/api/v1/removals")+"}")[0])
	return answers
}

// find returns the IDs of the matching rows, followed by the warnings.
func (s *server) find(filter string) string {
	s.t.Helper()
	stdout, stderr := s.cli("find", filter, "--limit=0", "--include-resent", "-o", "json")
	var ids []string
	for _, row := range decodeObjects(s.t, stdout) {
		ids = append(ids, strings.TrimPrefix(fmt.Sprint(row["correlation_id"]), "order-"))
	}
	slices.Sort(ids)
	_, warnings, _ := strings.Cut(stderr, "\n") // The first line has the time that the search took.
	return strings.Join(ids, " ") + "\n" + warnings
}

// query adds the results of searches, reports and exports to answers.
func (s *server) query(answers Answers, phase string) {
	s.t.Helper()
	for _, filter := range []string{
		"parcel", "kettle", "input:parcel", "id=chatcmpl-0000000000212", "user_id=user-1", "failed=true", "score.helpful<1",
		"redacted=true", "redacted=false", "redacted!=true", "request_redacted=false", "query_partial=false",
		"sampled_rate=1", "sampled_rate<5", "agent_instance=sidecar-1", "model=*", garayWord,
	} {
		answers[phase+": find "+filter] = s.find(filter)
	}
	for _, field := range []string{"agent_instance", "sampled_rate", "redacted", "model"} {
		question := phase + ": usage --by " + field
		answers[question], _ = s.cli("usage", "--since", endedMonth.Format("2006-01-02"), "--by", field, "-o", "csv")
	}
	for _, format := range []string{"chats", "evals"} {
		path := filepath.Join(s.t.TempDir(), "export.jsonl")
		s.cli("export", "service=shop", "--format", format, "-o", path)
		content, err := os.ReadFile(path)
		must(s.t, err)
		for i, line := range decodeObjects(s.t, string(content)) {
			answers.add(fmt.Sprint(phase, ": export ", format, " / ", i), line)
		}
	}
	maps.DeleteFunc(answers, func(key, _ string) bool { return strings.HasSuffix(key, "conversation_id") }) // It is random.
}
