/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"slices"
)

// podColumn is a column of a scenario's table, which has a row for each pod.
type podColumn struct {
	title string
	cell  func(*pod) any
}

var (
	promptsColumn   = podColumn{"Prompts logged", func(p *pod) any { return p.prompts }}
	answersColumn   = podColumn{"Answers logged", func(p *pod) any { return p.answers }}
	cancelledColumn = podColumn{"Cancelled answers with text", func(p *pod) any { return p.cancelledAnswers }}
	// The sink cannot tell a lost exchange from one that was not sampled, so lostColumn shows the sidecar's own count.
	lostColumn = podColumn{"Events lost", func(p *pod) any { return p.lostEvents }}

	coresColumn = podColumn{"Cores", func(p *pod) any {
		return fmt.Sprintf("%.3f", p.cpuTime.Seconds()/float64(p.measuredSeconds))
	}}
	perRequestColumn = podColumn{"CPU per request", func(p *pod) any {
		return fmt.Sprintf("%.1f µs", p.cpuMicrosPer(p.traffic.responses.Load()))
	}}
	perMegabyteColumn = podColumn{"CPU per MB of answers", func(p *pod) any {
		return fmt.Sprintf("%.2f ms", 1000*p.cpuMicrosPer(p.traffic.responseBytes.Load()))
	}}

	// outageColumn counts tokens and not time, so that neither a speedup nor a slow machine changes the result.
	outageColumn = podColumn{"Outage without a lost body or event, at 30 tokens/s a stream", func(p *pod) any {
		seconds := p.tokensBeforeLoss / int64(p.clients*stepsPerSecond)
		if !p.hasLoss {
			return fmt.Sprintf("more than %d s", seconds)
		}
		return fmt.Sprintf("%d s", seconds)
	}}

	streamColumns = []podColumn{
		promptsColumn,
		answersColumn,
		{"Tokens/s", func(p *pod) any { return p.traffic.tokens.Load() / int64(p.measuredSeconds) }},
		{"CPU per frame", func(p *pod) any { return fmt.Sprintf("%.1f µs", p.cpuMicrosPer(p.traffic.tokens.Load())) }},
	}
	batchColumns = []podColumn{
		{"Requests at the model", func(p *pod) any { return p.traffic.peakRequestsAtModel() }},
		{"Failed probes", func(p *pod) any { return fmt.Sprint(p.failedProbes.Load(), " of ", p.measuredSeconds) }},
		{"Failed scrapes", func(p *pod) any { return fmt.Sprint(p.failedScrapes.Load(), " of ", p.measuredSeconds) }},
		promptsColumn,
		answersColumn,
	}
	commonColumns = []podColumn{
		{"Peak memory", func(p *pod) any { return formatPeakMemory(p.proxy) }},
		{"Failed requests", func(p *pod) any { return p.traffic.failedRequests.Load() }},
	}
)

func (p *pod) cpuMicrosPer(units int64) float64 {
	return float64(p.cpuTime.Microseconds()) / float64(units)
}

func (s podScenario) printTable(pods []*pod) error {
	columns := slices.Clone(s.columns)
	if !s.isOutage {
		columns = append(columns, coresColumn)
	}
	columns = append(columns, commonColumns...)

	titles := []string{"Proxy"}
	for _, column := range columns {
		titles = append(titles, column.title)
	}
	fmt.Printf("\n%s:\n\n", s.title)
	table := newMarkdownTable(titles...)
	for _, p := range pods {
		cells := []string{p.proxyName}
		for _, column := range columns {
			cells = append(cells, fmt.Sprint(column.cell(p)))
		}
		printMarkdownRow(table, cells...)
	}
	return table.Flush()
}
