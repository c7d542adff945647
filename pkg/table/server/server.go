/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package server is the command that serves an inference table: one port takes events, the other shows
// the page.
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

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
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
		Short: "Keep what models were asked and answered, and show it",
		Long: `Take the events of Sidenote's agents or of KServe's logger, keep each exchange as
a row of Parquet files, and show them on a page.`,
		Example: `  # On this machine. Point a Trigger, or the url of KServe's logger, to port 8080:
  sidenote table --dir my-table

  # Send each exchange as a span to Langfuse, Phoenix, Tempo or Jaeger, too:
  sidenote table --otlp http://localhost:4318

  # Read the files with DuckDB:
  duckdb -c "FROM 'my-table/day=*/*.parquet'"`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) (err error) {
			ctx := command.Context()
			if days, isDays := strings.CutSuffix(keep, "d"); keep != "" {
				if options.RetentionDays, err = strconv.Atoi(days); err != nil || !isDays || options.RetentionDays < 1 {
					return fmt.Errorf("--retention %s: write a number of days, such as 30d", keep)
				}
			}
			options.Logger, err = zap.NewProduction()
			if err != nil {
				return err
			}
			options.Files = table.Folder(options.Dir)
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
					return fmt.Errorf("--team-proxy %s: write an address such as 10.1.2.3 or 10.1.0.0/16", teamProxy)
				}
				pages = append(pages, &http.Server{Addr: teamPage, Handler: page.ForTeams(shown, options.TeamBy, proxy)})
			}
			return serve(ctx, t, from, listen, pages, shown.Token, command.OutOrStdout())
		},
	}
	flags := command.Flags()
	flags.StringVar(&options.Dir, "dir", "sidenote-table", "`folder` for what isn't in a finished file yet, and for the files")
	if openBucket != nil {
		flags.StringVar(&bucket, "bucket", "", "`URL` of a bucket for the files: s3://NAME?region=REGION, gs://NAME or azblob://NAME")
	}
	if openCatalog != nil {
		flags.StringVar(&catalog, "catalog", "", "`URL` of an Apache Iceberg REST catalog, which gets a table for each team. ICEBERG_CREDENTIAL has ID:SECRET for it")
	}
	flags.IntVar(&options.Tables, "tables", 1, "`number` of tables that share the work, so that erase names the others")
	flags.StringVar(&options.TeamBy, "team-by", "", "`attribute` whose values are the teams. Default: each Kubernetes namespace is one")
	flags.StringVar(&teamPage, "team-ui-address", "", "`address` of a second page, which shows each user the exchanges of their teams only. A proxy names these in X-Forwarded-Groups")
	flags.StringVar(&teamProxy, "team-proxy", "", "`address` of that proxy. Nobody else can open the second page")
	command.MarkFlagsRequiredTogether("team-ui-address", "team-proxy")
	flags.DurationVar(&options.FlushInterval, "flush-interval", table.DefaultFlushInterval, "time until new exchanges are in a file")
	flags.StringVar(&options.OTLP, "otlp", "", "`URL` of an OpenTelemetry backend that gets each exchange as a span. OTEL_EXPORTER_OTLP_HEADERS has its keys")
	flags.BoolVar(&options.OTLPContent, "otlp-content", false, "send the questions and answers with the spans. Whoever reads the backend reads them")
	flags.StringVar(&keep, "retention", "", "`time` after which a day is deleted, such as 30d. Default: never")
	flags.StringSliceVar(&options.Redact, "redact", nil, table.RedactHelp)
	flags.StringVar(&listen, "listen", ":8080", "`address` that takes events")
	flags.StringVar(&issuer, "issuer", "", "`URL` of the cluster that issues the tokens of --sender")
	flags.StringSliceVar(&subjects, "sender", nil, "`subject` of a token whose events are taken, such as system:serviceaccount:team-a:my-sender. Default: anyone's")
	command.MarkFlagsRequiredTogether("issuer", "sender")
	flags.StringVar(&pageAddress, "ui-address", "localhost:9080", "`address` of the page")
	flags.BoolVar(&withToken, "ui-token", true, "open the page only with the token in the address that is printed. With --ui-token=false, whoever reaches it reads and erases everything")
	flags.StringSliceVar(&hosts, "ui-host", nil, "`name` by which browsers may call the page, beside localhost")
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
			fmt.Fprintf(out, "Questions and answers appear on this page: %s\n", address)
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
