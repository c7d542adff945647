//go:build unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package signals_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/signals"
)

const childEnv = "SIGNALS_TEST_CHILD"

// TestMain lets the test binary act as a server whose shutdown lasts until its input ends.
func TestMain(m *testing.M) {
	if os.Getenv(childEnv) == "" {
		os.Exit(m.Run())
	}
	ctx := signals.NewContext()
	fmt.Println("serving")
	<-ctx.Done()
	fmt.Println("shutting down")
	_, _ = io.ReadAll(os.Stdin)
}

func TestOnlyCtrlCEndsAShutdown(t *testing.T) {
	// A shell's background job ignores Ctrl-C. The child would inherit that, unless this process handles the signal.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()

	for _, sent := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		child := exec.Command(os.Args[0])
		child.Env = append(os.Environ(), childEnv+"=true")
		input, _ := child.StdinPipe()
		output, _ := child.StdoutPipe()
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(output)
		lines.Scan()
		_ = child.Process.Signal(sent)
		lines.Scan()

		// The child changes its handlers a moment after the first signal.
		for range 100 {
			_ = child.Process.Signal(sent)
			time.Sleep(10 * time.Millisecond)
		}
		input.Close()
		if err := child.Wait(); (err == nil) != (sent == syscall.SIGTERM) {
			t.Errorf("repeated signal %q: got the error %v, want only Ctrl-C to kill the process", sent, err)
		}
	}
}
