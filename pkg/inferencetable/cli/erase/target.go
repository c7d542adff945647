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
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/tableprogress"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// eraseTarget is one table of an erasure.
type eraseTarget struct {
	servers []*tableclient.Server
	// filter selects the rows to erase. In a shared table, it is confined to the user's namespace.
	filter table.Filter
	// cluster says where the table runs in Kubernetes. It is nil if the table was reached by URL.
	cluster *tableclient.ClusterTable
	// The remaining fields are set by count.
	whole   erasure.Table
	matches int
	// searched counts the requests that meet the filter's conditions. Like unsearchedWarning, it is set only if the filter
	// has a text.
	searched          int
	unsearchedWarning string
	preview           erasure.Preview
	// missingKeys are the keys whose pseudonyms may stand for a value or the text of the filter. allowedKeys are those
	// that the user accepts, and those that were given and leave no pseudonym of the text.
	missingKeys, allowedKeys []string
}

func collectServers(targets []*eraseTarget) []*tableclient.Server {
	var servers []*tableclient.Server
	for _, target := range targets {
		servers = append(servers, target.servers...)
	}
	return servers
}

// count finds what the erasure would delete.
func (t *eraseTarget) count(ctx context.Context, allowedKeys []string, keys []*pseudonym.Key) error {
	info, err := tableclient.Identify(ctx, t.servers[0])
	if err != nil {
		return err
	}
	t.whole = erasure.Table{Querier: tableclient.Merge(t.servers), TeamBy: info.TeamBy}
	for _, server := range t.servers {
		t.whole.Servers = append(t.whole.Servers, server)
	}
	if t.filter, err = table.ResolveShortIDs(ctx, t.whole.Querier, t.filter); err != nil {
		return err
	}
	count, err := table.Count(ctx, t.whole.Querier, t.filter)
	if err != nil {
		return err
	}
	t.matches = count.Exchanges
	if t.filter.HasWords() {
		if err := t.countSearched(ctx); err != nil {
			return err
		}
	}
	if err := t.findMissingKeys(ctx, allowedKeys, keys); err != nil {
		return err
	}
	t.preview, err = t.whole.Preview(ctx, t.filter)
	return err
}

// findMissingKeys checks the given keys against an address in the text itself, because no server may get them.
func (t *eraseTarget) findMissingKeys(ctx context.Context, allowedKeys []string, keys []*pseudonym.Key) error {
	t.allowedKeys = slices.Clone(allowedKeys)
	for _, key := range keys {
		if !pseudonym.IsAddress(t.filter.Text) || slices.Contains(t.allowedKeys, key.ID()) {
			continue
		}
		switch isKept, err := t.whole.IsPseudonymKept(ctx, t.filter, key); {
		case err != nil:
			return err
		case isKept:
			t.missingKeys = append(t.missingKeys, key.ID())
		default:
			t.allowedKeys = append(t.allowedKeys, key.ID())
		}
	}
	others, err := t.whole.FindMissingKeys(ctx, t.filter, slices.Concat(t.allowedKeys, t.missingKeys))
	t.missingKeys = append(t.missingKeys, others...)
	return err
}

func (t *eraseTarget) countSearched(ctx context.Context) error {
	all, err := table.Count(ctx, t.whole.Querier, t.filter.WithoutTexts())
	if err != nil {
		return err
	}
	t.searched = all.Exchanges
	t.unsearchedWarning, err = table.DescribeUnsearched(ctx, t.whole.Querier, t.filter)
	return err
}

// erase deletes the matching rows, on one server at a time so that servers do not rewrite the same files. With several
// servers, it first erases the scores and linked rows of the matches, and stops if that fails. After that, a failing
// server does not stop the others.
func (t *eraseTarget) erase(ctx context.Context, request erasure.Request, isDryRun bool, report *erasureReport) error {
	var kept []erasure.KeptExchange
	defer func() {
		// Add the preview's list. After an error, a rerun cannot find these exchanges once the matching ones are gone, and
		// an older server lists fewer.
		isListed := make(map[string]bool) // Servers that share a catalog search the same files.
		for _, x := range slices.Concat(kept, t.preview.Kept) {
			if comment, command := t.describeKept(x); !isListed[command] {
				isListed[command] = true
				report.kept = append(report.kept, "# "+comment+"\n  "+command)
			}
		}
	}()

	report.total.Add(erasure.Result{MissingKeys: t.missingKeys, Kept: t.preview.Kept}) // An older server misses some.
	request.Filter, request.AllowedMissingKeys = t.filter, t.allowedKeys
	if isDryRun {
		result, err := t.whole.DryRun(ctx, request)
		report.add(t, "the table", result)
		kept = result.Kept
		return err
	}
	var stopProgress func()
	// With several servers, the CLI first erases the scores of the matching exchanges, and the rows linked to them. No
	// single server can find them all, because it does not see the unflushed rows of the others.
	if len(t.servers) > 1 {
		if err := t.whole.EnforceLimit(ctx, request); err != nil {
			return err
		}
		for _, server := range t.servers {
			release, err := server.HoldScores(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", server.Name, err)
			}
			defer release()
		}
		request.Progress, stopProgress = tableprogress.StartErasure()
		result, err := t.whole.Erase(ctx, request)
		stopProgress()
		if err != nil {
			return fmt.Errorf("no matching request was erased: %w", err)
		}
		report.add(t, "the table", result)
		kept = append(kept, result.Kept...)
		request.IsCascadeIncomplete = !result.IsComplete(request)
		request.SkipsCascade = true
	}

	var errs []error
	for _, server := range t.servers {
		request.Progress, stopProgress = tableprogress.StartErasure()
		result, err := server.Erase(ctx, request)
		stopProgress()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", server.Name, err))
			continue
		}
		report.add(t, server.Name, result)
		kept = append(kept, result.Kept...)
		report.hasResults = true
		report.keepsLateEvents = report.keepsLateEvents || !result.CoversLateEvents
	}
	// Purge the caches of all servers but the last, which did so at the end of its own erasure.
	for _, server := range t.servers[:len(t.servers)-1] {
		if err := server.PurgeCaches(ctx); err != nil {
			errs = append(errs, fmt.Errorf("%s: purge the caches: %w", server.Name, err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	// Do not take the servers' word for it. One of another version may have read the request differently.
	left, err := t.whole.CountLeftovers(ctx, t.filter, t.preview)
	if err != nil {
		return fmt.Errorf("check that the matches are gone: %w", err)
	}
	report.left.Exchanges += left.Exchanges
	report.left.Scores += left.Scores
	return nil
}

// connect returns the tables to erase from, at least one. It uses a cluster only if a flag explicitly selects one.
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

// findTables returns the tables that store the namespace's events. Without --skip-other-tables, it must find all.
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
