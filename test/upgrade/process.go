/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

const patience = time.Minute

var client = &http.Client{Timeout: patience}

// process is a server that is killed at the end of the test, at the latest.
type process struct {
	t       *testing.T
	command *exec.Cmd
	logPath string
	exited  chan struct{}
}

func startProcess(t *testing.T, program string, args ...string) *process {
	t.Helper()
	p := &process{
		t: t, command: exec.Command(program, args...), logPath: filepath.Join(t.TempDir(), "log"), exited: make(chan struct{}),
	}
	log, err := os.Create(p.logPath)
	must(t, err)
	defer log.Close()
	p.command.Stdout, p.command.Stderr = log, log
	must(t, p.command.Start())
	go func() {
		_ = p.command.Wait() // stop reads the status.
		close(p.exited)
	}()
	t.Cleanup(p.kill)
	return p
}

// await waits for a condition, which must hold before the process exits.
func (p *process) await(what string, condition func() bool) {
	p.t.Helper()
	deadline := time.After(patience)
	for !condition() {
		select {
		case <-p.exited:
			p.fail("has exited before " + what)
		case <-deadline:
			p.fail("has timed out before " + what)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (p *process) stop() {
	p.t.Helper()
	must(p.t, p.command.Process.Signal(syscall.SIGTERM))
	select {
	case <-p.exited:
	case <-time.After(patience):
		p.fail("does not stop")
	}
	if !p.command.ProcessState.Success() {
		p.fail("has ended with " + p.command.ProcessState.String())
	}
}

func (p *process) kill() {
	_ = p.command.Process.Kill() // It may have exited.
	<-p.exited
}

func (p *process) fail(predicate string) {
	p.t.Helper()
	log, err := os.ReadFile(p.logPath)
	must(p.t, err)
	p.t.Fatalf("%s %s. Its log:\n%s", p.command, predicate, log)
}

func reserveAddress(t *testing.T) string {
	t.Helper()
	address, err := freeport.Reserve()
	must(t, err)
	return address
}

// send returns the body of a response, and whether it was a success.
func send(method, url string, header http.Header, body []byte) (string, bool) {
	request, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return err.Error(), false
	}
	request.Header = header
	response, err := client.Do(request)
	if err != nil {
		return err.Error(), false
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	return string(content), err == nil && response.StatusCode/100 == 2
}

func responds(url string) bool {
	_, isSuccess := send(http.MethodGet, url, http.Header{}, nil)
	return isSuccess
}
