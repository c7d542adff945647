/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// DefaultLocation is the web UI of a table server on this machine.
var DefaultLocation = fmt.Sprintf("http://localhost:%d", access.DefaultPort)

// Location is the value of --from: the URL of a table server's web UI, the URL of a bucket, or a directory.
type Location string

// AddTo defines --from.
func (l *Location) AddTo(command *cobra.Command) {
	command.Flags().StringVar((*string)(l), "from", DefaultLocation,
		"`location` of the inference table: the URL of its web UI, or a directory or bucket with its files. If another "+
			"user or machine runs the server, use the URL with the access token that the server printed at startup")
}

// IsServer reports whether the location is an HTTP or HTTPS URL.
func (l Location) IsServer() bool {
	return strings.HasPrefix(string(l), "http://") || strings.HasPrefix(string(l), "https://")
}

func (l Location) isBucket() bool {
	return !l.IsServer() && strings.Contains(string(l), "://")
}

// Table is a table that a command has opened.
type Table struct {
	table.Querier
	// Models returns the models whose URLs the table knows: see [wholetable.Table.Models].
	Models func(context.Context) ([]table.Model, error)
	// Replays uploads the results of a replay. It is nil for a directory or a bucket.
	Replays api.ReplaySaver
	// Name identifies the table in messages. It contains no credentials.
	Name string
	// ServerURL is the URL of the web UI, with its token. It is nil unless --from names a server.
	ServerURL *url.URL
	// Cluster says where the table runs in Kubernetes. It is nil if the table was not found through a cluster.
	Cluster *ClusterTable
	Close   func()

	// servers are the table's servers. There are none for a directory or a bucket.
	servers []*Server
}

// Open connects to a server, or opens a directory or a bucket without modifying it. Notes for the user go to stderr.
func (l Location) Open(ctx context.Context, backends Backends, stderr io.Writer) (*Table, error) {
	// Reject a blank value, so that an empty variable in a script cannot select the working directory.
	if strings.TrimSpace(string(l)) == "" {
		return nil, errors.New("invalid --from: must not be blank")
	}
	if l.IsServer() {
		server, err := l.Connect()
		if err != nil {
			return nil, err
		}
		return &Table{
			Querier:   server,
			Models:    server.Models,
			Replays:   server,
			Name:      server.Name,
			ServerURL: server.URL,
			Close:     func() {},
			servers:   []*Server{server},
		}, nil
	}

	database, err := openReadOnly(ctx, l, backends)
	if err != nil {
		return nil, fmt.Errorf("open --from %s: %w", l, err)
	}
	if l.isBucket() {
		fmt.Fprintln(stderr, "Note: requests that have not been flushed yet (by default, up to an hour) are not in the bucket")
	}
	return &Table{Querier: database, Models: database.Models, Name: string(l), Close: func() { database.Close() }}, nil
}

// ParseURL returns the URL of a location that is a server.
func (l Location) ParseURL() (*url.URL, error) {
	serverURL, err := url.Parse(string(l))
	if err != nil || serverURL.Host == "" {
		// The value is not quoted, because it may contain a token.
		return nil, errors.New("invalid --from: must be the URL of the table's web UI, such as http://localhost:9080")
	}
	return serverURL, nil
}

// Connect returns a client of the server, with the token that a local server has published. It sends no request.
func (l Location) Connect() (*Server, error) {
	serverURL, err := l.ParseURL()
	if err != nil {
		return nil, err
	}
	name := serverURL.Host
	serverURL = access.Lookup(serverURL)
	return &Server{Client: api.NewClient(serverURL), Name: name, URL: serverURL}, nil
}

// openReadOnly opens the table in a directory or a bucket. It must not be a method: every package that uses Location
// would then compile Parquet's generic types, which takes about a second each.
func openReadOnly(ctx context.Context, l Location, backends Backends) (*db.Reader, error) {
	if !l.isBucket() {
		return db.OpenReadOnly(string(l), objstore.NewDirectory(string(l), fsync.None{}))
	}
	if backends.OpenBucket == nil {
		return nil, errors.New("this binary cannot read buckets: run the same command with sidenote-table")
	}
	bucket, err := backends.OpenBucket(ctx, string(l))
	if err != nil {
		return nil, err
	}
	return db.OpenReadOnly("", bucket)
}

// WithServerRemedy is like [WithRemedy], for a command that cannot use a directory.
func WithServerRemedy(err error) error {
	if errors.Is(err, api.ErrUnreachable) {
		return fmt.Errorf("%w. Start sidenote dev or sidenote table, or set --from to the URL of a web UI", err)
	}
	return err
}

// WithRemedy adds what to do if no server is running.
func WithRemedy(err error) error {
	if errors.Is(err, api.ErrUnreachable) {
		return fmt.Errorf("%w. Start sidenote dev or sidenote table, or set --from to the URL of a web UI or to a directory", err)
	}
	return err
}

// UnreadableFilesError returns a finding that lists the files that a command had to skip, or nil if there are none.
func UnreadableFilesError(files []*table.UnreadableError) error {
	const maxListed = 20
	if len(files) == 0 {
		return nil
	}

	lines := []string{"the result may be incomplete. These files could not be read:"}
	for _, file := range files[:min(len(files), maxListed)] {
		lines = append(lines, file.File+": "+file.Reason)
	}
	if len(files) > maxListed {
		lines = append(lines, fmt.Sprintf("and %d more", len(files)-maxListed))
	}
	return exitstatus.Found(errors.New(strings.Join(lines, "\n  ")))
}
