/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/interop/grpc_testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// writeCertificate writes a new tls.crt and tls.key to dir, and returns a pool that trusts only that certificate.
func writeCertificate(t *testing.T, dir string) *x509.CertPool {
	t.Helper()
	certificate, certPEM := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	keyDER, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})

	if err := os.WriteFile(filepath.Join(dir, "tls.crt"), []byte(certPEM), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "tls.key"), keyPEM, 0o600); err != nil {
		t.Fatal(err)
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(certPEM))
	return roots
}

// newTLSClient returns a client that trusts roots and prefers HTTP/2.
func newTLSClient(t *testing.T, roots *x509.CertPool) *http.Client {
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// Both the agent and the model server use TLS, and the agent's certificate is rotated while it runs.
func TestTLSCertificateRotation(t *testing.T) {
	modelCertificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	model := agenttest.ServeTLS(t, agenttest.Predictor(), modelCertificate)
	tlsDir := t.TempDir()
	oldClient := newTLSClient(t, writeCertificate(t, tlsDir))
	h := newHarness(t, agenttest.WithArgs("--target="+model.URL, "--tls-dir="+tlsDir))

	predict := func(client *http.Client) error {
		response, err := client.Post("https://"+h.Address()+predictPath, contentTypeJSON, strings.NewReader("{}"))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); string(body) != agenttest.Prediction {
			t.Errorf("got response %s, want %s", body, agenttest.Prediction)
		}
		return nil
	}
	if err := predict(oldClient); err != nil {
		t.Fatalf("request before the rotation failed: %v", err)
	}

	newClient := newTLSClient(t, writeCertificate(t, tlsDir))
	if err := predict(newClient); err != nil {
		t.Errorf("request that trusts the new certificate failed: %v", err)
	}
	if err := predict(oldClient); err != nil {
		t.Errorf("request on a connection from before the rotation failed: %v", err)
	}
	oldClient.CloseIdleConnections()
	if err := predict(oldClient); err == nil {
		t.Error("a new connection got the old certificate, want the new one")
	}

	h.Sink.WaitForEvents(6)
}

func TestGRPCOverTLS(t *testing.T) {
	modelCertificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	tlsDir := t.TempDir()
	serverCreds := credentials.NewServerTLSFromCert(modelCertificate)
	clientCreds := credentials.NewClientTLSFromCert(writeCertificate(t, tlsDir), "")
	h := newGRPCHarness(t, serverCreds, clientCreds, "--tls-dir="+tlsDir)

	request := &grpc_testing.SimpleRequest{Payload: &grpc_testing.Payload{Body: []byte("hello")}}
	response, err := h.client.UnaryCall(t.Context(), request)
	if got := string(response.GetPayload().GetBody()); err != nil || got != "hello" {
		t.Errorf("got payload %q and error %v, want hello and no error", got, err)
	}
	h.Sink.WaitForEvents(2)
}

func TestHTTP2IsOfferedOnlyIfTheModelChoosesIt(t *testing.T) {
	for hasHTTP2, want := range map[bool]string{true: "HTTP/2.0", false: "HTTP/1.1"} {
		model := httptest.NewUnstartedServer(agenttest.Predictor())
		model.EnableHTTP2 = hasHTTP2
		model.StartTLS()
		t.Cleanup(model.Close)
		tlsDir := t.TempDir()
		client := newTLSClient(t, writeCertificate(t, tlsDir))
		h := newHarness(t, agenttest.WithArgs("--target="+model.URL, "--tls-dir="+tlsDir))

		response, err := client.Post("https://"+h.Address()+predictPath, contentTypeJSON, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.Proto != want {
			t.Errorf("got %s, want %s", response.Proto, want)
		}
		h.Sink.WaitForEvents(2)
	}
}

// Each stream ends its connection to the model server, which here lacks ML-KEM, like OpenSSL 3.0.
func TestStreamsResumeTheModelsTLSSession(t *testing.T) {
	model := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		fmt.Fprint(w, r.TLS.CurveID, r.TLS.DidResume)
	}))
	model.TLS = &tls.Config{CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384}}
	model.StartTLS()
	t.Cleanup(model.Close)
	h := newHarness(t, agenttest.WithArgs("--target="+model.URL))

	for _, want := range []string{"X25519 false", "X25519 true", "X25519 true"} {
		if _, got := h.Post(predictPath, "{}"); got != want {
			t.Errorf("got curve and resumption %q, want %q", got, want)
		}
	}
}
