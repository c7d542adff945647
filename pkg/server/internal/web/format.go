/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxTextBytes bounds the text that a page shows of an exchange, or of a conversation. Users download the rest.
const maxTextBytes = 1 << 20

// formatClock includes the date unless it is today. In a browser, app.js converts the time to the user's time zone.
func formatClock(timestamp table.Timestamp, now time.Time) string {
	t := timestamp.Time()
	if t.Format(time.DateOnly) == now.UTC().Format(time.DateOnly) {
		return t.Format("15:04:05 UTC")
	}
	return t.Format("2 Jan 15:04:05 UTC")
}

// formatDuration returns "" for an unknown duration.
func formatDuration(milliseconds *int64) string {
	if milliseconds == nil {
		return ""
	}
	return format.Milliseconds(*milliseconds)
}

func (s *Server) formatCost(amount float64) string {
	return format.Money(amount, s.prices.Currency)
}

func formatExchangeTokens(x *table.Exchange) string {
	var counts []string
	if x.InputTokens != nil {
		counts = append(counts, format.Count(*x.InputTokens)+" in")
	}
	if x.OutputTokens != nil {
		counts = append(counts, format.Count(*x.OutputTokens)+" out")
	}
	return strings.Join(counts, ", ")
}

func formatConversationTokens(conversation table.Conversation) string {
	if conversation.InputTokens == 0 && conversation.OutputTokens == 0 {
		return ""
	}
	return format.Count(conversation.InputTokens) + " in, " + format.Count(conversation.OutputTokens) + " out"
}

// statusBadge shows whether an exchange succeeded. Class is a CSS class.
type statusBadge struct {
	Class, Label, Title string
}

func newStatusBadge(x *table.Exchange) statusBadge {
	code := strconv.FormatInt(x.Status, 10)
	switch {
	case x.Unsplit != "" && !x.HasFailed():
		return statusBadge{Class: "warning", Label: "unsplit", Title: "Messages were not logged one by one"}
	case x.Failed == nil:
		return statusBadge{Class: "pending", Label: "…", Title: "No response event has arrived"}
	case x.IsCancelled():
		return statusBadge{Class: "warning", Label: "cancelled", Title: "The client left before the response had ended"}
	case x.HasFailed() && x.GRPCError() != "":
		return statusBadge{Class: "error", Label: x.GRPCError(), Title: "Failed"}
	case x.HasFailed() && x.Status == 0:
		return statusBadge{Class: "error", Label: "failed", Title: "The model did not respond"}
	case x.HasFailed() && x.Status < 300:
		return statusBadge{Class: "error", Label: code + " broken", Title: "The response is incomplete or has an error"}
	case x.HasFailed():
		return statusBadge{Class: "error", Label: code, Title: "Failed"}
	case x.Status == 0:
		return statusBadge{Class: "success", Label: "ok", Title: "Succeeded"}
	default:
		return statusBadge{Class: "success", Label: code, Title: "Succeeded"}
	}
}

// indentJSON returns JSON in a readable form. It returns the text unchanged if it is not JSON, or if the result would
// be too long to be shown in full, or mostly spaces.
func indentJSON(text string) string {
	const maxGrowth, space = 10, " \t\r\n"

	if len(text) > maxTextBytes || !json.Valid([]byte(text)) {
		return text
	}
	maxBytes := min(maxGrowth*len(text), maxTextBytes)
	var indented strings.Builder
	depth := 0
	// With one line for each number, a small tensor would fill the page. So a container without strings or others in it
	// stays on one line.
	isOneLine := false
	breakLine := func() {
		if !isOneLine {
			indented.WriteByte('\n')
			indented.WriteString(strings.Repeat("  ", depth))
		}
	}
	value := strings.TrimRight(text, space)
	for i := 0; i < len(value) && indented.Len() <= maxBytes; i++ {
		switch char := value[i]; char {
		case '"':
			start := i
			for i++; value[i] != '"'; i++ {
				if value[i] == '\\' {
					i++
				}
			}
			indented.WriteString(value[start : i+1])
		case '{', '[':
			next := value[i+1+strings.IndexAny(value[i+1:], `{}[]"`)]
			isOneLine = next == '}' || next == ']'
			depth++
			indented.WriteByte(char)
			breakLine()
		case '}', ']':
			depth--
			breakLine()
			indented.WriteByte(char)
			isOneLine = false
		case ',', ':':
			indented.WriteByte(char)
			if isOneLine || char == ':' {
				indented.WriteByte(' ')
			} else {
				breakLine()
			}
		case ' ', '\t', '\r', '\n':
		default:
			indented.WriteByte(char)
		}
	}
	if indented.Len() > maxBytes {
		return text
	}
	return indented.String() + text[len(value):]
}
