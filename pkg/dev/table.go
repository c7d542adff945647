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

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// localTable is the inference table behind the web UI.
type localTable struct {
	*table.Table
	// temporary is true if --save is not set. The table's directory is then removed by close.
	temporary bool
}

// openTable opens the table in the directory of --save, or in a temporary directory.
func openTable(options Options) (*localTable, error) {
	t := &localTable{temporary: options.SaveDir == ""}
	dir := options.SaveDir
	var err error
	if t.temporary {
		dir, err = os.MkdirTemp("", "sidenote-")
		if err != nil {
			return nil, fmt.Errorf("create a directory for the inference table: %w", err)
		}
	}

	t.Table, err = table.Open(table.Options{
		Dir:           dir,
		Files:         table.Directory(dir),
		JoinWithin:    table.DefaultJoinWithin,
		FlushInterval: time.Minute,
		FileBytes:     table.DefaultFileBytes,
		Redact:        options.Redact,
		OTLP:          options.OTLP,
		OTLPContent:   options.OTLPContent,
		NoSync:        true,
		Now:           time.Now,
		Logger:        newErrorLogger(options.Stderr),
	})
	if err != nil {
		if t.temporary {
			os.RemoveAll(dir)
		}
		return nil, err
	}
	return t, nil
}

// close flushes and closes the table. Canceling ctx ends the wait for the OTLP endpoint, but does not
// interrupt the flush.
func (t *localTable) close(ctx context.Context) error {
	var errs []error
	// The flush also creates the spans of exchanges that have only one event.
	if !t.temporary || t.OTLP != "" {
		const includeIncomplete = true
		flushErr := t.Write(context.WithoutCancel(ctx), includeIncomplete)
		errs = append(errs, flushErr)
	}
	waitWhileProgressing(ctx, func() uint64 { return t.SpanStats().Pending() })

	errs = append(errs, t.Close())
	if spans := t.SpanStats(); spans.Exported < spans.Total {
		errs = append(errs, fmt.Errorf("%d spans were not exported to the OTLP endpoint", spans.Total-spans.Exported))
	}
	if t.temporary {
		errs = append(errs, os.RemoveAll(t.Dir))
	}
	return errors.Join(errs...)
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

// recordModelURLs stores the model servers' URLs in the table, so that "sidenote replay" can tell when it would send
// requests back to them.
func (p *pipeline) recordModelURLs() error {
	for _, m := range p.topology.models {
		if m.isSample {
			continue
		}
		if err := p.table.AddModel(m.Namespace, m.Service, m.targetURL); err != nil {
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
	token := rand.Text()
	uiURL, removeTokenFile := page.Publish(listener, token)
	p.workers.Go(func() {
		<-p.workersCtx.Done()
		removeTokenFile()
	})

	p.serveInBackground(listener, page.New(page.Options{
		Table:   p.table.Table,
		Token:   token,
		Logger:  p.table.Logger,
		Address: p.resendURL,
	}))
	return uiURL, nil
}

// resendURL returns the URL that the web UI shows for resending the request of the given exchange. It returns a
// placeholder for an exchange that an earlier run saved for a different model.
func (p *pipeline) resendURL(exchange *table.Exchange) string {
	if m := p.topology.findModel(exchange.Namespace, exchange.Source); m != nil {
		return m.agentURL
	}
	return "http://my-model"
}
