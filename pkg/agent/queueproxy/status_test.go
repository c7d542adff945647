/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	"knative.dev/serving/pkg/apis/serving"
	"knative.dev/serving/pkg/networking"
	"knative.dev/serving/pkg/queue/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

const testRevision = "fraud-00001"

func TestStatusPortIsReservedByKnative(t *testing.T) {
	validate := func(port int) string {
		model := corev1.Container{Image: "model", Ports: []corev1.ContainerPort{{ContainerPort: int32(port)}}}
		return serving.ValidatePodSpec(t.Context(), corev1.PodSpec{Containers: []corev1.Container{model}}).Error()
	}
	for _, servingPort := range []int{networking.BackendHTTPPort, networking.BackendHTTP2Port} {
		port := agentconfig.QueueProxyStatusPort(strconv.Itoa(servingPort))
		if port == 0 || port == servingPort {
			t.Errorf("serving port %d: got the status port %d, want another", servingPort, port)
		}
		if got := validate(port); !strings.Contains(got, "reserved") {
			t.Errorf("a model on port %d: got the error %q, want one about a reserved port", port, got)
		}
	}
	if got := agentconfig.QueueProxyStatusPort("8080"); got != 0 {
		t.Errorf("unknown serving port: got the status port %d, want none", got)
	}
}

func TestServesOnlyStatus(t *testing.T) {
	address := reserveAddress(t)
	startExtension(t, bindings.AgentAnnotationKey, address)

	code, body := get(t, http.DefaultTransport, "http://"+address+"/status")
	var status admin.Status
	if err := json.Unmarshal(body, &status); err != nil || status.Revision != testRevision {
		t.Errorf("/status: got %d and %q, want the status of %s", code, body, testRevision)
	}
	for _, path := range []string{"/metrics", "/readyz", "/prestop"} {
		if code, _ := get(t, http.DefaultTransport, "http://"+address+path); code != http.StatusNotFound {
			t.Errorf("%s: got %d, want 404", path, code)
		}
	}
}

func TestUnloggedServiceOpensNoPort(t *testing.T) {
	address := reserveAddress(t)
	startExtension(t, "unrelated", address)

	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal("the status port is not free:", err)
	}
	_ = listener.Close()
}

func TestServesIfStatusPortIsInUse(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "model")
	}))
	defer model.Close()
	transport := startExtension(t, bindings.AgentAnnotationKey, model.Listener.Addr().String())

	if transport == http.DefaultTransport {
		t.Error("the transport is unchanged, want one that logs")
	}
	if code, body := get(t, transport, model.URL+"/status"); string(body) != "model" {
		t.Errorf("got %d and %q, want the model's response", code, body)
	}
}

// startExtension runs an Extension in a pod with one annotation until the test ends, and returns its transport.
func startExtension(t *testing.T, annotationKey, statusAddress string) http.RoundTripper {
	t.Helper()
	path := filepath.Join(t.TempDir(), "annotations")
	if err := os.WriteFile(path, fmt.Appendf(nil, "%s=%q\n", annotationKey, "[]"), 0o600); err != nil {
		t.Fatal(err)
	}
	address, err := net.ResolveTCPAddr("tcp", statusAddress)
	if err != nil {
		t.Fatal(err)
	}

	t.Setenv("SERVING_REVISION", testRevision)
	defaults := &sharedmain.Defaults{
		Logger:    zap.NewNop().Sugar(),
		Transport: http.DefaultTransport,
	}
	extension := new(Extension)
	extension.extend(defaults, path, address.Port)
	t.Cleanup(extension.Drain)
	return defaults.Transport
}

func reserveAddress(t *testing.T) string {
	t.Helper()
	address, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

func get(t *testing.T, transport http.RoundTripper, url string) (code int, body []byte) {
	t.Helper()
	response, err := (&http.Client{Transport: transport}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, body
}
