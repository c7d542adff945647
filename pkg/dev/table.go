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
	"slices"
	"sync"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
)

// localTable is the inference table behind the web UI.
type localTable struct {
	*table.Table
	// temporary is true without --save. The table's directory is then removed by close.
	temporary bool
}

// openTable opens the table in the directory of --save, or in a temporary directory.
func openTable(options Options) (*localTable, error) {
	t := &localTable{temporary: options.Save == ""}
	dir := options.Save
	var err error
	if t.temporary {
		if dir, err = os.MkdirTemp("", "sidenote-"); err != nil {
			return nil, err
		}
	}

	t.Table, err = table.Open(table.Options{
		Dir:           dir,
		Files:         table.Folder(dir),
		JoinWithin:    table.DefaultJoinWithin,
		FlushInterval: time.Minute,
		FileBytes:     table.DefaultFileBytes,
		Redact:        options.Redact,
		OTLP:          options.OTLP,
		OTLPContent:   options.OTLPContent,
		NoSync:        true,
		Now:           time.Now,
		Logger:        loggerOf(options),
	})
	if err != nil {
		if t.temporary {
			os.RemoveAll(dir)
		}
		return nil, err
	}
	return t, nil
}

// close flushes and closes the table. Canceling ctx ends the wait for the OTLP endpoint, but never skips the flush.
func (t *localTable) close(ctx context.Context) error {
	var errs []error
	// The flush also creates the spans of exchanges that have only one event.
	if !t.temporary || t.OTLP != "" {
		errs = append(errs, t.Write(context.WithoutCancel(ctx), true))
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

// waitWhileProgressing blocks until pending returns zero, its result has not changed for stallTimeout, or ctx is done.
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

// servePage serves the page until ctx is done, and returns its URL.
func (p *plan) servePage(ctx context.Context, parts *sync.WaitGroup, t *table.Table, o Options) (string, error) {
	listener, err := listen(o.UIPort)
	if err != nil {
		return "", err
	}
	token := rand.Text()
	address, withdraw := page.Publish(listener, token)
	parts.Go(func() {
		<-ctx.Done()
		withdraw()
	})
	for _, m := range p.models {
		if !m.sample {
			if err := t.AddModel(m.Namespace, m.Service, m.target); err != nil {
				return "", err
			}
		}
	}
	serveOn(ctx, parts, listener, page.New(page.Options{Table: t, Token: token, Logger: t.Logger, Address: func(x *table.Exchange) string {
		for _, m := range p.models {
			if m.Service == x.Source && m.Namespace == x.Namespace {
				return m.address
			}
		}
		return "http://my-model"
	}}))
	if o.Save != "" {
		parts.Go(func() { t.Run(ctx) })
	}
	return address, nil
}

// keep subscribes a table to every Broker.
func (p *plan) keep(t *table.Table) (triggers []broker.Trigger) {
	for _, m := range p.models {
		if !slices.ContainsFunc(triggers, func(t broker.Trigger) bool { return t.BrokerPath == m.broker }) {
			triggers = append(triggers, broker.Trigger{Name: "the inference table", BrokerPath: m.broker, Deliver: func(_ context.Context, e *cloudevents.Event) (*cloudevents.Event, error) {
				err := t.Add(e)
				if err != nil {
					t.Logger.Error("an event can't be kept: " + err.Error())
				}
				return nil, err
			}})
		}
	}
	return triggers
}
