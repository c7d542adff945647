/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/progress"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/server/api"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/table/split"
)

// eraseTarget is one table of an erasure.
type eraseTarget struct {
	servers []*tableclient.Server
	// filter is the user's. In a shared table, it is confined to the namespace.
	filter table.Filter
	// cluster is nil unless the table is in one.
	cluster *tableclient.ClusterTable
	// The counts are for the preview.
	matches, scores, scoresWithText int
}

func collectServers(targets []*eraseTarget) []*tableclient.Server {
	var servers []*tableclient.Server
	for _, target := range targets {
		servers = append(servers, target.servers...)
	}
	return servers
}

func (t *eraseTarget) summary() string {
	subject, verb := "The table", "has"
	if len(t.servers) > 1 {
		subject, verb = fmt.Sprintf("The %d table servers", len(t.servers)), "have"
	}
	matches := strutil.Count(t.matches, "matching exchange")
	if t.scores > 0 {
		matches += " with " + strutil.Count(t.scores, "score")
	}

	switch {
	case t.cluster != nil && t.cluster.IsShared():
		subject += " in namespace " + t.cluster.ServerNamespace
		matches += " of " + t.cluster.String()
	case t.cluster != nil:
		matches += " in " + t.cluster.String()
	case len(t.servers) == 1:
		subject += " at " + t.servers[0].Name
	}
	if t.scoresWithText > 0 {
		matches += ". The text is in " + strutil.Count(t.scoresWithText, "score")
	}
	return fmt.Sprintf("%s %s %s.", subject, verb, matches)
}

func (t *eraseTarget) scoreErasers() []table.ScoreEraser {
	var erasers []table.ScoreEraser
	for _, server := range t.servers {
		erasers = append(erasers, server)
	}
	return erasers
}

func (t *eraseTarget) halfErasers() []table.HalfEraser {
	var erasers []table.HalfEraser
	for _, server := range t.servers {
		erasers = append(erasers, server)
	}
	return erasers
}

// erase takes one server at a time, so that they do not rewrite the same files. Once the scores are gone, a server that
// fails stops no other.
func (t *eraseTarget) erase(ctx context.Context, request table.EraseRequest, report *erasureReport) error {
	request.Filter = t.filter
	var stopProgress func()
	// Each server erases the scores of the exchanges that it sees, but another's head can have either of the two.
	if len(t.servers) > 1 {
		for _, server := range t.servers {
			release, err := server.HoldScores(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", server.Name, err)
			}
			defer release()
		}
		request.Progress, stopProgress = progress.StartErasure()
		erasure, err := scoring.Erase(ctx, tableclient.Merge(t.servers), t.scoreErasers(), request)
		stopProgress()
		if err != nil {
			return fmt.Errorf("no exchange was erased: %w", err)
		}
		report.add("the table", erasure)

		// The same goes for the halves of an exchange.
		erasure, err = split.Erase(ctx, split.Find(ctx, tableclient.Merge(t.servers), t.filter), t.halfErasers()...)
		if err != nil {
			return fmt.Errorf("no matching exchange was erased: %w", err)
		}
		report.add("the table", erasure)
	}

	var errs []error
	for _, server := range t.servers {
		request.Progress, stopProgress = progress.StartErasure()
		erasure, err := server.Erase(ctx, request)
		stopProgress()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", server.Name, err))
			continue
		}
		report.add(server.Name, erasure)
		report.hasResults = true
		report.keepsLateEvents = report.keepsLateEvents || !erasure.CoversLateEvents
	}
	return errors.Join(errs...)
}

// connect returns at least one target. Unlike the commands that read, it never falls back to the current context.
func (o *eraseOptions) connect(ctx context.Context, filter table.Filter, stderr io.Writer) ([]*eraseTarget, error) {
	isSelected, err := o.cluster.IsSelected()
	if err != nil {
		return nil, err
	}
	if isSelected {
		return o.connectInCluster(ctx, filter, stderr)
	}

	servers, err := tableclient.ConnectAll(ctx, o.from)
	if errors.Is(err, api.ErrUnreachable) && o.cluster.IsAvailable() {
		err = fmt.Errorf("%w. To erase in a cluster, add -n or --context", err)
	}
	if err != nil {
		return nil, err
	}
	return []*eraseTarget{{servers: servers, filter: filter}}, nil
}

func (o *eraseOptions) connectInCluster(
	ctx context.Context, filter table.Filter, stderr io.Writer,
) ([]*eraseTarget, error) {
	tables, err := o.findTables(ctx, stderr)
	if err != nil {
		return nil, err
	}

	var targets []*eraseTarget
	for _, found := range tables {
		isFurther := found.IsShared() && !tables[0].IsShared()
		restricted, err := found.Restrict(filter)
		if err != nil && isFurther {
			continue // The filter selects another namespace that shares the first table.
		}
		if err != nil {
			return nil, err
		}

		found.Announce(stderr)
		servers, err := found.ConnectAll(ctx)
		if err != nil && isFurther {
			return nil, fmt.Errorf("%w.\nTo erase only in the namespace's own table, add --skip-other-tables", err)
		}
		if err != nil {
			return nil, err
		}
		targets = append(targets, &eraseTarget{servers: servers, filter: restricted, cluster: found})
	}
	return targets, nil
}

// findTables fails unless it knows all tables of the namespace, or the user wants only one.
func (o *eraseOptions) findTables(ctx context.Context, stderr io.Writer) ([]*tableclient.ClusterTable, error) {
	if !o.cluster.FlagSet.Changed("namespace") && !o.cluster.FlagSet.Changed("context") {
		return nil, errors.New("to erase in a cluster, add -n or --context")
	}
	if o.skipsOthers {
		found, err := o.cluster.FindTable(ctx, stderr)
		return []*tableclient.ClusterTable{found}, err
	}

	found, err := o.cluster.Cluster.FindTables(ctx)
	if err != nil {
		return nil, err
	}
	if err := found.Tables[0].CheckServers(); err != nil {
		return nil, err
	}
	if found.Gap != nil {
		return nil, fmt.Errorf("the namespace's events may reach further tables: %w.\n"+
			"To erase only in the table that find reads, add --skip-other-tables", found.Gap)
	}
	return found.Tables, nil
}
