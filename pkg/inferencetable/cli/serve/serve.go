/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package serve implements "sidenote table", which runs the table server.
package serve

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

const (
	// minFlushInterval is the lowest --flush-interval. A mistake such as 1ms would write a file for each exchange.
	minFlushInterval = 100 * time.Millisecond
	maxRetentionDays = 100 * 365
	// minDriftInterval is the lowest --drift-interval, because each check reads four weeks of files.
	minDriftInterval = time.Second
	// sinkVariable is the environment variable with the default of --sink. A Knative SinkBinding sets it.
	sinkVariable = "K_SINK"
	// podVariable is an environment variable that Kubernetes sets in every pod.
	podVariable = "KUBERNETES_SERVICE_HOST"
	// podEventAddress is the default of --listen in a pod, where a NetworkPolicy decides who may send events.
	podEventAddress = ":8080"
	// ballastBytes makes the garbage collector run less often while the heap is small, as it is during ingest. A higher
	// GOGC would also multiply the peaks. The ballast is never accessed, so it uses no physical memory itself.
	ballastBytes = 32 << 20
)

type tableOptions struct {
	server embedded.Options

	configDir string
	// configuredFlags names the flags whose values come from configDir.
	configuredFlags []string

	bucketURL     string
	catalogURL    string
	trinoURL      string
	retention     string
	bodyRetention string
	sinkURL       string

	eventAddress string
	routesPath   string
	// hasRoutes is true if --routes was given. An empty value is then an error, instead of disabling authentication.
	hasRoutes bool
	senders   ingest.AuthenticatorOptions

	uiAddress     string
	uiHosts       []string
	requiresToken bool
	teamUIAddress string
	teamProxy     string
	userHeader    string
	teamUIURL     string
	teamGroups    []string
	plainGroups   bool
}

// NewCommand returns the command "table".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options tableOptions
	command := &cobra.Command{
		Use:   "table",
		Short: "Store events in an inference table and serve its web UI",
		Long: `Run the table server. It receives CloudEvents from Sidenote's sidecars or KServe's
logger, and stores each request with its response as a row in Parquet files. It
serves a web UI for searching them, and an API under /api/v1 on the same port.

The port that receives events also serves /metrics and /healthz.

The server remembers each --redact flag, even if you restart it without the flag.
To change the flag, pass another value. To turn it off, pass an empty value.`,
		Example: `  # Run locally, and receive events at http://localhost:8080:
  sidenote table --dir my-table

  # Also receive events from other machines and from containers:
  sidenote table --listen :8080

  # Also export each request as a span to Langfuse, Phoenix, Tempo or Jaeger:
  sidenote table --otlp http://localhost:4318

  # Query the files with DuckDB:
  duckdb -c "FROM 'my-table/requests/month=*/*.parquet'"`,
		Args: cobra.NoArgs,
		// cobra checks the groups of flags after this.
		PreRunE: func(command *cobra.Command, _ []string) (err error) {
			if command.Flags().Changed(configDirFlag) {
				options.configuredFlags, err = applyConfigDir(command.Flags(), options.configDir)
			}
			return err
		},
		RunE: func(command *cobra.Command, _ []string) error {
			options.complete(command.Flags())
			return options.run(command.Context(), backends, command.OutOrStdout())
		},
	}
	command.Flags().StringVar(&options.configDir, configDirFlag, "",
		"`directory`, such as a mounted ConfigMap, in which a file named after a flag has that flag's value, or a line "+
			"for each value. It is read at startup, and takes precedence over the command line. Names with a dot are skipped")
	options.addStorageFlags(command, backends)
	options.addEventFlags(command)
	options.addSinkFlags(command)
	options.addUIFlags(command)
	return command
}

// complete notes which flags were given, and takes the defaults of others from the environment.
func (o *tableOptions) complete(flags *pflag.FlagSet) {
	o.hasRoutes = flags.Changed("routes")
	o.server.HasRetentionFlag = flags.Changed("retention")
	o.server.HasBodyRetentionFlag = flags.Changed("body-retention")
	if !flags.Changed("listen") && os.Getenv(podVariable) != "" {
		o.eventAddress = podEventAddress
	}
	if !flags.Changed("sink") {
		o.sinkURL = os.Getenv(sinkVariable)
	}
}

func (o *tableOptions) run(ctx context.Context, backends tableclient.Backends, out io.Writer) error {
	if err := o.validate(); err != nil {
		return err
	}
	err := o.setRetentions()
	if err != nil {
		return err
	}
	if o.sinkURL != "" {
		if o.server.Sink, err = sink.NewHTTP(o.sinkURL); err != nil {
			return fmt.Errorf("invalid --sink or $%s: %w", sinkVariable, err)
		}
	}
	if o.server.Logger, err = newLogger(os.Stderr, terminal.IsTerminal(os.Stderr)); err != nil {
		return fmt.Errorf("create the logger: %w", err)
	}
	o.server.ReadLog = os.Stderr
	if len(o.configuredFlags) > 0 {
		o.server.Logger.Info("read settings", zap.String("dir", o.configDir), zap.Strings("flags", o.configuredFlags))
	}
	if o.server.DB.Location, err = objstore.NewLocation(o.bucketURL, o.catalogURL); err != nil {
		return err
	}
	if o.server.DB.Bucket, err = o.openBucket(ctx, backends); err != nil {
		return err
	}
	if o.trinoURL != "" {
		if o.server.DB.Trino, err = backends.OpenTrino(o.trinoURL); err != nil {
			return fmt.Errorf("invalid --trino: %w", err)
		}
	}
	if err := o.restrictSenders(); err != nil {
		return err
	}

	defer debug.SetMemoryLimit(debug.SetMemoryLimit(memoryLimit()))
	ballast := make([]byte, ballastBytes)
	defer runtime.KeepAlive(ballast)

	// Open the ports before the table, so that a wrong address leaves no directory behind.
	var listeners server.Listeners
	defer closeListeners(&listeners)
	if err := o.listen(&listeners); err != nil {
		return err
	}
	tableServer, err := embedded.Open(o.server)
	if err != nil {
		return err
	}

	if o.requiresToken {
		listeners.UIGuard.Token = rand.Text()
		uiURL, withdraw := access.Publish(listeners.UI.Addr(), listeners.UIGuard.Token)
		defer withdraw()
		fmt.Fprintf(out, "Web UI: %s\n", uiURL)
	}
	serveErr := tableServer.Serve(ctx, listeners)
	return errors.Join(serveErr, tableServer.Close())
}

// memoryLimit returns GOMEMLIMIT, or else 80% of the container's memory limit, or else the server's default.
func memoryLimit() int64 {
	if os.Getenv("GOMEMLIMIT") != "" {
		return debug.SetMemoryLimit(-1)
	}
	if containerLimit, err := memlimit.FromCgroup(); err == nil {
		return int64(min(containerLimit/5*4, math.MaxInt64))
	}
	return server.DefaultMemoryLimit
}

func (o *tableOptions) openBucket(ctx context.Context, backends tableclient.Backends) (objstore.Storage, error) {
	var bucket objstore.Storage = objstore.NewDirectory(o.server.DB.Dir, fsync.Disk{})
	var err error
	if o.bucketURL != "" {
		if bucket, err = backends.OpenBucket(ctx, o.bucketURL); err != nil {
			return nil, fmt.Errorf("open --bucket: %w", err)
		}
	}
	if o.catalogURL != "" {
		if bucket, err = backends.OpenCatalog(ctx, o.catalogURL, bucket, o.server.Logger); err != nil {
			return nil, fmt.Errorf("open --catalog: %w", err)
		}
	}
	if o.catalogURL != "" && o.bucketURL == "" {
		o.server.Logger.Warn("a lost or restored volume will forget what was flushed and erased; add --bucket to --catalog")
	}
	return bucket, nil
}
