/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/pricesflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/otlp"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
)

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
			"that search for no words do not change. It must be shorter than --retention")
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
	flags.StringVar(&o.userHeader, "team-user-header", "",
		"`header` in which --team-proxy passes the user's name, such as X-Forwarded-Email, for the audit log. "+
			"A request without it gets 403")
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
