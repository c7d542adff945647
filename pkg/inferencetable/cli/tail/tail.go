/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tail implements "sidenote tail", which prints exchanges as they complete.
package tail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/printer"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	reconnectInterval = 250 * time.Millisecond
	// clusterReconnectInterval is the pause between reconnects in a cluster, where each attempt calls the API server.
	clusterReconnectInterval = time.Second
	// maxRefusals is how many denied reconnects end the command. A retry helps if the server has just changed its token.
	maxRefusals = 4
)

var (
	errPrint     = errors.New("print request")
	errResharded = errors.New("the table has more servers than at the start: run the command again")
)

type tailOptions struct {
	filter filterflag.Flags
	from   tableclient.Flags
	output outputflag.Format
}

// NewCommand returns the command "tail".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options tailOptions
	command := &cobra.Command{
		Use:   "tail [CONDITION | WORD]...",
		Short: "Print requests as they complete",
		Long: `Follow live traffic, and print each request as soon as its response is logged.
Filters and output work as in sidenote find. Press Ctrl-C to stop.

If the connection is lost, the command reconnects. It then prints up to 10000
requests that completed in between, and says on stderr how far back it looked.`,
		Example: `  # Follow a running sidenote dev or sidenote table:
  sidenote tail

  # Follow a team's failures:
  sidenote tail team=risk failed=true

  # Print complete requests that mention an invoice as JSON lines:
  sidenote tail invoice -o json`,
		RunE: func(command *cobra.Command, args []string) error {
			err := options.run(command, args, backends)
			if command.Context().Err() != nil {
				return nil // Ctrl-C is the normal end, even while the command connects.
			}
			return err
		},
	}
	options.filter.AddTo(command)
	options.from.AddTo(command, backends.Cluster)
	flags := command.Flags()
	flags.Lookup("from").Usage = "`URL` of the table's web UI. If another user or machine runs the server, use the URL " +
		"with the access token that the server printed at startup"
	// --since and --until stay defined only so that using them gives a helpful error.
	flags.Lookup("since").Hidden = true
	flags.Lookup("until").Hidden = true
	options.output.AddTo(command,
		"each request is printed as one line with all its columns")
	return command
}

func (o *tailOptions) run(command *cobra.Command, args []string, backends tableclient.Backends) error {
	filter, err := o.filter.ParseSearch(args)
	if err != nil {
		return err
	}
	if !filter.Since.IsZero() || !filter.Until.IsZero() {
		return errors.New("tail prints only new requests: for --since and --until, use sidenote find")
	}
	if !o.from.Location.IsServer() {
		return errors.New("invalid --from: a directory or a bucket cannot be followed. " +
			"Use the URL of the table's web UI, such as http://localhost:9080, or search the files with sidenote find")
	}
	ctx := command.Context()
	source, err := o.from.Open(ctx, backends, command.ErrOrStderr())
	if err != nil {
		return tableclient.WithServerRemedy(err)
	}
	defer source.Close()
	if err := source.Resolve(ctx, &filter); err != nil {
		// Accept unknown attributes if the table is empty, because the user is waiting for the first request.
		_, firstErr := table.First(ctx, source, table.Query{Projection: table.ShortColumns})
		if !errors.Is(firstErr, table.ErrNotFound) {
			return tableclient.WithServerRemedy(err)
		}
	}

	f := &follower{
		filter:     filter,
		projection: table.WithoutBodies,
		printHit:   printer.NewText(command.OutOrStdout(), table.Sort{}),
		history:    newPrintHistory(time.Now(), maxRemembered),
		stderr:     command.ErrOrStderr(),
	}
	if o.output.IsJSON() {
		f.projection = table.AllColumns
		f.printHit = printer.NewJSON(command.OutOrStdout())
	}
	if source.Cluster != nil {
		return followCluster(ctx, source.Cluster, *f)
	}
	serverURL, err := o.from.Location.ParseURL()
	if err != nil {
		return err
	}
	f.name = serverURL.Host
	f.source = localSource{url: serverURL}
	return f.run(ctx)
}

// followCluster follows all servers of a table concurrently, each with its own copy of template, until one fails.
func followCluster(ctx context.Context, found *tableclient.ClusterTable, template follower) error {
	filter, err := found.Restrict(template.filter)
	if err != nil {
		return err
	}
	servers, err := found.ConnectAll(ctx)
	if err != nil {
		return err
	}

	var output sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	for _, server := range servers {
		f := template
		f.name = server.Name
		f.source = clusterSource{server: server, followed: len(servers)}
		f.filter = filter
		f.stderr = lockedWriter{mu: &output, out: template.stderr}
		f.printHit = func(hit table.Hit) error {
			output.Lock()
			defer output.Unlock()
			return template.printHit(hit)
		}
		group.Go(func() error { return f.run(ctx) })
	}
	return group.Wait()
}

type lockedWriter struct {
	mu  *sync.Mutex
	out io.Writer
}

func (w lockedWriter) Write(text []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.out.Write(text)
}

// tailSource connects to one table server, locally or in a cluster.
type tailSource interface {
	connect(ctx context.Context) (*api.Client, error)
	// refused is called when the server denies access. It returns the error with a remedy.
	refused(err error) error
	retryInterval() time.Duration
}

// localSource is the server of --from.
type localSource struct {
	url *url.URL
}

func (s localSource) connect(context.Context) (*api.Client, error) {
	return api.NewClient(access.Lookup(s.url)), nil
}

func (s localSource) refused(err error) error {
	// The token in --from is stale. Dropping it makes the next attempt use the server's token file.
	s.url.RawQuery = ""
	return fmt.Errorf("%w. For a new token, set --from to the URL that it printed", err)
}

func (localSource) retryInterval() time.Duration { return reconnectInterval }

// clusterSource is one of the servers of a [tableclient.ClusterTable].
type clusterSource struct {
	server *tableclient.Server
	// followed is the number of servers that the table had when the command started.
	followed int
}

// connect returns the server's client, or errResharded if the table has gained servers since the command started.
// Checking here is enough, because adding a server forces a reconnect to all servers.
func (s clusterSource) connect(ctx context.Context) (*api.Client, error) {
	info, err := tableclient.Identify(ctx, s.server)
	if err != nil {
		return nil, err
	}
	if info.Servers > s.followed {
		return nil, errResharded
	}
	return s.server.Client, nil
}

func (clusterSource) refused(err error) error { return err }

func (clusterSource) retryInterval() time.Duration { return clusterReconnectInterval }

// follower prints the new exchanges of a table server, over as many connections as it takes.
type follower struct {
	name       string
	source     tailSource
	filter     table.Filter
	projection table.Projection
	printHit   func(table.Hit) error
	history    *printHistory
	stderr     io.Writer

	// lastHeard is when the last update arrived. It is zero until the first connection.
	lastHeard time.Time
	// gapStart is the time from which exchanges may have been missed. It is zero once the follower has caught up.
	gapStart time.Time
}

// run prints exchanges and reconnects until ctx is done. A failed first connection, as from a wrong --from, is final.
func (f *follower) run(ctx context.Context) error {
	refusals := 0
	hasExplained := false
	for {
		wasConnected, err := f.follow(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case f.lastHeard.IsZero():
			return tableclient.WithServerRemedy(err)
		case errors.Is(err, errPrint), errors.Is(err, errResharded), errors.Is(err, table.ErrInvalid):
			return err
		case wasConnected:
			refusals = 0
			hasExplained = false
			fmt.Fprintf(f.stderr, "Lost the connection to %s: %v. Reconnecting\n", f.name, err)
		case errors.Is(err, table.ErrForbidden):
			refusals++
			err = f.source.refused(err)
			if refusals == maxRefusals {
				return fmt.Errorf("reconnect: %w", err)
			}
		case !hasExplained && !errors.Is(err, api.ErrUnreachable):
			// An unreachable server may still be starting, but any other error may be permanent. Print it once per outage.
			hasExplained = true
			fmt.Fprintf(f.stderr, "Cannot reconnect yet: %v\n", err)
		}

		if retry.Sleep(ctx, f.source.retryInterval()) != nil {
			return nil
		}
	}
}

// follow prints the exchanges of one connection, and returns why it ended.
func (f *follower) follow(ctx context.Context) (wasConnected bool, err error) {
	client, err := f.source.connect(ctx)
	if err != nil {
		return false, err
	}
	for update, err := range client.Tail(ctx, f.filter, f.projection) {
		if err != nil {
			return wasConnected, err
		}
		if !wasConnected {
			wasConnected = true
			if f.lastHeard.IsZero() {
				fmt.Fprintf(f.stderr, "Waiting for requests in %s. %s Press Ctrl-C to stop\n",
					f.name, filterflag.ZoneNote(time.Local))
			} else if err := f.resume(ctx, client); err != nil {
				return true, err
			}
		}
		f.lastHeard = time.Now()

		if update.Dropped > 0 {
			fmt.Fprintf(f.stderr, "Missed up to %s, which arrived faster than they were read. "+
				"Use sidenote find to see them\n",
				strutil.Count(int(update.Dropped), "request"))
		}
		if update.Hit.Exchange == nil {
			continue
		}
		if err := f.printOnce(update.Hit); err != nil {
			return true, err
		}
	}
	return wasConnected, nil
}

func (f *follower) printOnce(hit table.Hit) error {
	if !f.history.add(hit.Exchange) {
		return nil
	}
	if err := f.printHit(hit); err != nil {
		return fmt.Errorf("%w: %w", errPrint, err)
	}
	return nil
}

// resume catches up after a reconnect. It fails only if it cannot print, and otherwise says what may be missing.
func (f *follower) resume(ctx context.Context, querier table.Querier) error {
	if f.gapStart.IsZero() {
		f.gapStart = f.lastHeard
	}
	printed, since, err := f.catchUp(ctx, querier)
	switch {
	case errors.Is(err, errPrint), ctx.Err() != nil:
		return err
	case err != nil:
		fmt.Fprintf(f.stderr, "Reconnected to %s, but cannot catch up: %v\n"+
			"Requests that completed since about %s may be missing. Use sidenote find to see them\n",
			f.name, err, format.Time(f.gapStart))
	default:
		f.gapStart = time.Time{}
		// Round the printed time up to the next second, so that the message never understates what may be missing.
		fmt.Fprintf(f.stderr, "Reconnected to %s, and caught up on %s\n"+
			"Only requests that began before %s can have been lost with the connection\n",
			f.name, strutil.Count(printed, "request"), format.Time(since.Add(time.Second).Local()))
	}
	return nil
}
