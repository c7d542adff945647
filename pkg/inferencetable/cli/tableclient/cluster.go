/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Cluster finds tables in Kubernetes. It is an interface so that sidenote-table does not link a Kubernetes client.
type Cluster interface {
	// AddFlags defines --namespace, --context and --kubeconfig.
	AddFlags(command *cobra.Command)
	// IsConfigured reports whether there is a kubeconfig. It does not contact the cluster.
	IsConfigured() bool
	// FindTables returns the tables of the namespace that the flags select.
	FindTables(ctx context.Context) (*ClusterTables, error)
}

// ClusterTables are the tables that store the exchanges of a namespace.
type ClusterTables struct {
	// Tables lists at least one table. A table that runs in the namespace itself comes first.
	Tables []*ClusterTable
	// Gap is the error that may have hidden further tables, such as a missing permission, or nil.
	Gap error
}

// ClusterTable is a table in a cluster.
type ClusterTable struct {
	// Context is the name of the kubeconfig context.
	Context string
	// Namespace is the namespace that the flags select. ServerNamespace is where the table runs, which may differ.
	Namespace, ServerNamespace string
	// Servers lists the table's servers. It is empty only if Err says why they cannot be used.
	Servers []ClusterServer
	Err     error
}

// ClusterServer is a table server in a cluster.
type ClusterServer struct {
	// Name is the name of its Deployment.
	Name string
	// Transport sends any request to the server's web UI, even after a restart. Its error matches
	// [table.ErrForbidden] if the user may not reach the server.
	Transport http.RoundTripper
}

// Connect returns a client of one of the table's servers.
func (t *ClusterTable) Connect(server ClusterServer) *Server {
	name := server.Name
	if t.IsShared() {
		name = t.ServerNamespace + "/" + name
	}
	// Use localhost in the URL, because the server rejects other Host headers. The transport picks the pod.
	client := api.NewClient(&url.URL{Scheme: "http", Host: "localhost"}).WithTransport(name, server.Transport)
	return &Server{Client: client, Name: name}
}

// String returns a phrase for messages, such as "namespace shop of context prod".
func (t *ClusterTable) String() string {
	return fmt.Sprintf("namespace %s of context %s", t.Namespace, t.Context)
}

// IsShared reports whether the table runs in another namespace than the selected one.
func (t *ClusterTable) IsShared() bool {
	return t.ServerNamespace != t.Namespace
}

// CheckServers returns an error that names the table if its servers cannot be used, and otherwise nil.
func (t *ClusterTable) CheckServers() error {
	if t.Err == nil {
		return nil
	}
	return fmt.Errorf("use the table in namespace %s of context %s: %w", t.ServerNamespace, t.Context, t.Err)
}

// Announce says which table a command uses.
func (t *ClusterTable) Announce(stderr io.Writer) {
	fmt.Fprintf(stderr, "Using the table in namespace %s of context %s", t.ServerNamespace, t.Context)
	if len(t.Servers) > 1 {
		fmt.Fprintf(stderr, " (%d servers)", len(t.Servers))
	}
	if t.IsShared() {
		fmt.Fprintf(stderr, ", and only its requests of namespace %s", t.Namespace)
	}
	fmt.Fprintln(stderr)
}

// ConnectAll connects to all of the table's servers. It fails if one is unreachable, or if a shard has no pod.
func (t *ClusterTable) ConnectAll(ctx context.Context) ([]*Server, error) {
	if err := t.CheckServers(); err != nil {
		return nil, err
	}
	var servers []*Server
	for _, server := range t.Servers {
		servers = append(servers, t.Connect(server))
	}
	remedy := fmt.Sprintf("See kubectl -n %s get deployments", t.ServerNamespace)
	return identifyAll(ctx, servers, remedy)
}

// Open returns all servers as one table. A shared table shows only the exchanges of the selected namespace.
func (t *ClusterTable) Open(ctx context.Context) (*Table, error) {
	servers, err := t.ConnectAll(ctx)
	if err != nil {
		return nil, err
	}
	querier := Merge(servers)
	if t.IsShared() {
		querier = namespaceQuerier{inner: querier, table: t}
	}
	return &Table{
		Querier: querier,
		Models:  servers[0].Models,
		Replays: servers[0],
		Name:    t.String(),
		Cluster: t,
		Close:   func() {},
		servers: servers,
	}, nil
}

// Restrict confines a filter to the namespace, if the table is shared with others.
func (t *ClusterTable) Restrict(filter table.Filter) (table.Filter, error) {
	const column = "namespace"
	if !t.IsShared() {
		return filter, nil
	}
	for _, wanted := range filter.Accepted(column) {
		if wanted != t.Namespace {
			return table.Filter{}, table.Invalidf("--where namespace=%s is outside namespace %s: for the whole table, use -n %s",
				wanted, t.Namespace, t.ServerNamespace)
		}
	}
	return filter.With(column, t.Namespace), nil
}

// namespaceQuerier reads one namespace of a shared table. It must not embed inner: a new method of Querier would then
// bypass the namespace without a compile error.
type namespaceQuerier struct {
	inner table.Querier
	table *ClusterTable
}

func (q namespaceQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	var err error
	if query.Filter, err = q.table.Restrict(query.Filter); err != nil {
		return func(yield func(*table.Exchange, error) bool) { yield(nil, err) }
	}
	return q.inner.Select(ctx, query)
}

func (q namespaceQuerier) Search(ctx context.Context, query table.SearchQuery) iter.Seq2[table.Hit, error] {
	var err error
	if query.Filter, err = q.table.Restrict(query.Filter); err != nil {
		return func(yield func(table.Hit, error) bool) { yield(table.Hit{}, err) }
	}
	return q.inner.Search(ctx, query)
}

func (q namespaceQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	var err error
	if query.Filter, err = q.table.Restrict(query.Filter); err != nil {
		return table.Aggregation{}, err
	}
	return q.inner.Aggregate(ctx, query)
}

func (q namespaceQuerier) Conversations(
	ctx context.Context, query table.ConversationQuery,
) (table.ConversationPage, error) {
	var err error
	if query.Filter, err = q.table.Restrict(query.Filter); err != nil {
		return table.ConversationPage{}, err
	}
	return q.inner.Conversations(ctx, query)
}

func (q namespaceQuerier) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	filter, err := q.table.Restrict(filter)
	if err != nil {
		return nil, err
	}
	return q.inner.MetadataKeys(ctx, filter)
}

func (q namespaceQuerier) PreferredEngine(ctx context.Context, filter table.Filter) (table.Engine, error) {
	filter, err := q.table.Restrict(filter)
	if err != nil {
		return 0, err
	}
	return q.inner.PreferredEngine(ctx, filter)
}
