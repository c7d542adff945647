/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package server implements the "table" command, which runs the table server. It receives events on one port and serves
// the web UI on another.
package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"
	"golang.org/x/net/netutil"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// Command returns the command. With openBucket it can keep the files in the bucket of a URL, and with openCatalog in the tables of
// a catalog.
func Command(openBucket func(ctx context.Context, url string) (table.Files, error), openCatalog func(ctx context.Context, url string, others table.Files, logger *zap.Logger) (table.Files, error)) *cobra.Command {
	var bucket, catalog, listen, pageAddress, teamPage, teamProxy, keep, issuer string
	var hosts, subjects []string
	var withToken bool
	options := table.Options{JoinWithin: table.DefaultJoinWithin, FileBytes: table.DefaultFileBytes, Now: time.Now}
	command := &cobra.Command{
		Use:   "table",
		Short: "Run a table server, which stores events in an inference table and serves a web UI",
		Long: `Receive CloudEvents from Sidenote agents or from KServe's logger, and store each
exchange (a request with its response) as a row in Parquet files. A web UI lets
you search the exchanges.

The port that receives events also serves /metrics and /healthz.`,
		Example: `  # Run locally. Point a Trigger, or the url of KServe's logger, at port 8080:
  sidenote table --dir my-table

  # Also export each exchange as a span to Langfuse, Phoenix, Tempo or Jaeger:
  sidenote table --otlp http://localhost:4318

  # Query the files with DuckDB:
  duckdb -c "FROM 'my-table/day=*/*.parquet'"`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) (err error) {
			ctx := command.Context()
			if days, isDays := strings.CutSuffix(keep, "d"); keep != "" {
				if options.RetentionDays, err = strconv.Atoi(days); err != nil || !isDays || options.RetentionDays < 1 {
					return fmt.Errorf("invalid --retention %q: must be a positive number of days, such as 30d", keep)
				}
			}
			options.Logger, err = zap.NewProduction()
			if err != nil {
				return err
			}
			options.Files = table.Directory(options.Dir)
			if bucket != "" {
				if options.Files, err = openBucket(ctx, bucket); err != nil {
					return err
				}
			}
			if catalog != "" {
				if options.Files, err = openCatalog(ctx, catalog, options.Files, options.Logger); err != nil {
					return err
				}
			}
			var from *senders
			if issuer != "" {
				if from, err = newSenders(ctx, issuer, subjects, "/var/run/secrets/kubernetes.io/serviceaccount"); err != nil {
					return err
				}
			}
			t, err := table.Open(options)
			if err != nil {
				return err
			}
			defer t.Close()
			// A bucket that is away comes back: until then the events are in the folder.
			if err := t.Claim(ctx); errors.Is(err, table.ErrOwned) {
				return err
			}
			shown := page.Options{Table: t, Hosts: hosts, Logger: t.Logger}
			if withToken {
				shown.Token = rand.Text()
			}
			pages := []*http.Server{{Addr: pageAddress, Handler: page.New(shown)}}
			if teamPage != "" {
				proxy, err := parseProxy(teamProxy)
				if err != nil {
					return fmt.Errorf("invalid --team-proxy %q: must be an IP address or a CIDR range, such as 10.1.0.0/16", teamProxy)
				}
				pages = append(pages, &http.Server{Addr: teamPage, Handler: page.ForTeams(shown, options.TeamBy, proxy)})
			}
			return serve(ctx, t, from, listen, pages, shown.Token, command.OutOrStdout())
		},
	}
	flags := command.Flags()
	flags.StringVar(&options.Dir, "dir", "sidenote-table",
		"`directory` for the Parquet files, and for the local store of rows that are not in a finished file yet")
	if openBucket != nil {
		flags.StringVar(&bucket, "bucket", "",
			"`URL` of a bucket in which to store the Parquet files instead of --dir: "+
				"s3://NAME?region=REGION, gs://NAME or azblob://NAME")
	}
	if openCatalog != nil {
		flags.StringVar(&catalog, "catalog", "",
			"`URL` of an Apache Iceberg REST catalog, in which one table per team is created. "+
				"Set ICEBERG_CREDENTIAL to ID:SECRET, or ICEBERG_TOKEN, to authenticate")
	}
	flags.IntVar(&options.Tables, "tables", 1,
		"`number` of table servers that share the catalog. If it is above 1, erase reminds you to run it on the others")
	flags.StringVar(&options.TeamBy, "team-by", "",
		"metadata `attribute` whose value is the team of an exchange. By default each namespace is a team")
	flags.StringVar(&teamPage, "team-ui-address", "",
		"`host:port` of a second, read-only web UI that shows users only the exchanges of their teams. "+
			"An authenticating proxy must pass the teams in X-Forwarded-Groups. Requires --team-proxy")
	flags.StringVar(&teamProxy, "team-proxy", "",
		"IP `address` or CIDR range of the proxy for --team-ui-address. Requests from other addresses are rejected")
	command.MarkFlagsRequiredTogether("team-ui-address", "team-proxy")
	flags.DurationVar(&options.FlushInterval, "flush-interval", table.DefaultFlushInterval,
		"how often new exchanges are written to the Parquet files, such as 10m or 1h. The web UI shows them immediately")
	flags.StringVar(&options.OTLP, "otlp", "", table.OTLPHelp)
	flags.BoolVar(&options.OTLPContent, "otlp-content", false, table.OTLPContentHelp)
	flags.StringVar(&keep, "retention", "",
		"number of `days` after which exchanges are deleted, such as 30d. By default they are retained forever")
	flags.StringSliceVar(&options.Redact, "redact", nil, table.RedactHelp)
	flags.StringVar(&listen, "listen", ":8080", "`host:port` on which to receive events")
	flags.StringVar(&issuer, "issuer", "",
		"https `URL` of the cluster's OIDC issuer, which is used to verify the tokens of senders. Requires --sender")
	flags.StringSliceVar(&subjects, "sender", nil,
		"OIDC `subject` that may send events, such as system:serviceaccount:team-a:my-sender. Can be repeated. "+
			"By default senders are not authenticated")
	command.MarkFlagsRequiredTogether("issuer", "sender")
	flags.StringVar(&pageAddress, "ui-address", "localhost:9080", "`host:port` of the web UI")
	flags.BoolVar(&withToken, "ui-token", true,
		"require the access token in the URL that is printed at startup. "+
			"With --ui-token=false, anyone who can reach the web UI can read and erase all data")
	flags.StringSliceVar(&hosts, "ui-host", nil,
		"`hostname` under which the web UI may be accessed, in addition to localhost. Can be repeated")
	return command
}

// parseProxy reads an address, or a range of them.
func parseProxy(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		return address.Prefix(address.BitLen())
	}
	return netip.ParsePrefix(text)
}

// maxConnections bounds the connections of a port. More of them wait.
const maxConnections = 512

// serve serves until ctx is done, and says where the first page is, which has a token.
func serve(ctx context.Context, t *table.Table, from *senders, listen string, pages []*http.Server, token string, out io.Writer) error {
	events := http.NewServeMux()
	events.Handle("/", from.only(t.Receiver()))
	events.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	events.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		t.Metrics(w, r)
		from.metrics(w)
	})
	servers := append([]*http.Server{{Addr: listen, Handler: events}}, pages...)
	ended := make(chan error, len(servers))
	for _, server := range servers {
		server.ReadHeaderTimeout, server.ReadTimeout, server.MaxHeaderBytes = time.Minute, 5*time.Minute, table.MaxHeaderBytes
		server.IdleTimeout = 2 * time.Minute // Go's clients end a connection earlier, so none is closed while they send.
		listener, err := net.Listen("tcp", server.Addr)
		if err != nil {
			return err
		}
		t.Logger.Info("listening", zap.Stringer("address", listener.Addr()))
		if server == pages[0] && token != "" {
			address, withdraw := page.Publish(listener, token)
			defer withdraw()
			fmt.Fprintf(out, "Web UI: %s\n", address)
		}
		go func() { ended <- server.Serve(netutil.LimitListener(listener, maxConnections)) }()
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	written := make(chan struct{})
	go func() {
		defer close(written)
		t.Run(ctx)
	}()
	var err error
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	stop()
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	for _, server := range servers {
		err = errors.Join(err, server.Shutdown(ending))
	}
	<-written
	return err
}
