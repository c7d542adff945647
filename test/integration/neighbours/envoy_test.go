//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestEnvoy logs a model through the proxies that Istio would add, with mutual TLS between the pods:
//
//	client -> gateway -> model-inbound -> agent -> model
//	agent -> model-outbound -> table-inbound -> table server
//
// The table server's proxy admits only the namespace demo. A second agent sends from another namespace.
func TestEnvoy(t *testing.T) {
	envoy := requireInstalled(t, "envoy/bin/envoy")
	sidenoteBinary, agentBinary := buildBinary(t, "sidenote"), buildBinary(t, "agent")
	launch := agenttest.Process(func(args []string) *exec.Cmd { return exec.Command(agentBinary, args...) })

	tablePort, uiAddress := freePort(t), "127.0.0.1:"+freePort(t)
	startProcess(t, sidenoteBinary, "table", "--dir="+t.TempDir(), "--listen=127.0.0.1:"+tablePort,
		"--ui-address="+uiAddress, "--ui-token=false")
	tableURL := "http://127.0.0.1:" + tablePort
	getWithRetry(t, tableURL+"/healthz")
	session := &devSession{sidenoteBinary: sidenoteBinary, uiURL: "http://" + uiAddress}

	agentPort := freePort(t)
	modelInbound := meshProxy{Port: freePort(t), UpstreamPort: agentPort, Namespace: "demo", IsInbound: true}
	tableInbound := meshProxy{
		Port: freePort(t), UpstreamPort: tablePort, Namespace: "demo", IsInbound: true, AllowedNamespace: "demo",
	}
	gateway := meshProxy{Port: freePort(t), UpstreamPort: modelInbound.Port, Namespace: "istio-system", IsGateway: true}
	modelOutbound := meshProxy{Port: freePort(t), UpstreamPort: tableInbound.Port, Namespace: "demo"}
	otherOutbound := meshProxy{Port: freePort(t), UpstreamPort: tableInbound.Port, Namespace: "other"}
	startEnvoy(t, envoy, map[string]meshProxy{
		"gateway": gateway, "model-inbound": modelInbound, "model-outbound": modelOutbound,
		"other-outbound": otherOutbound, "table-inbound": tableInbound,
	})
	getWithRetry(t, modelOutbound.url()+"/healthz")

	stream := agenttest.ChatStream(20)
	frameRead := make(chan struct{}, len(stream.Frames))
	model := http.NewServeMux()
	model.Handle(stream.Path, lockstepModel(stream, frameRead))
	model.Handle("/echo", agenttest.Echo("Content-Type"))
	agenttest.NewHarness(t, launch, agenttest.WithModel(model),
		agenttest.WithArgs("--port="+agentPort, "--sink="+modelOutbound.url()))

	t.Run("stream", func(t *testing.T) {
		const request = `{"model":"my-model","stream":true,"messages":[{"role":"user","content":"Count"}]}`
		client := http.Client{Timeout: 5 * time.Minute}
		resp, err := client.Post(gateway.url()+stream.Path, "application/json", strings.NewReader(request))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		for _, want := range stream.Frames {
			got := make([]byte, len(want))
			if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != want {
				t.Fatalf("got frame %q and error %v, want %q", got, err, want)
			}
			frameRead <- struct{}{}
		}

		for _, row := range session.waitForRows(t, 1, "--where", "path="+stream.Path) {
			if *row.Failed || row.Output != stream.Answer {
				t.Errorf("got failed=%t and output %q, want the answer %q", *row.Failed, row.Output, stream.Answer)
			}
		}
	})

	t.Run("large body", func(t *testing.T) {
		const clientID = "chosen-by-the-client"
		body := `{"instances":["` + strings.Repeat("0123456789", 60_000) + `"]}`
		response := sendRequest(t, gateway.url(), clientID, modelRequest{path: "/echo", body: body})
		if !strings.HasPrefix(response, "200 ") || !strings.HasSuffix(response, body) {
			t.Fatalf("got the response %.300q, want 200 with the request's body", response)
		}

		for _, row := range session.waitForRows(t, 1, "--where", "path=/echo") {
			if row.Request != body || row.Response != body {
				t.Errorf("got bodies of %d and %d bytes, want the %d that were sent",
					len(row.Request), len(row.Response), len(body))
			}
			if row.RequestID == "" || row.RequestID == clientID {
				t.Errorf("got request ID %q, want the one with which the gateway replaces it", row.RequestID)
			}
		}
	})

	t.Run("denied by a policy", func(t *testing.T) {
		denied := agenttest.NewHarness(t, launch, agenttest.WithArgs("--sink="+otherOutbound.url()))
		if status, _ := denied.Post("/v1/models/iris:predict", `{"instances":[[1]]}`); status != http.StatusOK {
			t.Fatalf("got status %d from the model, want 200", status)
		}
		agenttest.Eventually(t, "the events are retried", func() bool { return denied.Status().Events.Retried >= 2 })
		if events := denied.Status().Events; len(events.Lost) > 0 {
			t.Errorf("got the counts %+v, want both events to wait", events)
		}

		cluster := newLocalCluster(t, map[int]string{9082: denied.AdminURL, 8080: tableURL})
		snapshot, err := check.Collect(t.Context(), cluster, check.Options{Namespace: "demo"}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		results := check.Run(snapshot).Results
		first := slices.IndexFunc(results, func(r check.Result) bool { return r.Status == check.Failure })
		if first < 0 {
			t.Fatalf("got the results %+v, want a failure", results)
		}
		failure := results[first]
		namesPolicy := strings.Contains(failure.Remedy, "AuthorizationPolicies")
		if !strings.Contains(failure.Message, "403") || !namesPolicy || strings.Contains(failure.Remedy, "--sender") {
			t.Errorf("got %q with the remedy %q, want a 403, and a remedy with AuthorizationPolicies and without --sender",
				failure.Message, failure.Remedy)
		}
	})
}

// lockstepModel sends each frame only after the client has read the previous one, so a proxy that buffers stops it.
func lockstepModel(stream agenttest.LLMStream, frameRead <-chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		for _, frame := range stream.Frames {
			_, _ = io.WriteString(w, frame)
			_ = http.NewResponseController(w).Flush()
			select {
			case <-frameRead:
			case <-r.Context().Done():
				return
			}
		}
	}
}

// meshProxy is a gateway, or one direction of a sidecar.
type meshProxy struct {
	Port, UpstreamPort string
	// Namespace is the proxy's identity.
	Namespace string
	IsGateway bool
	// IsInbound is true if the proxy terminates mutual TLS, and false if it originates it.
	IsInbound bool
	// AllowedNamespace, if set, is the only namespace that the proxy admits.
	AllowedNamespace string
}

func (p meshProxy) url() string {
	return "http://127.0.0.1:" + p.Port
}

// startEnvoy runs proxies, given by name, until the end of the test.
func startEnvoy(t *testing.T, envoy string, proxies map[string]meshProxy) {
	t.Helper()
	identities := make(map[string]meshIdentity)
	var trustBundle string
	for _, proxy := range proxies {
		if _, exists := identities[proxy.Namespace]; !exists {
			identities[proxy.Namespace] = newMeshIdentity(t, proxy.Namespace)
			trustBundle += identities[proxy.Namespace].Certificate
		}
	}

	var config bytes.Buffer
	data := map[string]any{"Proxies": proxies, "Identities": identities, "TrustBundle": trustBundle}
	if err := template.Must(template.ParseFiles("envoy.yaml.tmpl")).Execute(&config, data); err != nil {
		t.Fatal(err)
	}
	configPath := filepath.Join(t.TempDir(), "envoy.yaml")
	if err := os.WriteFile(configPath, config.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	startProcess(t, envoy, "--disable-hot-restart", "--concurrency", "1", "--config-path", configPath)
}

// meshIdentity is a self-signed certificate with the SPIFFE ID of a namespace, and its key. Both are in PEM.
type meshIdentity struct {
	Certificate, Key string
}

func newMeshIdentity(t *testing.T, namespace string) meshIdentity {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	certificate := &x509.Certificate{
		Subject:  pkix.Name{CommonName: namespace},
		NotAfter: time.Now().Add(time.Hour),
		URIs:     []*url.URL{{Scheme: "spiffe", Host: "cluster.local", Path: "/ns/" + namespace + "/sa/default"}},
	}
	certificateDER, err := x509.CreateCertificate(rand.Reader, certificate, certificate, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return meshIdentity{
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificateDER})),
		Key:         string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})),
	}
}

// localCluster shows "sidenote check" a Deployment that sends directly to a table server. The objects are fixtures,
// and the pods' answers come from real processes. As with a port forward, they pass no proxy.
type localCluster struct {
	// lists has the objects of the namespace demo by the name of their resource.
	lists map[string][]map[string]any
	// podURLs has the URL of the process that stands for each container port.
	podURLs map[int]string
}

func newLocalCluster(t *testing.T, podURLs map[int]string) *localCluster {
	t.Helper()
	cluster := &localCluster{lists: make(map[string][]map[string]any), podURLs: podURLs}
	for _, file := range []string{"deployment.yaml", "table.yaml"} {
		documents, err := os.ReadFile("../../../pkg/cli/check/testdata/objects/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for document := range strings.SplitSeq(string(documents), "\n---\n") {
			var object map[string]any
			if err := yaml.Unmarshal([]byte(document), &object); err != nil {
				t.Fatal(err)
			}
			if spec, hasSpec := object["spec"].(map[string]any); hasSpec && object["kind"] == "Pod" {
				spec["containers"] = append(spec["containers"].([]any), map[string]any{"name": "istio-proxy"})
			}
			resource := strings.ToLower(object["kind"].(string)) + "s"
			cluster.lists[resource] = append(cluster.lists[resource], object)
		}
	}
	return cluster
}

func (c *localCluster) Get(_ context.Context, path string, _ url.Values, into any) error {
	_, resource, _ := strings.Cut(path, "/namespaces/demo/")
	items, isListed := c.lists[resource]
	if !isListed && path != "/api/v1/namespaces/demo" {
		return apierrors.NewNotFound(schema.GroupResource{}, path)
	}
	encoded, err := yaml.Marshal(map[string]any{"items": items})
	if err != nil {
		return err
	}
	return yaml.Unmarshal(encoded, into)
}

func (c *localCluster) GetFromPod(ctx context.Context, _, _ string, port int, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.podURLs[port]+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}
