/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package table implements "sidenote table", which runs the table server.
package table

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/pricesflag"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/terminal"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/otlp"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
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

The table remembers each --redact flag until you give it another value, or an
empty one.`,
		Example: `  # Run locally, and receive events at http://localhost:8080:
  sidenote table --dir my-table

  # Also receive events from other machines and from containers:
  sidenote table --listen :8080

  # Also export each request as a span to Langfuse, Phoenix, Tempo or Jaeger:
  sidenote table --otlp http://localhost:4318

  # Query the files with DuckDB:
  duckdb -c "FROM 'my-table/requests/month=*/*.parquet'"`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			options.complete(command.Flags())
			return options.run(command.Context(), backends, command.OutOrStdout())
		},
	}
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

func (o *tableOptions) addStorageFlags(command *cobra.Command, backends tableclient.Backends) {
	flags := command.Flags()
	flags.StringVar(&o.server.DB.Dir, "dir", "sidenote-table",
		"`directory` for the Parquet files, and for the head, which holds the rows that have not been flushed yet")
	if backends.OpenBucket != nil {
		flags.StringVar(&o.bucketURL, "bucket", "",
			"`URL` of a bucket in which to store the Parquet files instead of --dir: s3://NAME/PATH?region=REGION, "+
				"gs://NAME/PATH or azblob://NAME/PATH. Servers that share a --catalog must share the bucket")
	}
	if backends.OpenCatalog != nil {
		flags.StringVar(&o.catalogURL, "catalog", "",
			"`URL` of an Apache Iceberg REST catalog, in which one table per team is created. "+
				"Set ICEBERG_CREDENTIAL to ID:SECRET, or ICEBERG_TOKEN, to authenticate")
	}
	if backends.OpenTrino != nil {
		flags.StringVar(&o.trinoURL, "trino", "",
			"`URL` of a Trino server that computes large charts and reports: https://[USER@]HOST:PORT/CATALOG, where CATALOG "+
				"is Trino's name for --catalog. Set TRINO_PASSWORD or TRINO_TOKEN to authenticate, and TRINO_CA_CERTS to the PEM "+
				"of a private CA")
		flags.Int64Var(&o.server.DB.TrinoMinBytes, "trino-min-bytes", db.DefaultTrinoMinBytes, "for tests with few rows")
		flags.Lookup("trino-min-bytes").Hidden = true
	}
	flags.IntVar(&o.server.DB.Servers, "tables", 1,
		"`number` of table servers that share the catalog. An erasure has to reach all of them")
	flags.IntVar(&o.server.DB.Shard, "shard", 0,
		"`index` of this server, from 0 to --tables minus 1. It must be unique")
	flags.StringVar(&o.server.DB.TeamBy, "team-by", "",
		"metadata `attribute` whose value is the team of a request. By default each namespace is a team")
	flags.DurationVar(&o.server.DB.FlushInterval, "flush-interval", db.DefaultFlushInterval,
		"how often new requests are written to Parquet files, such as 10m or 1h. Each flush writes new files. "+
			"The web UI shows requests immediately")
	flags.StringVar(&o.retention, "retention", "",
		"number of `days` after which requests are deleted, such as 30d. By default they are retained forever. "+
			"To end a retention without an alert, give an empty value")
	flags.StringVar(&o.bodyRetention, "body-retention", "",
		"number of `days` after which bodies and the explanations of scores are deleted, such as 30d. Usage reports "+
			"that search for no words stay the same. It must be shorter than --retention")
}

func (o *tableOptions) addEventFlags(command *cobra.Command) {
	flags := command.Flags()
	flags.StringVar(&o.eventAddress, "listen", "localhost:8080",
		"`host:port` on which to receive events. In a Kubernetes pod, it defaults to "+podEventAddress)
	flags.StringVar(&o.routesPath, "routes", "",
		"`file` that authenticates senders by secret URL paths, with lines of the form NAME /SECRET NAMESPACES. A path "+
			"accepts only the events of its NAMESPACES, which are comma-separated, or *. Without --routes or --sender, any "+
			"sender can claim any namespace")
	flags.StringVar(&o.senders.Issuer, "issuer", "",
		"https `URL` of the cluster's OIDC issuer, which is used to verify the tokens of senders. Requires --sender")
	flags.StringArrayVar(&o.senders.Subjects, "sender", nil,
		"OIDC `subject` that may send the events of its own namespace, such as system:serviceaccount:team-a:sender. "+
			"SUBJECT=team-a,team-b allows those namespaces instead, and SUBJECT=* any. Can be repeated. "+
			"The table remembers this flag or --routes, until you pass --sender=none")
	command.MarkFlagsMutuallyExclusive("routes", "sender")
	o.server.Redact.AddFlags(flags)
	flags.StringVar(&o.server.OTLPEndpoint, "otlp", "", otlp.EndpointHelp)
	flags.BoolVar(&o.server.OTLPContent, "otlp-content", false, otlp.IncludeContentHelp)
}

func (o *tableOptions) addSinkFlags(command *cobra.Command) {
	flags := command.Flags()
	flags.DurationVar(&o.server.DriftInterval, "drift-interval", time.Hour,
		"how often predictive models are checked for data drift, for the metrics and for --sink. 0 disables the checks")
	flags.StringVar(&o.sinkURL, "sink", "",
		"`URL` that receives drift events and exchange events, such as a Broker. "+
			"{namespace} in it stands for the namespace of the model. Defaults to $"+sinkVariable)
	flags.BoolVar(&o.server.ExchangeEvents, "exchange-events", false,
		"send each request to --sink as one CloudEvent, together with its response, for evaluators such as an LLM judge. "+
			"Unless the URL has {namespace}, the sink gets the payloads of all namespaces")
}

func (o *tableOptions) addUIFlags(command *cobra.Command) {
	flags := command.Flags()
	flags.StringVar(&o.uiAddress, "ui-address", fmt.Sprintf("localhost:%d", access.DefaultPort),
		"`host:port` of the web UI and the API")
	flags.BoolVar(&o.requiresToken, "ui-token", true,
		"require the access token in the URL that is printed at startup. "+
			"With --ui-token=false, anyone who can reach the web UI can read and erase all data")
	flags.StringSliceVar(&o.uiHosts, "ui-host", nil,
		"`hostname` under which the web UIs may be accessed, in addition to localhost. Can be repeated")
	flags.StringVar(&o.teamUIAddress, "team-ui-address", "",
		"`host:port` of a second, read-only web UI that shows users only the requests of their teams. "+
			"An authenticating proxy must pass the encoded groups in X-Forwarded-Groups. Requires --team-proxy")
	flags.StringVar(&o.teamProxy, "team-proxy", "",
		"IP `address` or CIDR range of the proxy for --team-ui-address. Requests from other addresses are rejected")
	flags.StringVar(&o.teamUIURL, "team-ui-url", "",
		"external `URL` of the team UI, such as https://ml.example.com/sidenote/. The proxy must pass the path on. "+
			"Its host needs no --ui-host, and must not serve users' code")
	flags.StringArrayVar(&o.teamGroups, "team-group", nil,
		"`GROUP=TEAM` lets the members of a group read a team in the team UI, and GROUP=* all teams. Can be repeated. "+
			"Without it, each group reads the team of the same name")
	flags.BoolVar(&o.plainGroups, "team-plain-groups", false,
		"expect unencoded group names in X-Forwarded-Groups. Safe only if no group's name can contain a comma, or begin or "+
			"end with white space")
	pricesflag.AddTo(command, &o.server.Prices, pricesflag.ServerHelp)
	command.MarkFlagsRequiredTogether("team-ui-address", "team-proxy")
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

func (o *tableOptions) validate() error {
	storage := o.server.DB
	if err := metadata.CheckNotReserved(storage.TeamBy); err != nil {
		return fmt.Errorf("invalid --team-by: %w: send the team in another attribute, such as team", err)
	}
	switch {
	case storage.Dir == "":
		return errors.New("invalid --dir: must not be empty")
	case storage.FlushInterval < minFlushInterval:
		return fmt.Errorf("invalid --flush-interval %v: must be at least %v, such as 10m or 1h",
			storage.FlushInterval, minFlushInterval)
	case o.server.DriftInterval != 0 && o.server.DriftInterval < minDriftInterval:
		return fmt.Errorf("invalid --drift-interval %v: must be 0, or at least %v, such as 1h",
			o.server.DriftInterval, minDriftInterval)
	case o.server.DriftInterval == 0 && o.sinkURL != "" && !o.server.ExchangeEvents:
		return fmt.Errorf("--sink or $%s would receive nothing with --drift-interval=0: "+
			"remove one of them, or add --exchange-events", sinkVariable)
	case o.server.ExchangeEvents && o.sinkURL == "":
		return fmt.Errorf("--exchange-events requires --sink or $%s", sinkVariable)
	case storage.Servers < 1:
		return fmt.Errorf("invalid --tables %d: must be at least 1", storage.Servers)
	case storage.Shard < 0 || storage.Shard >= storage.Servers:
		return fmt.Errorf("invalid --shard %d: must be from 0 to %d, or set --tables", storage.Shard, storage.Servers-1)
	case o.trinoURL != "" && o.catalogURL == "":
		return errors.New("--trino requires --catalog")
	case o.teamUIAddress == "" && (o.teamUIURL != "" || len(o.teamGroups) > 0):
		return errors.New("--team-ui-url and --team-group require --team-ui-address")
	case o.server.OTLPContent && o.server.OTLPEndpoint == "":
		return errors.New("--otlp-content requires --otlp")
	case (o.senders.Issuer == "") != (len(o.senders.Subjects) == 0) && !o.endsAuthentication():
		// An empty variable in a manifest must not switch authentication off.
		return errors.New("invalid --issuer or --sender: both must have a value, or neither")
	default:
		return nil
	}
}

func (o *tableOptions) setRetentions() (err error) {
	options := &o.server.DB
	if options.RetentionDays, err = parseRetention("--retention", o.retention); err != nil {
		return err
	}
	if options.BodyRetentionDays, err = parseRetention("--body-retention", o.bodyRetention); err != nil {
		return err
	}
	if options.RetentionDays > 0 && options.BodyRetentionDays >= options.RetentionDays {
		return fmt.Errorf("invalid --body-retention %q: must be shorter than --retention, which deletes whole rows after %s",
			o.bodyRetention, o.retention)
	}
	return nil
}

// parseRetention parses a number of days, such as 30d. It returns 0 for an empty value, which retains everything.
func parseRetention(flag, value string) (days int, err error) {
	if value == "" {
		return 0, nil
	}
	number, hasUnit := strings.CutSuffix(value, "d")
	days, err = strconv.Atoi(number)
	if err != nil || !hasUnit || days < 1 || days > maxRetentionDays {
		return 0, fmt.Errorf("invalid %s %q: must be from 1d to %dd, such as 30d", flag, value, maxRetentionDays)
	}
	return days, nil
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

// listen opens the ports. After an error, listeners holds the ports opened so far.
func (o *tableOptions) listen(listeners *server.Listeners) (err error) {
	if listeners.Events, err = listenOn("--listen", o.eventAddress); err != nil {
		return err
	}
	listeners.UIGuard.Hosts = o.uiHosts
	if listeners.UI, err = listenOn("--ui-address", o.uiAddress); err != nil {
		return err
	}
	if o.teamUIAddress == "" {
		return nil
	}
	listeners.PlainGroups = o.plainGroups
	if listeners.TeamProxy, err = parseTeamProxy(o.teamProxy); err != nil {
		return err
	}
	if listeners.TeamURL, err = parseTeamURL(o.teamUIURL); err != nil {
		return err
	}
	if listeners.TeamsByGroup, err = parseTeamGroups(o.teamGroups); err != nil {
		return err
	}
	listeners.TeamUI, err = listenOn("--team-ui-address", o.teamUIAddress)
	return err
}

func listenOn(flag, address string) (net.Listener, error) {
	// Validate first, because net.Listen treats an empty address as a random port on all interfaces.
	if _, _, err := net.SplitHostPort(address); err != nil {
		return nil, fmt.Errorf("invalid %s %q: must be HOST:PORT or :PORT", flag, address)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s %s: %w", flag, address, err)
	}
	return listener, nil
}

func closeListeners(listeners *server.Listeners) {
	for _, listener := range []net.Listener{listeners.Events, listeners.UI, listeners.TeamUI} {
		if listener != nil {
			listener.Close()
		}
	}
}

func parseTeamProxy(value string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(value); err == nil {
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	prefix, err := netip.ParsePrefix(value)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf(
			"invalid --team-proxy %q: must be an IP address or a CIDR range, such as 10.1.0.0/16", value)
	}
	return prefix, nil
}

// teamURLPattern allows only paths that are clean and need no escaping.
var teamURLPattern = regexp.MustCompile(`^https?://[^/?#@]+(/[\w~-][\w.~-]*)*/?$`)

// parseTeamURL parses --team-ui-url. It returns the zero URL for an empty value.
func parseTeamURL(value string) (url.URL, error) {
	parsed, err := url.Parse(value)
	isMalformed := value != "" && !teamURLPattern.MatchString(value)
	if err != nil || isMalformed {
		return url.URL{}, fmt.Errorf("invalid --team-ui-url %q: must be an http or https URL with only a host and a "+
			"plain path, such as https://ml.example.com/sidenote/", value)
	}
	return *parsed, nil
}

// parseTeamGroups parses the values of --team-group. The last "=" divides each, because a group from LDAP has a name
// such as "cn=risk,ou=groups".
func parseTeamGroups(values []string) (map[string][]string, error) {
	teamsByGroup := make(map[string][]string)
	for _, value := range values {
		divider := strings.LastIndexByte(value, '=')
		if divider <= 0 || divider == len(value)-1 {
			return nil, fmt.Errorf("invalid --team-group %q: must be GROUP=TEAM, or GROUP=* for all teams", value)
		}
		group, team := value[:divider], value[divider+1:]
		if group == "*" {
			return nil, fmt.Errorf("invalid --team-group %q: the group * grants nothing, so name each group", value)
		}
		teamsByGroup[group] = append(teamsByGroup[group], team)
	}
	return teamsByGroup, nil
}
