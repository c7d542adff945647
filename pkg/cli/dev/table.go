/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/demo"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// localTable is the inference table behind the web UI.
type localTable struct {
	*embedded.Server
	dir string
	// temporary is true if --save is not set. The table's directory is then removed by close.
	temporary bool
}

// brokerSink sends each event of the table to the Broker of its model.
type brokerSink struct{ *pipeline }

// Send implements [sink.Sink].
func (s brokerSink) Send(ctx context.Context, event *cloudevents.Event) error {
	m := s.topology.findModel(extension(event, cloudevent.Namespace), event.Source())
	if m == nil {
		// The model is known only from an earlier run with --save, so no Broker exists for it.
		return s.printer.add(event)
	}
	return m.brokerSink.Send(ctx, event)
}

// openTable opens the table in the directory of --save, or in a temporary directory.
func openTable(options Options, eventSink sink.Sink) (*localTable, error) {
	t := &localTable{dir: options.SaveDir, temporary: options.SaveDir == ""}
	var err error
	var notice string
	if options.Demo {
		notice = demo.Notice
		if options.Prices, err = usage.ParsePrices([]byte(demo.Prices)); err != nil {
			return nil, fmt.Errorf("parse the demo's prices: %w", err)
		}
	}
	if t.temporary {
		t.dir, err = os.MkdirTemp("", "sidenote-")
		if err != nil {
			return nil, fmt.Errorf("create a directory for the inference table: %w", err)
		}
	}

	t.Server, err = embedded.Open(embedded.Options{
		// Disable fsync. The Broker delivers one event at a time, so an fsync for each would limit the throughput.
		DB: db.Options{Dir: t.dir, Syncer: fsync.None{}},
		Options: server.Options{
			Redact:         options.Redact,
			Prices:         options.Prices,
			Notice:         notice,
			OTLPEndpoint:   options.OTLP,
			OTLPContent:    options.OTLPContent,
			DriftInterval:  driftInterval,
			Sink:           eventSink,
			ExchangeEvents: options.ExchangeEvents,
			Logger:         newErrorLogger(options.Stderr),
		},
	})
	if err != nil {
		if t.temporary {
			os.RemoveAll(t.dir)
		}
		return nil, err
	}
	for _, flag := range t.RememberedFlags {
		fmt.Fprintf(options.Stderr, "The table in %s remembers its %s. To end that, pass %[2]s=\n", t.dir, flag)
	}
	return t, nil
}

// close flushes and closes the table. Canceling ctx ends the wait for the OTLP endpoint, but does not
// interrupt the flush.
func (t *localTable) close(ctx context.Context) error {
	waitWhileProgressing(ctx, func() uint64 { return t.SpanStats().Pending() })

	err := t.Close()
	if t.temporary {
		// The rows are deleted, so a flush that failed or timed out has lost nothing.
		err = os.RemoveAll(t.dir)
	}
	if spans := t.SpanStats(); spans.Exported < spans.Total {
		lost := strutil.Count(spans.Total-spans.Exported, "span")
		err = errors.Join(err, fmt.Errorf("failed to export %s to the OTLP endpoint", lost))
	}
	return err
}

// waitWhileProgressing blocks until the pending count is zero or has not changed for stallTimeout, or until ctx is
// done.
func waitWhileProgressing(ctx context.Context, pending func() uint64) {
	lastCount := pending()
	lastProgress := time.Now()
	capture.PollUntil(ctx, func() bool {
		if count := pending(); count != lastCount {
			lastCount = count
			lastProgress = time.Now()
		}
		return lastCount == 0 || time.Since(lastProgress) >= stallTimeout
	})
}

// registerModels tells the table where the models take requests. The web UI offers to send a request there again,
// and "sidenote replay" can tell when it would send requests back to the model that answered them.
func (p *pipeline) registerModels() error {
	for _, m := range p.topology.models {
		model := table.Model{Namespace: m.Namespace, Source: m.Service, AgentURL: m.agentURL}
		if !m.isSample { // The port of a sample model means nothing after this run.
			model.ServerURLs = []string{m.target.String()}
		}
		if err := p.table.DB.RegisterModel(model); err != nil {
			return fmt.Errorf("record the URL of model %s: %w", m.Name, err)
		}
	}
	return nil
}

// startUI serves the table's web UI until workersCtx is done, and returns its URL, which includes the access token.
func (p *pipeline) startUI() (string, error) {
	listener, err := listenLoopback(p.options.UIPort)
	if err != nil {
		return "", err
	}
	guard := access.Guard{Token: rand.Text()}
	uiURL, removeTokenFile := access.Publish(listener.Addr(), guard.Token)
	p.workers.Go(func() {
		<-p.workersCtx.Done()
		removeTokenFile()
	})

	p.serveInBackground(listener, p.table.UIHandler(guard))
	return uiURL, nil
}
