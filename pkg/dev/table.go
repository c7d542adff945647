/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
)

// openTable opens the table behind the page. What finishes it writes the files of --save, or deletes
// everything.
func openTable(o Options) (opened *table.Table, finish func() error, err error) {
	dir := o.Save
	if dir == "" {
		if dir, err = os.MkdirTemp("", "sidenote-"); err != nil {
			return nil, nil, err
		}
	}
	opened, err = table.Open(table.Options{
		Dir: dir, Files: table.Folder(dir), JoinWithin: table.DefaultJoinWithin, FlushInterval: time.Minute, FileBytes: table.DefaultFileBytes,
		Redact: o.Redact, OTLP: o.OTLP, OTLPContent: o.OTLPContent, NoSync: true, Now: time.Now, Logger: loggerOf(o),
	})
	if err != nil {
		if o.Save == "" {
			os.RemoveAll(dir)
		}
		return nil, nil, err
	}
	return opened, func() error {
		if o.Save == "" {
			return errors.Join(opened.Close(), os.RemoveAll(dir))
		}
		return errors.Join(opened.Write(context.Background(), true), opened.Close())
	}, nil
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
		if !slices.ContainsFunc(triggers, func(t broker.Trigger) bool { return t.Broker == m.broker }) {
			triggers = append(triggers, broker.Trigger{Broker: m.broker, Send: func(_ context.Context, e *cloudevents.Event) *cloudevents.Event {
				if err := t.Add(e); err != nil {
					t.Logger.Error("an event can't be kept: " + err.Error())
				}
				return nil
			}})
		}
	}
	return triggers
}
