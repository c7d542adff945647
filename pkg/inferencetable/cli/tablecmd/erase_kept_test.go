/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// checkKept checks that an erasure has listed exactly these rows, and that its commands erase them and no others.
func (s *shop) checkKept(result clitest.Result, reason string, want ...string) {
	s.t.Helper()
	clitest.CheckResult(s.t, result, 1, reason)
	var got []string
	for _, command := range printedCommand.FindAllString(result.String(), -1) {
		_, id, _ := strings.Cut(command, "correlation_id=")
		got = append(got, strings.Fields(id)[0])
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("got the kept rows %q, want %q:\n%s", got, want, result)
	}
	before := s.count(table.Filter{})
	followCommands(s.t, result)
	if erased := before - s.count(table.Filter{}); erased != len(want) {
		s.t.Errorf("the printed commands erased %d rows, want %d", erased, len(want))
	}
}

func TestEraseByTextListsTheHopsThatItKeeps(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 2} {
		s, at := newShop(t, servers), time.Now().Add(-time.Minute)
		for id, texts := range map[string][2]string{
			"outer": {"Erika", "71000"}, "inner": {"Case 7", "Marisol"}, "both": {"Wilma", "Wilma"}, "other": {"Bo", "5"},
		} {
			s.gateway.chat(id, at, time.Second, "", texts[0], 1)
			s.model.chat(id, at, time.Millisecond, "", texts[1], 1)
		}
		const erase = "erase --yes --max-delete=9 "
		s.checkKept(s.run(erase+"Erika"), "an inner hop", "llm-outer")
		s.checkKept(s.run(erase+"Marisol"), "an outer hop", "gateway-inner")
		clitest.CheckResult(t, s.run(erase+"Wilma"), 0, "Erased 2 requests")
	}
}

func TestEraseByUserOrSessionListsTheLaterTurnsOfAStoredHistory(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"session_id=s1", "user_id=ada --allow-anonymous=all"} {
		s, start := newShop(t, 1), time.Now().Add(-time.Minute)
		for n, request := range []string{`"user":"ada"`, `"previous_response_id":"resp_0"`, `"user":"bo"`} {
			at, id := start.Add(time.Duration(n)*time.Second), fmt.Sprint(n+1)
			attributes := map[string]string{"subject": "/v1/responses", "sessionid": "s" + id}
			s.model.send("request", id, at, `{"model":"m","input":"Hello",`+request+"}", attributes)
			s.model.send("response", id, at, fmt.Sprintf(`{"id":"resp_%d","object":"response","output":[]}`, n), attributes)
		}
		s.checkKept(s.run("erase --yes "+filter), "a later turn", "llm-2")
	}
}

func TestEraseByTextListsTheLaterTurnsOfAStoredHistory(t *testing.T) {
	t.Parallel()
	const previous = `"previous_response_id":"resp_%d","input":"Go on"`
	for name, test := range map[string]struct {
		// turn refers to the turn with the given number, and every turn has the fields in all.
		path, turn, all       string
		logsOnlyResponses     bool
		hasSessionForEachTurn bool
	}{
		"previous response":  {path: "/v1/responses", turn: previous},
		"split conversation": {path: "/v1/responses", turn: previous, hasSessionForEachTurn: true},
		"mode response":      {path: "/v1/responses", turn: previous, logsOnlyResponses: true},
		"item reference":     {path: "/v1/responses", turn: `"input":[{"type":"item_reference","id":"msg_%d"}]`},
		"conversation":       {path: "/v1/responses", turn: `"input":"After %d"`, all: `"conversation":"conv_1234567890",`},
		"thread":             {path: "/v1/messages", turn: `"thread":{"previous_message_id":"resp_%d"},"messages":[]`},
	} {
		t.Run(name, func(t *testing.T) {
			s, start := newShop(t, 2), time.Now().Add(-time.Minute)
			send := func(n int, request, answer string) {
				at, id := start.Add(time.Duration(n)*time.Second), fmt.Sprint(n)
				attributes, echo := map[string]string{"subject": test.path}, ""
				if test.hasSessionForEachTurn {
					attributes["sessionid"] = id
				}
				if test.logsOnlyResponses {
					attributes["unpaired"], echo = "true", request+","
				} else {
					s.model.send("request", id, at, `{"model":"m",`+request+"}", attributes)
				}
				response := fmt.Sprintf(`{%s"id":"resp_%d","object":"response","output":[{"id":"msg_%[2]d",`+
					`"type":"message","role":"assistant","content":[{"type":"output_text","text":%[3]q}]}]}`, echo, n, answer)
				if test.path == "/v1/messages" {
					response = fmt.Sprintf(`{"id":"resp_%d","type":"message","content":[{"type":"text","text":%q}]}`, n, answer)
				}
				s.model.send("response", id, at, response, attributes)
			}
			send(1, test.all+`"input":"Hello"`, "Who is there?")
			send(2, test.all+fmt.Sprintf(test.turn, 1), "Hello, Erika")
			send(3, test.all+fmt.Sprintf(test.turn, 2), "Elm Lane, I see")
			send(4, test.all+fmt.Sprintf(test.turn, 3), "Get well soon")
			send(5, `"input":"Hello"`, "Hello, stranger")
			send(6, fmt.Sprintf(test.turn, 5), "Goodbye, Wilma")

			clitest.CheckResult(t, s.run("erase --yes --max-delete=9 --allow-linked Wilma"), 0, "Erased 1 request")
			s.checkKept(s.run("erase --yes --max-delete=9 Erika"), "a later turn", "llm-3", "llm-4")
		})
	}
}

func TestEraseListsTheLaterTurnsOfAConversation(t *testing.T) {
	t.Parallel()
	start := func(servers int, session string) *shop {
		s, at := newShop(t, servers), time.Now().Add(-time.Minute)
		var history string
		for i, text := range []string{"Hello", "I am Erika", "I live in Elm Lane", "Goodbye"} {
			at = at.Add(time.Second)
			question, answer := fmt.Sprintf(`{"role":"user","content":%q}`, text), `{"role":"assistant","content":"Go on"}`
			attributes := map[string]string{"sessionid": session}
			s.model.send("request", fmt.Sprint(i), at, `{"model":"m","messages":[`+history+question+`]}`, attributes)
			s.model.send("response", fmt.Sprint(i), at, `{"choices":[{"message":`+answer+`}]}`, attributes)
			if session == "" {
				history += question + "," + answer + ","
			}
		}
		s.model.chat("stranger", at, time.Millisecond, "", "Opening hours", 1)
		return s
	}
	for _, servers := range []int{1, 2} {
		s := start(servers, "chat-7")
		s.checkKept(s.run("erase --yes correlation_id=llm-1"), "the same session", "llm-2", "llm-3")
		s = start(servers, "chat-7")
		s.checkKept(s.run("erase --yes Erika --max-delete=1"), "an earlier turn of the same", "llm-0", "llm-2", "llm-3")
		s = start(servers, "chat-7")
		clitest.CheckResult(t, s.run("erase --yes Goodbye --max-delete=1 --allow-linked"), 0, "Erased 1 ", "llm-0")

		// In their order, the printed commands keep no turn.
		s = start(servers, "chat-7")
		for _, match := range printedCommand.FindAllStringSubmatch(s.run("erase --yes correlation_id=llm-1").String(), -1) {
			clitest.CheckResult(t, cli.Run(t, strings.ReplaceAll(match[1], "'", "")+" --yes"), 0)
		}
		if left := s.count(table.Filter{}); left != 2 {
			t.Errorf("%d rows are left, want the first turn and the stranger's", left)
		}

		s = start(servers, "chat-7")
		clitest.CheckResult(t, s.run("erase --yes correlation_id=llm-3"), 0)
		clitest.CheckResult(t, s.run("erase --yes correlation_id=llm-1 --allow-linked --reason accepted"), 0, "llm-2")
		if !s.isListedAsComplete("accepted") {
			t.Error("the erasure is not listed as complete")
		}

		s = start(servers, "")
		result := s.run("erase --yes correlation_id=llm-1")
		s.checkKept(result, "strangers can share")
		_, command, _ := strings.Cut(result.String(), "  sidenote find ")
		command, _, _ = strings.Cut(strings.ReplaceAll(command, "'", ""), "\n")
		clitest.CheckResult(t, cli.Run(t, "find "+command), 0, "Elm Lane", "3 of 3")
	}
}

// appendOlderRow stores a request without the columns that ingestion derives from its body.
func (s *shop) appendOlderRow(id, contentType, body string) {
	now := time.Now()
	x := table.Exchange{
		Time: table.NewTimestamp(now), CorrelationID: id, Service: "llm", Path: "/v1/chat/completions", RequestType: contentType,
	}
	x.SetRequestBody([]byte(body))
	event := table.Event{
		Kind: table.KindRequest, ID: table.NewDigest(id), Time: now, ReceivedAt: now, IsUnpaired: true, Exchange: x,
	}
	if err := s.servers[0].Append(s.t.Context(), &event); err != nil {
		s.t.Fatal(err)
	}
}

func TestEraseListsTheOlderRowsThatItWouldFindIfTheyWereNew(t *testing.T) {
	t.Parallel()
	form := func(name string) string {
		letter := base64.StdEncoding.EncodeToString([]byte("Dear " + name + strings.Repeat(", how are you", 20)))
		return "A preamble\r\n--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n" + letter + "\r\n--b--\r\n"
	}
	const byText = "--max-delete=9 --allow-opaque-bodies "
	for _, test := range []struct{ contentType, hers, others, filter string }{
		{"text/plain; charset=ISO-8859-2", "I am Milo\xb9", "I am Ale\xb9", byText + "Miloš"},
		{"text/plain; charset=iso-2022-jp", "\x1b$B;3ED\x1b(B", "\x1b$BEDCf\x1b(B", byText + "山田"},
		{"multipart/form-data; boundary=b", form("Marisol"), form("Wilma"), byText + "Marisol"},
		{"application/json", `{"user":1.2345678E7}`, `{"user":1.2345679E7}`, "--allow-anonymous=all user_id=12345678"},
	} {
		for _, servers := range []int{1, 2} {
			s := newShop(t, servers)
			s.appendOlderRow("hers", test.contentType, test.hers)
			s.appendOlderRow("others", test.contentType, test.others)
			s.checkKept(s.run("erase --yes --allow-linked "+test.filter), "an older row", "hers")
			clitest.CheckResult(t, s.run("erase --yes "+test.filter), 0)
		}
	}
}

func TestEraseCountsABodyInAnUnknownCharsetAsOpaque(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		charset, body, name string
		isOpaque            bool
	}{
		{"ibm850", "I am M\x81ller", "Müller", true},
		{"IBM850", "I am Strau\xe1", "Strauß", true},
		{"ibm037", "\xc5\x99\x89\x92\x81", "Erika", true},
		{"ibm850", "I am M\x81ller", "Łukasz", true}, // It is opaque for two reasons, and counts once.
		{"ibm850", "I am Wilma", "Müller", false},
		{"ibm850", "I am Jörg", "Müller", false},
		{"iso-8859-2", "I am Ale\xb9", "Müller", false},
		{"iso-8859-2", "I am Ale\xb9", "Łukasz", false},
		{"", "I am Milo\xb9, hello", "Miloš", true},
		{"utf-8", "I am Milo\xb9, hello", "Miloš", true},
		{"", "I am Milo\xb9, hello", "Strauss", false},
	} {
		for _, kind := range []string{"request", "response", "form"} {
			s := newShop(t, 1)
			contentType, body := strings.TrimSuffix("text/plain; charset="+test.charset, "; charset="), test.body
			if kind == "form" {
				body = "--b\r\nContent-Disposition: form-data; name=a\r\nContent-Type: " + contentType + "\r\n\r\n" + body + "\r\n--b--\r\n"
				kind, contentType = "request", "multipart/form-data; boundary=b"
			}
			s.model.send(kind, "1", time.Now(), body, map[string]string{"datacontenttype": contentType, "unpaired": "true"})
			erase := "erase --yes --max-delete=9 " + test.name
			if test.isOpaque {
				clitest.CheckResult(t, s.run(erase), 1, ": 1 body")
				erase += " --allow-opaque-bodies"
			}
			clitest.CheckResult(t, s.run(erase), 0)
		}
	}
}

func TestEraseReadsTheDeclaredCharsetOfAPart(t *testing.T) {
	t.Parallel()
	source := clitest.NewTable(t)
	source.AddRequest("a", "multipart/form-data; boundary=b", "--b\r\nContent-Disposition: form-data; name=a; filename=a\r\n"+
		"Content-Type: text/plain; charset=iso-8859-2\r\n\r\nI am Milo\xb9\r\n--b--\r\n")
	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=9 Miloš --from "+source.URL), 0, "Erased 1 ")
}
