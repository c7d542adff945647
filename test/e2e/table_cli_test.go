//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// runCLI runs a command of sidenote for the namespace, and returns its stdout.
func (ns *testNamespace) runCLI(stdin string, args ...string) (string, error) {
	path, err := buildCLI()
	if err != nil {
		return "", err
	}
	return runCommand(stdin, path, append(args, "-n", ns.name)...)
}

// startCLI runs a command of sidenote until the test ends, and waits for a text in its stdout or stderr. It returns a
// function that reads both.
func (ns *testNamespace) startCLI(readyText string, args ...string) (readOutput func() string) {
	ns.t.Helper()
	path, err := buildCLI()
	if err != nil {
		ns.t.Fatal(err)
	}
	output, err := os.Create(filepath.Join(ns.t.TempDir(), "output"))
	if err != nil {
		ns.t.Fatal(err)
	}
	defer output.Close()

	cmd := exec.CommandContext(ns.t.Context(), path, append(args, "-n", ns.name)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second
	cmd.Stdout = output
	cmd.Stderr = output
	if err := cmd.Start(); err != nil {
		ns.t.Fatal(err)
	}
	ns.t.Cleanup(func() { _ = cmd.Wait() })

	readOutput = func() string {
		content, _ := os.ReadFile(output.Name())
		return string(content)
	}
	ns.waitFor("the start of sidenote "+args[0], func() error { return expectText(readOutput(), readyText) })
	return readOutput
}

func expectText(got, want string) error {
	if !strings.Contains(got, want) {
		return fmt.Errorf("got %q, want %q in it", got, want)
	}
	return nil
}

// checkTailFollows sends predictions until a running "sidenote tail -o json" prints one of them.
func (m *testModel) checkTailFollows(readOutput func() string) {
	m.ns.t.Helper()
	var requestIDs []string
	m.ns.waitFor("a new exchange in sidenote tail", func() error {
		requestIDs = append(requestIDs, m.predict())
		output := readOutput()
		for _, requestID := range requestIDs {
			if strings.Contains(output, requestID) {
				return nil
			}
		}
		return fmt.Errorf("got only %s", output)
	})
}

// checkUIShows opens the address that a running "sidenote ui" has printed, and expects a text.
func (ns *testNamespace) checkUIShows(output, want string) {
	ns.t.Helper()
	address := regexp.MustCompile(`http://\S+`).FindString(output)
	jar, err := cookiejar.New(nil)
	if err != nil {
		ns.t.Fatal(err)
	}
	browser := &http.Client{Jar: jar, Timeout: time.Minute}
	ns.waitFor("the web UI", func() error {
		response, err := browser.Get(address)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		page, err := io.ReadAll(response.Body)
		return errors.Join(err, expectText(string(page), want))
	})
}

// checkFindAndErase finds an exchange, erases it, and then finds it no more.
func (ns *testNamespace) checkFindAndErase(requestID string) {
	ns.t.Helper()
	filter := "--where=request_id=" + requestID
	found, err := ns.runCLI("", "find", filter, "-o", "json")
	if err != nil || strings.Count(found, "\n") != 1 {
		ns.t.Errorf("find: got %q and the error %v, want one line", found, err)
	}

	erased, err := ns.runCLI("", "erase", "--yes", filter)
	summary := "1 matching request in namespace " + ns.name + " of context "
	if err := errors.Join(err, expectText(erased, summary), expectText(erased, "Erased 1 request")); err != nil {
		ns.t.Errorf("erase: %v", err)
	}

	if found, err := ns.runCLI("", "find", filter); err != nil || found != "" {
		ns.t.Errorf("find after erase: got %q and the error %v, want nothing", found, err)
	}
}
