/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package ui implements "sidenote ui", which opens the web UI of a table in a cluster.
package ui

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

type uiOptions struct {
	tableclient.ClusterFlags
	port         uint16
	server       string
	opensBrowser bool
}

// NewCommand returns the command "ui".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options uiOptions
	command := &cobra.Command{
		Use:   "ui",
		Short: "Open the web UI of the inference table in a cluster",
		Long: `Serve the web UI of a namespace's table on this machine, and open it in a browser.
The URL contains an access token, which remains valid when the table server
restarts. The token does not permit erasure. Press Ctrl-C to stop.`,
		Example: `  # Open the table of the namespace team-a:
  sidenote ui -n team-a

  # Only print the address, with a port that you forward over SSH:
  sidenote ui -n team-a --port 9090 --browser=false`,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              options.run,
	}
	options.AddTo(command, backends.Cluster)
	flags := command.Flags()
	flags.Uint16Var(&options.port, "port", 0, "`port` on localhost. By default a free one is chosen")
	flags.StringVar(&options.server, "server", "",
		"`name` of the Deployment whose web UI to open, if the table has several servers. By default it is the first")
	flags.BoolVar(&options.opensBrowser, "browser", true, "open a browser, if the output is a terminal")
	return command
}

func (o *uiOptions) run(command *cobra.Command, _ []string) error {
	if o.port == access.DefaultPort {
		return fmt.Errorf("invalid --port %d: the other commands would take this table for a local one. Choose another",
			o.port)
	}
	ctx, stderr := command.Context(), command.ErrOrStderr()
	server, err := o.findServer(ctx, stderr)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", fmt.Sprint("localhost:", o.port))
	if err != nil {
		return fmt.Errorf("invalid --port: %w", err)
	}
	defer listener.Close()

	proxy := newUIProxy(server)
	uiURL, withdraw := access.Publish(listener.Addr(), proxy.token)
	defer withdraw()
	fmt.Fprintf(command.OutOrStdout(), "Web UI: %s\n", uiURL)
	fmt.Fprintln(stderr, "Press Ctrl-C to stop")
	if o.opensBrowser && terminal.IsTerminal(os.Stdout) {
		openBrowser(strings.Replace(uiURL, proxy.token, proxy.launchToken, 1))
	}

	httpServer := &http.Server{Handler: proxy, ReadHeaderTimeout: time.Minute, IdleTimeout: 2 * time.Minute}
	defer context.AfterFunc(ctx, func() { httpServer.Close() })()
	if err := httpServer.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the web UI: %w", err)
	}
	return nil
}

// findServer picks the table server to open, checks that it responds, and prints which data its web UI covers.
func (o *uiOptions) findServer(ctx context.Context, stderr io.Writer) (tableclient.ClusterServer, error) {
	if _, err := o.IsSelected(); err != nil {
		return tableclient.ClusterServer{}, err
	}
	found, err := o.FindTable(ctx, stderr)
	if err != nil {
		return tableclient.ClusterServer{}, err
	}
	var names []string
	for _, server := range found.Servers {
		names = append(names, server.Name)
	}
	index := slices.Index(names, cmp.Or(o.server, names[0]))
	if index < 0 {
		return tableclient.ClusterServer{}, fmt.Errorf("invalid --server %q: must be one of %s", o.server, strings.Join(names, ", "))
	}
	server := found.Servers[index]
	info, err := tableclient.Identify(ctx, found.Connect(server))
	if err != nil {
		return tableclient.ClusterServer{}, err
	}

	fmt.Fprintf(stderr, "Using the table in namespace %s of context %s\n", found.ServerNamespace, found.Context)
	if found.IsShared() {
		fmt.Fprintf(stderr, "Note: the web UI shows all namespaces of this table, not only %s\n", found.Namespace)
	}
	if info.Servers > 1 || len(names) > 1 {
		fmt.Fprintf(stderr, "Note: this is the web UI of %s, "+
			"which does not show what the other servers have not flushed yet. "+
			"Choose another with --server, or search all with sidenote find\n", server.Name)
	}
	return server, nil
}

// uiProxy forwards the browser's requests to a table server in a cluster. It requires its own access token, because the
// server trusts anyone who reaches it through the port forward.
type uiProxy struct {
	token string
	// launchToken is a single-use substitute for token, because other users can read the browser's command line.
	launchToken string
	isLaunched  atomic.Bool

	guarded http.Handler
}

func newUIProxy(server tableclient.ClusterServer) *uiProxy {
	upstream := &httputil.ReverseProxy{
		Transport: server.Transport,
		// The Host header stays, because the server compares it with the Origin header.
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = "localhost"
			// Drop credentials, because a browser sends the cookies of every application on localhost.
			r.Out.Header.Del("Cookie")
			r.Out.Header.Del("Authorization")
		},
		// Drop the pod's cookies, which the browser would send to every port of localhost, and enforce security headers.
		ModifyResponse: func(response *http.Response) error {
			response.Header.Del("Set-Cookie")
			access.SetSecurityHeaders(response.Header)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			access.SetSecurityHeaders(w.Header())
			http.Error(w, fmt.Sprintf("Cannot reach %s. Reload this page to try again.\n\n%v", server.Name, err),
				http.StatusBadGateway)
		},
		// Discard the proxy's log. The user already sees an interrupted response in the browser.
		ErrorLog: log.New(io.Discard, "", 0),
	}

	p := &uiProxy{token: rand.Text(), launchToken: rand.Text()}
	p.guarded = access.Guard{Token: p.token}.Wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete || strings.HasPrefix(r.URL.Path, api.InternalPrefix) {
			http.Error(w, "this address cannot erase: use sidenote erase with -n", http.StatusForbidden)
			return
		}
		// Clear the security headers that access.Guard set. The proxy sets them again, and browsers ignore some duplicates.
		clear(w.Header())
		upstream.ServeHTTP(w, r)
	}))
	return p
}

func (p *uiProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	given := r.URL.Query().Get(access.TokenParameter)
	if subtle.ConstantTimeCompare([]byte(given), []byte(p.launchToken)) == 1 && !p.isLaunched.Swap(true) {
		r = r.Clone(r.Context())
		r.URL.RawQuery = access.TokenParameter + "=" + p.token
	}
	p.guarded.ServeHTTP(w, r)
}

// openBrowser opens a URL in the default browser. It ignores failures, because the URL has been printed too.
func openBrowser(address string) {
	command := exec.Command("xdg-open", address)
	switch runtime.GOOS {
	case "darwin":
		command = exec.Command("open", address)
	case "windows":
		command = exec.Command("rundll32", "url.dll,FileProtocolHandler", address)
	}
	go func() { _ = command.Run() }()
}
