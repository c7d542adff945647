/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/transcript"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

func (c *conversationReader) fileName(extension string) string {
	const idBytes = 8
	return "conversation-" + c.id[:min(len(c.id), idBytes)] + extension
}

func (s *queryPages) handleConversationHTML(w http.ResponseWriter, r *site.Request) error {
	c, err := openRequestedConversation(r)
	if err != nil {
		return err
	}
	view, err := c.readView(r.Context(), newTurnFormatter(site.Filter{}, downloadLimits, nil), 1, s.prices)
	if err != nil {
		return err
	}
	s.RenderDownload(w, c.fileName(".html"), "conversation.html", view)
	return nil
}

// handleConversationJSON streams a whole conversation as a JSON download, one turn at a time. The fields "complete" and
// "errors" come last, because they are known only at the end.
func (s *queryPages) handleConversationJSON(w http.ResponseWriter, r *site.Request) error {
	c, err := openRequestedConversation(r)
	if err != nil {
		return err
	}
	site.SetAttachment(w, "application/json", c.fileName(".json"))
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	write := func(prefix string, value any) bool {
		_, err := fmt.Fprint(w, prefix)
		return err == nil && encoder.Encode(value) == nil
	}

	write(`{"conversation_id": `, c.id)
	_, _ = fmt.Fprint(w, `, "turns": [`)
	separator := ""
	err = c.eachTurn(r.Context(), position{}, func(turn *transcript.Turn) bool {
		isWritten := write(separator, turn)
		separator = ", "
		return isWritten
	})

	problems := describeUnreadable(c.unreadable)
	if err != nil {
		s.LogError(err)
		problems = append(problems, site.DescribeError(err))
	}
	write(`], "complete": `, len(problems) == 0)
	write(`, "errors": `, problems)
	_, _ = fmt.Fprintln(w, "}")
	return nil
}

func describeUnreadable(files []*table.UnreadableError) []string {
	view := site.NewUnreadableView(files)
	problems := []string{}
	for _, file := range view.Files {
		problems = append(problems, file.Error())
	}
	if view.Omitted > 0 {
		problems = append(problems, strutil.Count(view.Omitted, "more file")+" cannot be read")
	}
	return problems
}
