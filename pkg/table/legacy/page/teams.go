/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"context"
	"iter"
	"net/http"
	"net/netip"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// groupsHeader has the groups of a user, as OAuth2 Proxy writes it.
const groupsHeader = "X-Forwarded-Groups"

// ForTeams returns a read-only page that shows each user the exchanges of their own teams. A proxy in front of it checks who the
// user is, and names their groups, which are the teams. By is as in table.Teams. Requests from any other address are refused.
func ForTeams(o Options, by string, proxy netip.Prefix) http.Handler {
	templates := parse(true)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		closed(w.Header())
		if from, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || !proxy.Contains(from.Addr().Unmap()) {
			http.Error(w, "open this page through its proxy", http.StatusForbidden)
			return
		}
		teams := &table.Teams{By: by}
		for _, group := range strings.Split(strings.Join(r.Header.Values(groupsHeader), ","), ",") {
			if group = strings.TrimSpace(group); group != "" {
				teams.Names = append(teams.Names, group)
			}
		}
		if len(teams.Names) == 0 {
			http.Error(w, "you are in no group: ask whoever runs the proxy", http.StatusForbidden)
			return
		}
		p := &page{Options: o, Table: reads{o.Table, teams}, templates: templates}
		p.reading().ServeHTTP(w, r)
	})
}

// reads is a table of which only some teams can be read, or all.
type reads struct {
	*table.Table
	of *table.Teams
}

func (t reads) Find(ctx context.Context, f table.Filter) iter.Seq2[*table.Exchange, error] {
	f.Of = t.of
	return t.Table.Find(ctx, f)
}

func (t reads) Count(ctx context.Context, f table.Filter) (count int, unreadable []string, err error) {
	f.Of = t.of
	return t.Table.Count(ctx, f)
}

func (t reads) Values(ctx context.Context, f table.Filter, name string) ([]table.Counted, error) {
	f.Of = t.of
	return t.Table.Values(ctx, f, name)
}

func (t reads) Summary(ctx context.Context, f table.Filter, by string) ([]table.Step, error) {
	f.Of = t.of
	return t.Table.Summary(ctx, f, by)
}

func (t reads) Get(ctx context.Context, id string, at table.Micros) (*table.Exchange, error) {
	return t.Table.Get(ctx, id, at, t.of)
}

// said returns an error as this page may show it: it can name a file of another team.
func (p *page) said(err error) string {
	if p.Table.of != nil {
		return "Some exchanges can't be read now: ask whoever runs this page"
	}
	return err.Error()
}
