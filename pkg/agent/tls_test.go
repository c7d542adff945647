/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/interop/grpc_testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestTLSOnBothSides, with certificates that change while the agent runs.
func TestTLSOnBothSides(t *testing.T) {
	certificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	model := agenttest.ServeTLS(t, agenttest.Predictor(), certificate)
	folder := t.TempDir()
	first := newTLSClient(t, folder)
	r := newRig(t, agenttest.WithArgs("--target="+model.URL, "--tls-dir="+folder))
	ask := func(client *http.Client) error {
		response, err := client.Post(strings.Replace(r.URL, "http", "https", 1)+"/v1/models/m:predict", "application/json", strings.NewReader("{}"))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); string(body) != agenttest.Prediction {
			t.Errorf("got %s", body)
		}
		return nil
	}
	if err := ask(first); err != nil {
		t.Fatal(err)
	}
	second := newTLSClient(t, folder)
	if err := errors.Join(ask(second), ask(first)); err != nil {
		t.Error("with a new certificate, and on the first one's connection:", err)
	}
	first.CloseIdleConnections()
	if ask(first) == nil {
		t.Error("the agent still has the first certificate")
	}
	r.Sink.WaitForEvents(6)
}

// newTLSClient speaks HTTP/2, and trusts the new certificate that it writes.
func newTLSClient(t *testing.T, folder string) *http.Client {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: renewIn(t, folder)}, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// renewIn writes a new certificate, and returns those who trust no other one.
func renewIn(t *testing.T, folder string) *x509.CertPool {
	t.Helper()
	certificate, authority := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	key, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	err = errors.Join(err, os.WriteFile(folder+"/tls.crt", []byte(authority), 0o600),
		os.WriteFile(folder+"/tls.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority))
	return roots
}

func TestGRPCWithTLSOnBothSides(t *testing.T) {
	certificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	folder := t.TempDir()
	roots := renewIn(t, folder)
	r, _, client := newGRPCRig(t, credentials.NewServerTLSFromCert(certificate), credentials.NewClientTLSFromCert(roots, ""), "--tls-dir="+folder)
	answer, err := client.UnaryCall(t.Context(), &grpc_testing.SimpleRequest{Payload: &grpc_testing.Payload{Body: []byte("hello")}})
	if err != nil || string(answer.GetPayload().GetBody()) != "hello" {
		t.Errorf("got %v, %v", answer, err)
	}
	r.Sink.WaitForEvents(2)
}
