/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package clitest runs commands against real tables, for the tests of the commands.
package clitest

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
)

// Result is what a user sees of a command. stderr includes the error.
type Result struct {
	Stdout, Stderr string
	Err            error
}

// Status returns the exit status.
func (r Result) Status() int {
	return exitstatus.Of(r.Err)
}

// String describes the result in a test's failure.
func (r Result) String() string {
	return fmt.Sprintf("status %d\nstdout:\n%sstderr:\n%s", r.Status(), r.Stdout, r.Stderr)
}

// CLI is a program under test, given as the constructors of its commands.
type CLI []func(tableclient.Backends) *cobra.Command

func (c CLI) newRoot(backends tableclient.Backends) *cobra.Command {
	root := &cobra.Command{SilenceUsage: true}
	for _, newCommand := range c {
		root.AddCommand(newCommand(backends))
	}
	return root
}

// Split splits a command line at its spaces, but keeps a path from t.TempDir in one piece even if TMPDIR has a space.
func Split(commandLine string) []string {
	const placeholder = "\x00"
	tempDir := filepath.Clean(cmp.Or(os.Getenv("GOTMPDIR"), os.TempDir()))
	args := strings.Fields(strings.ReplaceAll(commandLine, tempDir, placeholder))
	for i, arg := range args {
		args[i] = strings.ReplaceAll(arg, placeholder, tempDir)
	}
	return args
}

// Run runs a command line, which [Split] turns into arguments.
func (c CLI) Run(t *testing.T, commandLine string) Result {
	return c.RunWithInput(t, "", Split(commandLine)...)
}

// RunWithInput runs a command that reads stdin.
func (c CLI) RunWithInput(t *testing.T, stdin string, args ...string) Result {
	return c.RunWithBackends(t, tableclient.Backends{}, stdin, args)
}

// RunInCluster runs a command line against a [FakeCluster] with the given servers.
func (c CLI) RunInCluster(t *testing.T, serverURLs []string, stdin, commandLine string) Result {
	backends := tableclient.Backends{Cluster: &FakeCluster{ServerURLs: serverURLs}}
	return c.RunWithBackends(t, backends, stdin, Split(commandLine))
}

// RunWithBackends runs a command of a binary that has the given backends.
func (c CLI) RunWithBackends(t *testing.T, backends tableclient.Backends, stdin string, args []string) Result {
	return c.run(t, backends, strings.NewReader(stdin), args)
}

// Terminal is an input or an output that claims to be a terminal.
type Terminal struct {
	io.Reader
	io.Writer
}

// IsTerminal implements the method that terminal.IsTerminal looks for.
func (Terminal) IsTerminal() bool { return true }

// RunOnTerminal runs a command whose stdin and stdout are a terminal, on which the user types input.
func (c CLI) RunOnTerminal(t *testing.T, backends tableclient.Backends, input string, args ...string) Result {
	return c.run(t, backends, Terminal{Reader: strings.NewReader(input)}, args)
}

func (c CLI) run(t *testing.T, backends tableclient.Backends, stdin io.Reader, args []string) Result {
	var stdout, stderr strings.Builder
	root := c.newRoot(backends)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(&stdout)
	if _, isTerminal := stdin.(Terminal); isTerminal {
		root.SetOut(Terminal{Writer: &stdout})
	}
	root.SetErr(&stderr)
	err := root.ExecuteContext(t.Context())
	return Result{Stdout: stdout.String(), Stderr: stderr.String(), Err: err}
}

// ReadTree returns the content of each file in a directory and its subdirectories.
func ReadTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// CheckResult checks the exit status, and that stdout or stderr has each of wantOutput.
func CheckResult(t *testing.T, got Result, wantStatus int, wantOutput ...string) {
	t.Helper()
	if got.Status() != wantStatus {
		t.Errorf("want status %d, got %s", wantStatus, got)
	}
	for _, want := range wantOutput {
		if !strings.Contains(got.Stdout+got.Stderr, want) {
			t.Errorf("want %q, got %s", want, got)
		}
	}
}

// ServeHTTP serves a handler until the test ends, and returns its URL.
func ServeHTTP(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// Get returns the status and the body of a page.
func Get(t *testing.T, pageURL string) (int, []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, pageURL, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, body
}
