/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import "testing"

func TestThreads(t *testing.T) {
	hello := chat(user("Hello"), assistant("Hi."))
	thread := func(session, thread, parent string, more ...string) turn {
		for name, value := range map[string]string{"sessionid": session, "threadid": thread, "parentthreadid": parent} {
			if value != "" {
				more = append(more, name, value)
			}
		}
		return hello.with(more...)
	}
	byAda := func(tn turn) turn {
		tn.request = `{"user":"ada",` + tn.request[1:]
		return tn
	}

	// Each turn has two letters: its conversation, and its parent.
	for name, test := range map[string]struct {
		want  string
		turns []turn
	}{
		"Codex": {"a-bacba-", []turn{
			thread("s", "s", ""), thread("s", "t", "s"), thread("s", "u", "t"), thread("s", "", ""),
		}},
		"Claude Code":      {"a-bacb", []turn{thread("s", "", ""), thread("s", "t", ""), thread("s", "u", "t")}},
		"opencode":         {"a-bacb", []turn{thread("s", "", ""), thread("t", "", "s"), thread("u", "", "t")}},
		"only threads":     {"a-baa-", []turn{thread("", "s", ""), thread("", "t", "s"), thread("s", "", "")}},
		"other session":    {"abcd", []turn{thread("r", "t", ""), thread("s", "t", "")}},
		"IDs run together": {"abcd", []turn{thread("a", "bc", ""), thread("ab", "c", "")}},
		"own parent":       {"a-b-", []turn{thread("s", "", "s"), thread("s", "t", "t")}},
		"cycle":            {"abba", []turn{thread("s", "", "t"), thread("t", "", "s")}},
		"only a parent":    {"a-", []turn{thread("", "", "s")}},
		"user in the body": {"a-bacd", []turn{byAda(thread("s", "", "")), byAda(thread("t", "", "s")), thread("t", "", "s")}},
		"other tenants": {"a-bcdefg", []turn{
			thread("s", "", ""), thread("t", "", "s", "userid", "eve"), thread("t", "", "s", "team", "sales"),
			thread("t", "", "s", "namespace", "other"),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, PipelineOptions{TeamBy: "team"})
			var ids []string
			for i, tn := range test.turns {
				x := f.row(tn.events(i + 1)...)
				ids = append(ids, x.ConversationID, x.ParentConversationID)
			}
			if got := letterPattern(t, ids); got != test.want {
				t.Errorf("got the conversations and parents %s, want %s", got, test.want)
			}
		})
	}
}
