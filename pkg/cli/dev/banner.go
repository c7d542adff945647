/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

const (
	// connectTimeout bounds one attempt to connect to a model server.
	connectTimeout = 3 * time.Second
	// modelPollInterval is the delay between attempts to connect to a model server that is not up yet.
	modelPollInterval = 500 * time.Millisecond
)

// fromFlag returns the " --from URL" suffix that other commands need to reach this table, or "" on the default port.
func fromFlag(uiURL string) string {
	parsed, err := url.Parse(uiURL)
	if err != nil || parsed.Port() == strconv.Itoa(access.DefaultPort) {
		return ""
	}
	return " --from http://" + parsed.Host
}

// printBanner prints the URL of the web UI, and how the manifests were interpreted.
func printBanner(w io.Writer, topology *topology, uiURL string) {
	var banner strings.Builder
	fmt.Fprintf(&banner, "Web UI: %s\n", uiURL)
	if from := fromFlag(uiURL); from != "" {
		fmt.Fprintf(&banner, "To use sidenote find, tail or another command, add%s\n", from)
	}
	fmt.Fprintln(&banner, filterflag.ZoneNote(time.Local))

	for _, trigger := range topology.triggers {
		if subscriber, err := url.Parse(reachableURL(trigger.Subscriber)); err == nil && subscriber.Host != "" {
			fmt.Fprintf(&banner, "Trigger %s delivers to %s\n", trigger.Name, subscriber.Redacted())
		} else {
			fmt.Fprintf(&banner, "Trigger %s has an in-cluster subscriber, so delivery is simulated\n", trigger.Name)
		}
	}
	for _, m := range topology.models {
		if len(m.Bindings) > 0 {
			fmt.Fprintf(&banner, "Model %s follows %s\n", m.Name, strings.Join(m.Bindings, ", and "))
		}
	}
	printWarnings(&banner, topology)
	if len(topology.ignoredObjects) > 0 {
		fmt.Fprintf(&banner, "Ignored without a cluster: %s\n", strings.Join(topology.ignoredObjects, ", "))
	}
	_, _ = io.WriteString(w, banner.String())
}

// printClientInstructions waits for a model server, and prints how to call it through the agent. It prints no
// instructions if ctx is done first.
func printClientInstructions(ctx context.Context, w io.Writer, m *model) {
	server := "sample model"
	if !m.isSample {
		if !waitForModelServer(ctx, w, m) {
			return
		}
		server = m.target.String()
	}

	var instructions strings.Builder
	fmt.Fprintf(&instructions, "\n%s: %s\n", m.Name, server)
	fmt.Fprintf(&instructions, "  Send requests to this URL instead: %s\n", m.agentURL)
	if m.isSample {
		fmt.Fprintf(&instructions, "  %s\n", curlCommand(m.samplePredictURL(), samplemodel.Request))
	}
	if m.target.hasV1Suffix {
		fmt.Fprintf(&instructions, "  %s\n", exportCommand("OPENAI_BASE_URL", m.agentURL+"/v1"))
	}
	fmt.Fprintf(&instructions, "  Send scores to its Broker: %s\n", m.brokerURL)
	_, _ = io.WriteString(w, instructions.String())
}

// waitForModelServer blocks until a model server accepts connections. From the second failed attempt on, it prints a
// hint whenever there is a new one. It returns false if ctx is done first.
func waitForModelServer(ctx context.Context, w io.Writer, m *model) bool {
	var lastHint string
	for attempt := 1; ; attempt++ {
		err := checkConnection(ctx, m.target.baseURL)
		if err == nil {
			return true
		}
		if hint := connectionHint(err); attempt > 1 && hint != lastHint && ctx.Err() == nil {
			lastHint = hint
			fmt.Fprintf(w, "\nWaiting for the model server at %s. %s\n  Until then, requests to %s fail.\n",
				m.target, hint, m.agentURL)
		}
		if retry.Sleep(ctx, modelPollInterval) != nil {
			return false
		}
	}
}

// checkConnection returns an error unless a model server accepts a connection, and has a trusted certificate if it
// uses TLS.
func checkConnection(ctx context.Context, baseURL *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	dial := new(net.Dialer).DialContext
	if baseURL.Scheme == "https" {
		dial = new(tls.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(baseURL.Hostname(), cmp.Or(baseURL.Port(), baseURL.Scheme)))
	if err != nil {
		return err
	}
	conn.Close()
	return nil
}

// connectionHint says what to do about an error of checkConnection.
func connectionHint(err error) string {
	if _, isUnknownCA := errors.AsType[x509.UnknownAuthorityError](err); isUnknownCA {
		return "Its certificate is not trusted. Add its CA to the system's certificates, or on Linux name its file " +
			"in SSL_CERT_FILE, and restart."
	}
	if _, isInvalid := errors.AsType[*tls.CertificateVerificationError](err); isInvalid {
		return "Its certificate is not trusted. Check that it is valid for that host, and has not expired."
	}
	if _, isPlain := errors.AsType[tls.RecordHeaderError](err); isPlain {
		return "It does not use TLS. Use http:// in --target."
	}
	return "Check that it is running on that host and port."
}

// curlCommand returns a command that posts a JSON body, quoted for the shell of this operating system.
func curlCommand(requestURL, body string) string {
	header := shellQuote("Content-Type: application/json")
	return fmt.Sprintf("curl %s -H %s -d %s", requestURL, header, shellQuote(body))
}

func shellQuote(s string) string {
	if runtime.GOOS == "windows" {
		return `"` + strings.ReplaceAll(s, `"`, `\"`) + `"`
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// exportCommand returns a command that sets an environment variable in the shell of this operating system.
func exportCommand(name, value string) string {
	if runtime.GOOS == "windows" {
		return "set " + name + "=" + value
	}
	return "export " + name + "=" + value
}

// printWarnings names the parts of the manifests that will not work as they are written.
func printWarnings(out io.Writer, topology *topology) {
	for _, trigger := range topology.triggers {
		if !slices.Contains(topology.brokerPaths(), triggerBrokerPath(trigger)) {
			fmt.Fprintf(out, "Warning for Trigger %s: no model sends events to its Broker %s/%s\n",
				trigger.Name, trigger.Namespace, trigger.Broker)
		}
	}
	for _, warning := range topology.warnings {
		fmt.Fprintf(out, "Warning for %s\n", warning)
	}
	for _, m := range topology.models {
		for _, warning := range m.Warnings {
			fmt.Fprintf(out, "Warning for the logger of %s: %s\n", m.Name, warning)
		}
	}
}
