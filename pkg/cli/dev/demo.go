/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/demo"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/manifest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const demoInstructions = `
%[1]s

In another terminal:
  %[2]s find 4990%[4]s                     # a wrong refund; "show ID" prints it in full
  %[2]s usage --since 24h --by team%[4]s   # which team spent the most
  %[2]s usage --since 24h --compare%[4]s   # a canary is worse
  %[2]s drift%[4]s                         # exits with 1: a feature is stuck
  %[2]s find kettle of the week%[4]s       # a request with two hops
  %[2]s erase --where user_id=42%[4]s      # a customer asks to be forgotten
  %[3]s

Send scores to the Broker: %[6]s
Made-up requests continue through the sidecars. Ctrl-C stops the demo and %[5]s.
`

// demoMarker is a file in the directory of a table whose traffic is made up.
const demoMarker = "sidenote-demo"

// checkDemoFlags refuses the flags with which made-up traffic would reach real servers or data, and the flags that the
// demo would ignore.
func checkDemoFlags(cmd *cobra.Command) error {
	for _, name := range []string{"target", "filename", "otlp", "metadata", "prices", "once"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("cannot use --%s with --demo, which has its own models and keeps its made-up traffic "+
				"to itself", name)
		}
	}
	return nil
}

// checkSaveDir rejects a --save directory that would mix demo traffic with other data. That includes an earlier demo's
// directory, because the demo's incidents are timed relative to its start. Read errors surface when the table opens.
func checkSaveDir(options Options) error {
	entries, _ := os.ReadDir(options.SaveDir)
	isMarker := func(entry os.DirEntry) bool { return entry.Name() == demoMarker }
	switch {
	case slices.ContainsFunc(entries, isMarker):
		return fmt.Errorf("cannot use --save %s, which has the made-up traffic of an earlier demo: "+
			"delete the directory, or choose another", options.SaveDir)
	case options.Demo && len(entries) > 0:
		return fmt.Errorf("cannot use --save %s with --demo: choose a new or empty directory", options.SaveDir)
	}
	return nil
}

func newDemoTopology() *topology {
	t := new(topology)
	for _, service := range demo.Services {
		m := &model{isSample: true, revision: service.Revision(), Model: manifest.Model{
			Name:             service.Name,
			Namespace:        demo.Namespace,
			Service:          service.Name,
			InferenceService: service.Name,
			Component:        demo.Component,
		}}
		m.Settings.Metadata = service.Metadata()
		m.brokerPath, m.nonBrokerSink = m.resolveSink()
		t.models = append(t.models, m)
	}
	return t
}

// storeDemoHistory writes a week of made-up traffic directly to the table, so that it is not printed. With --save, it
// also flushes that traffic to Parquet files.
func (p *pipeline) storeDemoHistory(ctx context.Context) error {
	if err := os.WriteFile(filepath.Join(p.table.dir, demoMarker), nil, 0o600); err != nil {
		return fmt.Errorf("mark the table as made up: %w", err)
	}
	history, err := demo.NewHistory(ctx, time.Now())
	if err != nil {
		return fmt.Errorf("make up the demo's traffic: %w", err)
	}
	for _, event := range history.Events {
		if err := p.table.Ingest.Ingest(ctx, event); err != nil {
			return fmt.Errorf("store the demo's traffic: %w", err)
		}
	}
	for scores := range slices.Chunk(history.Scores, table.MaxScoresPerRequest) {
		if _, err := p.table.DB.AddScores(ctx, table.ScoreRequest{Scores: scores, Await: true}); err != nil {
			return fmt.Errorf("store the demo's scores: %w", err)
		}
	}
	if p.table.temporary {
		return nil
	}
	if err := p.table.DB.Flush(ctx); err != nil {
		return fmt.Errorf("write the demo's files: %w", err)
	}
	return nil
}

// runDemo prints what to try, saves a replay, and sends requests until ctx is done.
func (p *pipeline) runDemo(ctx context.Context, uiURL string) {
	const question = `{"model": "shop-a", "messages": [{"role": "user", "content": "Where is my order 1057?"}]}`
	assistant := p.topology.models[0]
	example := curlCommand(assistant.agentURL+"/v1/chat/completions", question)
	atExit := "deletes its data"
	if !p.table.temporary {
		atExit = "keeps its files in " + p.table.dir
	}
	fmt.Fprintf(p.options.infoWriter(), demoInstructions,
		demo.Notice, os.Args[0], example, fromFlag(uiURL), atExit, assistant.brokerURL)

	// The replay bypasses the sidecar, so that it does not count in the usage report.
	tableURL, err := url.Parse(uiURL)
	if err == nil {
		err = demo.Replay(ctx, api.NewClient(tableURL), assistant.target.baseURL)
	}
	if err != nil && ctx.Err() == nil {
		fmt.Fprintf(p.options.Stderr, "The replay of the demo failed: %v\n", err)
	}

	sidecars := make(demo.Sidecars)
	for _, m := range p.topology.models {
		sidecars[m.Name] = m.agentURL
	}
	sidecars.SendTraffic(ctx, func(err error) {
		fmt.Fprintf(p.options.Stderr, "A request of the demo failed: %v\n", err)
	})
}
