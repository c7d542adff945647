//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// isolatedBinaryEnv holds the path of sidenote in a test process that has its own network namespace.
const isolatedBinaryEnv = "ISOLATED_SIDENOTE"

// liveClient is one run of a real client, and what Sidenote must make of it.
type liveClient struct {
	name string
	// program is a path in the installation directory: an interpreter, or a coding agent.
	program string
	// followUps are the user's messages after shopQuestion.
	followUps []string
	script    []step

	// wantTurns, wantSubAgentTurns and wantUnlinked count the requests in the run's conversation, in its sub-agent's,
	// and in any other.
	wantTurns         int
	wantSubAgentTurns int
	wantUnlinked      int
	// warmUps counts the requests among them that ask for no answer. They are neither exported nor replayed.
	warmUps int
	// wantCalls has all calls on the conversation's page.
	wantCalls []shownCall
	// hasTextResults is set if the calls and their results are text. The results must be visible.
	hasTextResults bool
	// wantChats counts the exported lines. A line ends where the client changes the system prompt, the tools, or an
	// answer that it sends back.
	wantChats int
	// encrypted counts the requests that have encrypted messages, and cannot be exported.
	encrypted int
}

// shownCall is the name of a tool, and a part of its result.
type shownCall struct{ tool, result string }

// TestLiveClients runs real agent frameworks and coding agents through "sidenote dev" against a scripted model.
func TestLiveClients(t *testing.T) {
	requireInstallDir(t)
	sidenoteBinary, isIsolated := os.LookupEnv(isolatedBinaryEnv)
	if !isIsolated {
		sidenoteBinary = buildBinary(t, "sidenote")
	}
	for _, client := range liveClients {
		t.Run(client.name, func(t *testing.T) {
			program := requireInstalled(t, client.program)
			if !isIsolated {
				rerunWithoutNetwork(t, sidenoteBinary)
				return
			}

			model := &scriptedModel{steps: client.script}
			dev := startDev(t, sidenoteBinary, "http://127.0.0.1:"+agenttest.Serve(t, model).Port())
			client.run(t, program, dev.agentURL)
			rows := slices.Collect(maps.Values(dev.waitForRows(t, int(model.requests.Load()))))

			conversationID := client.assertConversations(t, rows)
			client.assertPages(t, dev, conversationID)
			client.assertExport(t, dev, len(rows)-client.warmUps-client.encrypted)
			client.assertReplay(t, dev, len(rows)-client.warmUps)
		})
	}
}

// rerunWithoutNetwork runs the current subtest in a new process, whose network namespace has only loopback.
func rerunWithoutNetwork(t *testing.T, sidenoteBinary string) {
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--map-root-user",
		"sh", "-c", `ip link set lo up && exec "$@"`, "sh",
		os.Args[0], "-installed="+*installDir, "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	cmd.Env = append(os.Environ(), isolatedBinaryEnv+"="+sidenoteBinary)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, output)
	}
}

// run runs the client to its end, with an empty home directory and none of the user's environment.
func (c liveClient) run(t *testing.T, program, agentURL string) {
	binDir, programName := filepath.Split(program)
	command := []string{"./live_clients.sh"}
	switch programName {
	case "python":
		command = []string{program, "live_clients.py"}
	case "node":
		command = []string{program, "live_clients.mjs"}
	}
	args := slices.Concat(command[1:], []string{c.name, shopQuestion}, c.followUps)

	cmd := exec.CommandContext(t.Context(), command[0], args...)
	cmd.Env = []string{
		"HOME=" + t.TempDir(),
		"PATH=" + binDir + ":/usr/bin:/bin",
		"NODE_PATH=" + filepath.Join(binDir, "../lib/node_modules"),
		"OPENAI_API_KEY=unused",
		"OPENAI_BASE_URL=" + agentURL + "/v1",
	}
	output, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(output), shopAnswer) {
		t.Fatalf("run the client: got error %v, want %q in the output:\n%s", err, shopAnswer, output)
	}
}

// assertConversations returns the ID of the conversation in which the question was answered.
func (c liveClient) assertConversations(t *testing.T, rows []table.Exchange) string {
	i := slices.IndexFunc(rows, func(row table.Exchange) bool { return strings.Contains(row.Output, shopAnswer) })
	if i < 0 || rows[i].ConversationID == "" {
		t.Fatalf("got no conversation with the output %q", shopAnswer)
	}
	id := rows[i].ConversationID

	var turns, subAgentTurns, unlinked int
	for _, row := range rows {
		switch id {
		case row.ConversationID:
			turns++
		case row.ParentConversationID:
			subAgentTurns++
		default:
			unlinked++
		}
	}
	if turns != c.wantTurns || subAgentTurns != c.wantSubAgentTurns || unlinked != c.wantUnlinked {
		t.Errorf("got %d requests in the conversation, %d of a sub-agent and %d others, want %d, %d and %d",
			turns, subAgentTurns, unlinked, c.wantTurns, c.wantSubAgentTurns, c.wantUnlinked)
	}
	return id
}

// assertPages checks the conversation's row in the list, and its page.
func (c liveClient) assertPages(t *testing.T, dev *devSession, conversationID string) {
	var title string
	for _, row := range selectElements(getPage(t, dev, "/"), "row-text") {
		if strings.Contains(renderHTML(t, row), conversationID) {
			// The first of these is the title.
			title = textContent(slices.Concat(selectElements(row, "row-opening"), selectElements(row, "row-input"))[0])
		}
	}
	if !isShopQuestion(title) {
		t.Errorf("got the title %.200q in the list, want the question", title)
	}

	page := getPage(t, dev, "/conversation/"+conversationID)
	if heading := textContent(selectElements(page, "h1")...); !isShopQuestion(heading) {
		t.Errorf("got the heading %.200q, want the question", heading)
	}
	related := textContent(selectElements(page, "related")...)
	if c.wantSubAgentTurns > 0 && !strings.Contains(related, depotAnswer) {
		t.Errorf("got %q under the turns, want the sub-agent's answer", related)
	}

	if c.hasTextResults {
		for _, folded := range selectElements(page, "turn-aside") {
			folded.Parent.RemoveChild(folded)
		}
		assertInOrder(t, "unfolded turns", textContent(selectElements(page, "turns")...),
			"get_price", shopPrice, "get_stock", shopStock, shopAnswer)
		return
	}
	var calls []shownCall
	for _, call := range selectElements(page, "tool-call") {
		calls = append(calls, shownCall{
			tool:   textContent(selectElements(call, "b")...),
			result: textContent(selectElements(call, "tool-result")...),
		})
	}
	isSame := func(got, want shownCall) bool {
		return got.tool == want.tool && strings.Contains(got.result, want.result)
	}
	if !slices.EqualFunc(calls, c.wantCalls, isSame) {
		t.Errorf("got the calls %q, want %q", calls, c.wantCalls)
	}
}

// isShopQuestion allows for the quotes in which opencode sends the question.
func isShopQuestion(title string) bool {
	return strings.Trim(title, `"`) == shopQuestion
}

// assertExport checks that one line has the whole run, and that each answer is trained on once.
func (c liveClient) assertExport(t *testing.T, dev *devSession, answers int) {
	path := filepath.Join(t.TempDir(), "chats.jsonl")
	output, err := exec.CommandContext(t.Context(), dev.sidenoteBinary,
		"export", "--from", dev.uiURL, "--format", "chats", "--output", path).CombinedOutput()
	exported, readErr := os.ReadFile(path)
	if err := cmp.Or(err, readErr); err != nil {
		t.Errorf("sidenote export: %v: %s", err, output)
		return
	}
	lines := slices.Collect(bytes.Lines(exported))
	var weight int
	for _, line := range lines {
		var chat struct{ Messages []struct{ Weight int } }
		if err := json.Unmarshal(line, &chat); err != nil {
			t.Fatalf("decode an exported line: %v", err)
		}
		for _, message := range chat.Messages {
			weight += message.Weight
		}
	}
	if len(lines) != c.wantChats || weight != answers {
		t.Errorf("got %d lines of weight %d, want %d of weight %d: %s",
			len(lines), weight, c.wantChats, answers, output)
	}

	want := []string{shopQuestion}
	if len(c.wantCalls) > 0 || c.hasTextResults {
		want = append(want, shopPrice)
	}
	want = slices.Concat(want, []string{shopAnswer}, c.followUps)
	i := slices.IndexFunc(lines, func(line []byte) bool { return bytes.Contains(line, []byte(want[len(want)-1])) })
	if i < 0 {
		t.Errorf("got no exported line with %q", want[len(want)-1])
		return
	}
	assertInOrder(t, "exported line", string(lines[i]), want...)
}

// assertReplay replays to a model that has stored nothing. It answers the same only if it gets the whole history.
func (c liveClient) assertReplay(t *testing.T, dev *devSession, answers int) {
	model := agenttest.Serve(t, &scriptedModel{steps: c.script})
	report := runReplay(t, dev, "--to", "http://127.0.0.1:"+model.Port(), "--to-same-model")
	if report.Outcomes["same"] != answers {
		t.Errorf("got replay outcomes %v, skipped %v, want %d times the same", report.Outcomes, report.Skipped, answers)
	}
}

func assertInOrder(t *testing.T, name, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		var found bool
		if _, text, found = strings.Cut(text, part); !found {
			t.Errorf("%s: %q is missing or out of order, want %q", name, part, parts)
			return
		}
	}
}

// getPage signs in to the web UI, and parses one of its pages.
func getPage(t *testing.T, dev *devSession, path string) *html.Node {
	t.Helper()
	pageURL, err := url.Parse(dev.uiURL)
	if err != nil {
		t.Fatal(err)
	}
	pageURL.Path = path
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Jar: jar}).Get(pageURL.String())
	if err != nil {
		t.Fatal(err)
	}
	page, err := html.Parse(strings.NewReader(agenttest.ReadAll(t, resp)))
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("get %s: got status %d and error %v, want a page", path, resp.StatusCode, err)
	}
	return page
}

// selectElements returns the elements below root that have a tag or a class of this name.
func selectElements(root *html.Node, name string) []*html.Node {
	hasClass := func(a html.Attribute) bool { return a.Key == "class" && slices.Contains(strings.Fields(a.Val), name) }
	var elements []*html.Node
	for node := range root.Descendants() {
		if node.Type == html.ElementNode && (node.Data == name || slices.ContainsFunc(node.Attr, hasClass)) {
			elements = append(elements, node)
		}
	}
	return elements
}

func textContent(elements ...*html.Node) string {
	var text strings.Builder
	for _, element := range elements {
		for node := range element.Descendants() {
			if node.Type == html.TextNode {
				text.WriteString(node.Data)
			}
		}
	}
	return strings.TrimSpace(text.String())
}

func renderHTML(t *testing.T, element *html.Node) string {
	var rendered strings.Builder
	if err := html.Render(&rendered, element); err != nil {
		t.Fatal(err)
	}
	return rendered.String()
}
