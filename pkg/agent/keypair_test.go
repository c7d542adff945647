/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestLastValidKeyPairStaysInUse(t *testing.T) {
	for _, order := range [][]string{{"tls.crt", "tls.key"}, {"tls.key", "tls.crt"}} {
		t.Run(order[0]+" first", func(t *testing.T) {
			tlsDir := t.TempDir()
			nextDir := t.TempDir()
			oldRoots := writeCertificate(t, tlsDir)
			newRoots := writeCertificate(t, nextDir)
			h := newHarness(t, agenttest.WithArgs("--tls-dir="+tlsDir))

			check := func(err error, roots *x509.CertPool) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
				conn, err := tls.Dial("tcp", h.Address(), &tls.Config{RootCAs: roots})
				if err != nil {
					t.Fatalf("handshake failed: %v", err)
				}
				conn.Close()
				if status, body := h.AdminGet("/readyz"); status != http.StatusOK {
					t.Errorf("got %d %s from /readyz, want 200", status, body)
				}
			}
			replace := func(name string) error {
				return os.Rename(filepath.Join(nextDir, name), filepath.Join(tlsDir, name))
			}

			// No handshake precedes the rotation.
			agenttest.Eventually(t, "the agent is ready", func() bool { return h.Status().Ready })
			check(replace(order[0]), oldRoots)
			check(os.Truncate(filepath.Join(tlsDir, order[1]), 0), oldRoots)
			check(os.Remove(filepath.Join(tlsDir, order[1])), oldRoots)
			check(replace(order[1]), newRoots)

			if got := strings.Count(h.Logs.String(), "keeping the last valid pair"); got != 1 {
				t.Errorf("got %d warnings, want 1", got)
			}
		})
	}
}

func TestNotReadyWithoutKeyPair(t *testing.T) {
	listen := func() net.Listener {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		return listener
	}
	config := agentconfig.Config{TLSDir: t.TempDir(), Target: &url.URL{Scheme: "http", Host: listen().Addr().String()}}
	config.Settings.Off = true
	env := agent.Environment{Logger: zap.NewNop(), Listener: listen(), AdminListener: listen()}

	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- agent.New(config, nil, env).Run(ctx) }()
	defer func() {
		cancel()
		if err := <-result; err != nil {
			t.Errorf("agent failed: %v", err)
		}
	}()

	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	readyz := func() (isReady bool, message string) {
		response, err := client.Get("http://" + env.AdminListener.Addr().String() + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return response.StatusCode == http.StatusOK, string(body)
	}

	agenttest.Eventually(t, "/readyz names the certificate", func() bool {
		isReady, message := readyz()
		if isReady {
			t.Fatal("the agent is ready without a certificate")
		}
		return strings.Contains(message, "--tls-dir")
	})

	roots := writeCertificate(t, config.TLSDir)
	agenttest.Eventually(t, "the agent is ready", func() bool {
		isReady, _ := readyz()
		return isReady
	})
	conn, err := tls.Dial("tcp", env.Listener.Addr().String(), &tls.Config{RootCAs: roots})
	if err != nil {
		t.Fatalf("handshake failed: %v", err)
	}
	conn.Close()
}
