/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/cli/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/server/access"
	"github.com/sidenote-dev/sidenote/pkg/server/api"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

var defaultLocation = fmt.Sprintf("http://localhost:%d", access.DefaultPort)

// location is the value of --from: the URL of a table server's web UI, the URL of a bucket, or a directory.
type location string

func (l *location) addTo(command *cobra.Command) {
	command.Flags().StringVar((*string)(l), "from", defaultLocation,
		"`location` of the inference table: the URL of its web UI, or a directory or bucket with "+
			"its files. For a web UI of another user or machine, use the URL with the token that it printed at startup")
}

func (l location) isServer() bool {
	return strings.HasPrefix(string(l), "http://") || strings.HasPrefix(string(l), "https://")
}

func (l location) isBucket() bool {
	return !l.isServer() && strings.Contains(string(l), "://")
}

// openedTable is a table that a command has opened.
type openedTable struct {
	table.Querier
	table.ReplayStore
	// name identifies the table in messages. It has no credentials.
	name string
	// serverURL is the URL of the web UI, with its token. It is nil unless --from names a server.
	serverURL *url.URL
	// cluster is nil unless the table is in one.
	cluster *ClusterTable
	close   func()
}

// open connects to a server, or opens a directory or a bucket without modifying it. Notes for the user go to stderr.
func (l location) open(ctx context.Context, backends Backends, stderr io.Writer) (*openedTable, error) {
	// An empty variable in a script must not select the working directory.
	if strings.TrimSpace(string(l)) == "" {
		return nil, errors.New("invalid --from: must not be blank")
	}
	if l.isServer() {
		server, err := l.connect()
		if err != nil {
			return nil, err
		}
		return &openedTable{Querier: server, ReplayStore: server, name: server.name, serverURL: server.url, close: func() {}}, nil
	}

	database, err := l.openReadOnly(ctx, backends)
	if err != nil {
		return nil, fmt.Errorf("open --from %s: %w", l, err)
	}
	if l.isBucket() {
		fmt.Fprintln(stderr, "Note: exchanges that have not been flushed yet (by default, up to an hour) are not in the bucket")
	}
	return &openedTable{Querier: database, ReplayStore: database, name: string(l), close: func() { database.Close() }}, nil
}

func (l location) parseURL() (*url.URL, error) {
	serverURL, err := url.Parse(string(l))
	if err != nil || serverURL.Host == "" {
		// The value is not quoted, because it may contain a token.
		return nil, errors.New("invalid --from: must be the URL of the table's web UI, such as http://localhost:9080")
	}
	return serverURL, nil
}

func (l location) connect() (*tableServer, error) {
	serverURL, err := l.parseURL()
	if err != nil {
		return nil, err
	}
	name := serverURL.Host
	serverURL = access.Lookup(serverURL)
	return &tableServer{Client: api.NewClient(serverURL), name: name, url: serverURL}, nil
}

func (l location) openReadOnly(ctx context.Context, backends Backends) (*db.DB, error) {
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

// withRemedy adds what to do if no server is running.
func withRemedy(err error) error {
	if errors.Is(err, api.ErrUnreachable) {
		return fmt.Errorf("%w. Start sidenote dev or sidenote table, or set --from to the URL of a web UI or to a directory", err)
	}
	return err
}

// unreadableFilesError returns a finding that lists the files that a command had to skip, or nil if there are none.
func unreadableFilesError(files []*table.UnreadableError) error {
	const maxListed = 20
	if len(files) == 0 {
		return nil
	}

	lines := []string{"the result may be incomplete. Restore or delete these unreadable files:"}
	for _, file := range files[:min(len(files), maxListed)] {
		lines = append(lines, file.File+": "+file.Reason)
	}
	if len(files) > maxListed {
		lines = append(lines, fmt.Sprintf("and %d more", len(files)-maxListed))
	}
	return exitstatus.Found(errors.New(strings.Join(lines, "\n  ")))
}
