/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// MaxNameBytes bounds a name or a label that comes from an exchange.
const MaxNameBytes = 200

// formatClock formats a time in UTC, with the date unless it is today. app.js converts it to the user's time zone.
func formatClock(timestamp table.Timestamp, now time.Time) string {
	t := timestamp.Time()
	if t.Format(time.DateOnly) == now.UTC().Format(time.DateOnly) {
		return t.Format("15:04:05 UTC")
	}
	return t.Format("2 Jan 15:04:05 UTC")
}

// FormatDuration formats milliseconds for display, or returns "" for nil.
func FormatDuration(milliseconds *int64) string {
	if milliseconds == nil {
		return ""
	}
	return format.Milliseconds(*milliseconds)
}

// FormatExchangeTokens formats the known token counts, as in "12 in, 30 out".
func FormatExchangeTokens(x *table.Exchange) string {
	var counts []string
	if x.InputTokens != nil {
		counts = append(counts, format.Count(*x.InputTokens)+" in")
	}
	if x.OutputTokens != nil {
		counts = append(counts, format.Count(*x.OutputTokens)+" out")
	}
	return strings.Join(counts, ", ")
}

// StatusBadge shows whether an exchange succeeded. Class is a CSS class.
type StatusBadge struct {
	Class, Label, Title string
}

// NewStatusBadge returns the badge for an exchange.
func NewStatusBadge(x *table.Exchange) StatusBadge {
	code := strconv.FormatInt(x.Status, 10)
	switch {
	case x.Unsplit != "" && !x.HasFailed():
		return StatusBadge{Class: "warning", Label: "unsplit", Title: "Messages were not logged one by one"}
	case x.Failed == nil:
		return StatusBadge{Class: "pending", Label: "…", Title: "No response event has arrived"}
	case x.IsCancelled():
		return StatusBadge{Class: "warning", Label: "cancelled", Title: "The client left before the response had ended"}
	case x.HasFailed() && x.GRPCError() != "":
		return StatusBadge{Class: "error", Label: x.GRPCError(), Title: "Failed"}
	case x.HasFailed() && x.Status == 0:
		return StatusBadge{Class: "error", Label: "failed", Title: "The model did not respond"}
	case x.HasFailed() && x.Status < 300:
		return StatusBadge{Class: "error", Label: code + " broken", Title: "The response is incomplete or has an error"}
	case x.HasFailed():
		return StatusBadge{Class: "error", Label: code, Title: "Failed"}
	case x.IsRedirect():
		return StatusBadge{Class: "warning", Label: code, Title: "Redirected"}
	case x.Status == 0:
		return StatusBadge{Class: "success", Label: "ok", Title: "Succeeded"}
	default:
		return StatusBadge{Class: "success", Label: code, Title: "Succeeded"}
	}
}

// FormatInstant formats a time for a URL parameter or a command.
func FormatInstant(t time.Time) string {
	return t.UTC().Format(time.RFC3339Nano)
}
