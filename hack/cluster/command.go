/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	// maxTailLines is the number of output lines shown after a failure.
	maxTailLines = 25
	// maxErrorArgs is the number of command arguments quoted in an error.
	maxErrorArgs = 4
)

// command is an external program that runs to completion.
type command struct {
	// args is the program followed by its arguments.
	args []string
	dir  string
	// env is added to the environment of this process.
	env   []string
	stdin io.Reader
	// logFile, if set, is the file to which stdout and stderr are appended.
	logFile string
}

// run is like output but discards stdout.
func (c command) run(ctx context.Context) error {
	_, err := c.output(ctx)
	return err
}

// output runs the command and returns its stdout, which is empty if logFile is set. If the command
// fails, the error includes the last lines of stderr.
func (c command) output(ctx context.Context) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.args[0], c.args[1:]...)
	cmd.Dir = c.dir
	cmd.Env = append(os.Environ(), c.env...)
	cmd.Stdin = c.stdin
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	// The default, SIGKILL, would leave the compilers started by go build running.
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGINT) }
	cmd.WaitDelay = 10 * time.Second

	if c.logFile != "" {
		file, err := openLogFile(c.logFile)
		if err != nil {
			return "", err
		}
		defer file.Close()

		fmt.Fprintf(file, "\n%s $ %s\n", time.Now().UTC().Format(time.RFC3339), strings.Join(c.args, " "))
		cmd.Stdout = file
		cmd.Stderr = io.MultiWriter(file, &stderr)
	}

	err := cmd.Run()
	switch {
	case err == nil:
		return stdout.String(), nil
	case ctx.Err() != nil:
		return stdout.String(), fmt.Errorf("%s: %w", filepath.Base(c.args[0]), context.Cause(ctx))
	case errors.Is(err, exec.ErrNotFound):
		return "", fmt.Errorf("%s is not installed: %w", c.args[0], err)
	default:
		return stdout.String(), c.describeFailure(err, stderr.String())
	}
}

// describeFailure adds the command line, the tail of stderr and the path of the log file to err.
func (c command) describeFailure(err error, stderr string) error {
	var details string
	if tail := indentedTail(stderr); tail != "" {
		details += "\n" + tail
	}
	if c.logFile != "" {
		details += "\n(full log: " + c.logFile + ")"
	}
	return fmt.Errorf("%s %s: %w%s", filepath.Base(c.args[0]), abbreviateArgs(c.args[1:]), err, details)
}

// openLogFile opens a log file for appending, and creates it and its directory if necessary.
func openLogFile(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
}

// abbreviateArgs joins the first maxErrorArgs arguments.
func abbreviateArgs(args []string) string {
	if len(args) > maxErrorArgs {
		return strings.Join(args[:maxErrorArgs], " ") + " …"
	}
	return strings.Join(args, " ")
}

// indentedTail returns the last maxTailLines lines of output, indented.
func indentedTail(output string) string {
	if output == "" {
		return ""
	}
	lines := strings.Split(strings.TrimRight(output, "\n"), "\n")
	tail := lines[max(0, len(lines)-maxTailLines):]
	return "    " + strings.Join(tail, "\n    ")
}
