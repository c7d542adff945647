/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"math"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
)

// timelineSpan is a period in which a model or the tools were working.
type timelineSpan struct {
	Turn int
	// Class is a CSS class: model, failed or tools.
	Class, Title string
	// X and Width are percentages.
	X, Width float64
}

// newTimeline returns bars for each turn's model time and tool time, or nil without two turns and a known duration. It
// shortens idle periods, because a user may take hours to reply.
func newTimeline(turns []*turnView) []timelineSpan {
	const maxIdleShare, minWidth = 0.2, 0.1

	// Compute each span's X and Width in milliseconds. They are converted to percentages of the timeline at the end.
	var spans []timelineSpan
	var busyMS float64
	for _, turn := range turns {
		x := turn.Exchange
		if x.DurationMS == nil {
			continue
		}
		start := float64(x.Time.Time().Sub(turns[0].Exchange.Time.Time()).Microseconds()) / 1000
		model := timelineSpan{Turn: turn.Number, Class: "model", X: start, Width: float64(*x.DurationMS)}
		model.Title = fmt.Sprintf("Turn %d: model %s", turn.Number, site.FormatDuration(x.DurationMS))
		if x.HasFailed() && !x.IsCancelled() {
			model.Class = "failed"
		}
		spans = append(spans, model)
		busyMS += model.Width

		if turn.ToolsMS != nil {
			tools := timelineSpan{Turn: turn.Number, Class: "tools", X: start + model.Width}
			tools.Width = float64(*turn.ToolsMS)
			tools.Title = fmt.Sprintf("Turn %d: tools %s", turn.Number, site.FormatDuration(turn.ToolsMS))
			spans = append(spans, tools)
			busyMS += tools.Width
		}
	}
	if len(turns) < 2 || busyMS <= 0 {
		return nil
	}

	maxIdleMS := maxIdleShare * busyMS / float64(max(len(turns), 10))
	var endMS, cutMS float64
	for i := range spans {
		span := &spans[i]
		cutMS += max(span.X-endMS-maxIdleMS, 0)
		endMS = max(endMS, span.X+span.Width)
		span.X -= cutMS
	}
	toPercent := func(ms float64) float64 { return math.Round(1e5*ms/(endMS-cutMS)) / 1e3 }
	for i := range spans {
		spans[i].X, spans[i].Width = toPercent(spans[i].X), max(toPercent(spans[i].Width), minWidth)
	}
	return spans
}
