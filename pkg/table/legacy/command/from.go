/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// isPage reports whether --from is the page of a table that runs. Otherwise it is a folder or a bucket.
func isPage(from string) bool {
	return strings.HasPrefix(from, "http://") || strings.HasPrefix(from, "https://")
}

// open serves a folder or a bucket on a page of its own until closed is called, so commands ask all tables in the same way.
func (c *choice) open(ctx context.Context, notes io.Writer) (closed func(), err error) {
	if c.asked = hostOf(c.from); isPage(c.from) {
		return func() {}, nil
	}
	// It has the store that each table needs. Nothing is stored there.
	empty, err := os.MkdirTemp("", "sidenote-")
	if err != nil {
		return nil, err
	}
	t, err := c.openFiles(ctx, notes, empty)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("--from %s: %w", c.from, err), os.RemoveAll(empty))
	}
	token := rand.Text()
	server := &http.Server{Handler: page.New(page.Options{Table: t, Token: token, Logger: zap.NewNop()}), ReadHeaderTimeout: time.Minute}
	closed = func() {
		server.Close()
		t.Close()
		os.RemoveAll(empty)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		closed()
		return nil, err
	}
	go func() { _ = server.Serve(listener) }()
	c.from = fmt.Sprintf("http://%s/?token=%s", listener.Addr(), token)
	return closed, nil
}

// openFiles opens the files of a table that doesn't run, and the store that it left in its folder. It changes neither.
func (c *choice) openFiles(ctx context.Context, notes io.Writer, empty string) (*table.Table, error) {
	options := table.Options{Dir: empty, Files: table.Directory(c.from), Now: time.Now, Logger: zap.NewNop()}
	if strings.Contains(c.from, "://") {
		if c.openBucket == nil {
			return nil, errors.New("this binary cannot read buckets: run the same command with sidenote-table")
		}
		var err error
		if options.Files, err = c.openBucket(ctx, c.from); err != nil {
			return nil, err
		}
		fmt.Fprintln(notes, "Note: exchanges that have not been flushed yet (by default, up to an hour) are not in the bucket")
	} else if _, err := os.Stat(filepath.Join(c.from, table.StoreName)); err == nil {
		options.Dir, options.ReadOnly = c.from, true
		t, err := table.Open(options)
		if err != nil {
			err = fmt.Errorf("%w. If the table server is running, omit --from or set it to the URL of the web UI", err)
		}
		return t, err
	}
	files, err := options.Files.List(ctx, "day=")
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, errors.New("no inference table found: must be a directory or bucket with partitions such as " +
			"day=2026-12-21, or the URL of a web UI, such as http://localhost:9080")
	}
	return table.Open(options)
}

// call asks a table by its page, for an answer in a form. The body may be nil.
func call(ctx context.Context, method, from, path string, query url.Values, form string, body io.Reader) (io.ReadCloser, error) {
	to, err := url.Parse(from)
	if err != nil || to.Host == "" {
		return nil, errors.New("invalid --from: must be the URL of the table's web UI, such as http://localhost:9080")
	}
	to = page.Published(to)
	// Errors quote the address of a request: it has no secrets.
	request, err := http.NewRequestWithContext(ctx, method, egress.JoinPath(to, path)+"?"+query.Encode(), body)
	if err != nil {
		return nil, err
	}
	if to.User != nil {
		password, _ := to.User.Password()
		request.SetBasicAuth(to.User.Username(), password)
	}
	if token := to.Query().Get("token"); token != "" {
		request.AddCookie(page.Cookie(to.Host, token))
	}
	request.Header.Set("Accept", form)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to a table server: start sidenote dev or sidenote table, "+
			"or set --from to the URL of a web UI or to a directory: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(response.Body, 1000))
		why := strings.TrimSpace(string(text))
		if response.StatusCode == http.StatusBadRequest { // The conditions are wrong, and not the table.
			return nil, errors.New(why)
		}
		return nil, fmt.Errorf("%s: %s: %s", to.Host, response.Status, why)
	}
	if kind := response.Header.Get("Content-Type"); !strings.HasPrefix(kind, form) {
		response.Body.Close()
		return nil, fmt.Errorf("%s is not a table server: set --from to the web UI URL that is printed at startup", to.Host)
	}
	return whole{response}, nil
}

// callJSON asks a table by its page, for an answer in JSON.
func callJSON(ctx context.Context, method, from, path string, query url.Values, answer any) error {
	body, err := call(ctx, method, from, path, query, "application/json", nil)
	if err != nil {
		return err
	}
	defer body.Close()
	if err := json.NewDecoder(body).Decode(answer); err != nil {
		return fmt.Errorf("decode the table server's response: %w", err)
	}
	return nil
}

// whole is an answer that ends with an error if the table couldn't read everything.
type whole struct{ *http.Response }

func (w whole) Close() error { return w.Body.Close() }

func (w whole) Read(p []byte) (n int, err error) {
	n, err = w.Body.Read(p)
	if errors.Is(err, io.EOF) {
		var unreadable []string
		_ = json.Unmarshal([]byte(w.Trailer.Get(page.UnreadableTrailer)), &unreadable)
		if len(unreadable) > 0 {
			err = unreadableError(unreadable)
		}
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("the table server's response was truncated, try again: %w", err)
	}
	return n, err
}

// unreadableError has what the table can't read.
type unreadableError []string

func (u unreadableError) Error() string {
	return "the result may be incomplete. Restore or delete these unreadable files:\n  " + strings.Join(u, "\n  ")
}
