/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package trino answers aggregations with Trino, which reads the Iceberg tables of an inference table. The results are
// the same as the embedded engine's for the same rows. Trino returns one row for each group, so the caller's work does
// not depend on the number of exchanges.
//
// Values reach a statement only as parameters. They appear in Trino's query history, and never in an error.
package trino

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	driver "github.com/trinodb/trino-go-client/trino"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const (
	maxConcurrentStatements = 4
	maxAttempts             = 3
	// statementTimeout bounds a statement, including its wait for a connection. It must allow for the minute that Trino
	// takes to notice a dead worker.
	statementTimeout = objstore.MaxQueryDuration
	// retryTimeout is how long a request is repeated while the coordinator cannot be reached.
	retryTimeout = 3 * time.Second
	// pageBytes estimates the memory of the pages of a result that the driver has decoded and not yet returned.
	pageBytes = 16 << 20
)

// Client runs up to four statements at once, each for up to five minutes. A context that ends cancels its statement.
// If Trino fails, the error matches [table.ErrUnavailable], and there is no result. It is safe for concurrent use.
type Client struct {
	db        *sql.DB
	transport *http.Transport
	host      string
}

// Open returns the client for a URL such as https://sidenote@trino.example.com:8443/iceberg, without connecting. The
// path is Trino's name for the Iceberg catalog, and the user defaults to sidenote. With https, the environment can have
// TRINO_PASSWORD or TRINO_TOKEN, and in TRINO_CA_CERTS further PEM certificates to trust.
func Open(address string) (*Client, error) {
	config, err := newConfig(address)
	if err != nil {
		return nil, err
	}
	server, _ := url.Parse(address) // newConfig has parsed it.
	transport := &http.Transport{IdleConnTimeout: time.Minute}
	if config.SSLCert != "" {
		// Keep the system's authorities, because Trino can spool a result to a cloud's bucket.
		roots, err := x509.SystemCertPool()
		if err != nil {
			return nil, fmt.Errorf("load system certificates: %w", err)
		}
		roots.AppendCertsFromPEM([]byte(config.SSLCert))
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	transport.Proxy = func(request *http.Request) (*url.URL, error) {
		// Refuse a downgrade to HTTP, because the driver checks only the URLs of a result's pages.
		if server.Scheme == "https" && request.URL.Scheme != "https" {
			return nil, errors.New("it links to its results without TLS: set http-server.process-forwarded=true")
		}
		return http.ProxyFromEnvironment(request)
	}
	config.SSLCert = ""
	config.HTTPClient = &http.Client{Transport: transport}

	connector, err := driver.NewConnector(config)
	if err != nil {
		return nil, fmt.Errorf("configure the client for Trino: %w", err)
	}
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(maxConcurrentStatements)
	return &Client{db: db, transport: transport, host: server.Host}, nil
}

func newConfig(address string) (*driver.Config, error) {
	errSyntax := errors.New("invalid Trino URL: must be http[s]://[USER@]HOST:PORT/CATALOG")
	server, err := url.Parse(address)
	if err != nil {
		return nil, errSyntax
	}
	catalog := strings.Trim(server.Path, "/")
	isHTTP := server.Scheme == "http" || server.Scheme == "https"
	_, hasPassword := server.User.Password()
	password, token, caCerts := os.Getenv("TRINO_PASSWORD"), os.Getenv("TRINO_TOKEN"), os.Getenv("TRINO_CA_CERTS")
	switch {
	case !isHTTP || server.Host == "" || server.RawQuery != "" || !namePattern.MatchString(catalog):
		return nil, errSyntax
	case hasPassword:
		return nil, errors.New("invalid Trino URL: move the password to the environment variable TRINO_PASSWORD")
	case server.Scheme != "https" && cmp.Or(password, token, caCerts) != "":
		return nil, errors.New("invalid Trino URL: use https with TRINO_PASSWORD, TRINO_TOKEN or TRINO_CA_CERTS")
	case password != "" && token != "":
		return nil, errors.New("set either TRINO_PASSWORD or TRINO_TOKEN")
	case caCerts != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(caCerts)):
		return nil, errors.New("invalid TRINO_CA_CERTS: must be the PEM certificates themselves, and not a path")
	}

	user := url.User(cmp.Or(server.User.Username(), "sidenote"))
	if password != "" {
		user = url.UserPassword(user.Username(), password)
	}
	return &driver.Config{
		ServerURI:   (&url.URL{Scheme: server.Scheme, User: user, Host: server.Host}).String(),
		Catalog:     catalog,
		Source:      "sidenote",
		AccessToken: token,
		SSLCert:     caCerts,
		// Use UTC instead of the local time zone, whose name Trino may reject.
		TimeZone: "UTC",
		// Send the SQL in the body. A prepared statement travels in a header, which can exceed a proxy's limit.
		DisableExplicitPrepare: true,
		RequestRetryTimeout:    new(retryTimeout),
	}, nil
}

// Close waits for the running statements, and closes the connections.
func (c *Client) Close() error {
	defer c.transport.CloseIdleConnections()
	return c.db.Close()
}

// run calls scan for each row of a statement's result, until it returns false. The caller must discard the rows if
// there is an error.
func (c *Client) run(ctx context.Context, statement fragment, scan func(*sql.Rows) (bool, error)) error {
	for _, parameter := range statement.parameters {
		// Refuse invalid UTF-8. Trino would replace the invalid bytes, and then match other values.
		if text, isText := parameter.(string); isText && !utf8.ValidString(text) {
			return table.Invalidf("invalid name or value in the query: must be UTF-8")
		}
	}
	bounded, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	connection, err := c.db.Conn(bounded)
	if err != nil {
		return c.explain(ctx, err)
	}
	defer connection.Close()
	memory := membudget.NewScope(ctx)
	defer memory.Release()
	if err := memory.Reserve(bounded, pageBytes); err != nil {
		return err
	}

	rows, err := start(bounded, connection, statement)
	if err != nil {
		return c.explain(ctx, err)
	}
	defer rows.Close()
	for rows.Next() {
		if wantsMore, err := scan(rows); err != nil || !wantsMore {
			return err
		}
	}
	return c.explain(ctx, rows.Err())
}

// start runs a statement until its first rows arrive. All statements sort, so Trino has read every file by then. It
// retries after Iceberg errors, because an erasure, retention or a restart can delete the snapshot being read.
func start(ctx context.Context, connection *sql.Conn, statement fragment) (*sql.Rows, error) {
	for attempt := 1; ; attempt++ {
		rows, err := connection.QueryContext(ctx, statement.text, statement.parameters...)
		failure, isFromTrino := errors.AsType[*driver.ErrTrino](err)
		isFromConnector := isFromTrino && strings.HasPrefix(failure.ErrorName, "ICEBERG_")
		if !isFromConnector || attempt == maxAttempts {
			return rows, err
		}
	}
}

// urlPattern matches a URL in a message. Its user and its path can give access to a result.
var urlPattern = regexp.MustCompile(`(?P<scheme>\w+://)(?:[^\s/]*@)?(?P<host>[^\s/?#]*)\S*`)

// explain sanitizes a driver error, because Trino's messages and a proxy's error pages can quote the statement.
func (c *Client) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	reason := urlPattern.ReplaceAllString(err.Error(), "$scheme$host")
	if failure, isFromTrino := errors.AsType[*driver.ErrTrino](err); isFromTrino {
		reason = "it failed with " + failure.ErrorName + ": see its query history"
	} else if errors.Is(err, context.DeadlineExceeded) {
		reason = fmt.Sprintf("it took more than %s: choose a shorter period, or add workers", statementTimeout)
	} else if request, isNetwork := errors.AsType[*url.Error](err); isNetwork {
		reason = request.Err.Error() // The URL gives access to the result.
	} else if response, isHTTP := errors.AsType[*driver.ErrQueryFailed](err); isHTTP {
		reason = fmt.Sprintf("it returned %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return fmt.Errorf("%w: query Trino at %s: %s", table.ErrUnavailable, c.host, reason)
}
