//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// A prediction request for test/test_images/model, and the response that the model returns for it.
const (
	predictRequest  = `{"instances":[[1,1],[-1,-1]]}`
	predictResponse = `{"predictions":[0.8,0.2]}`
)

var (
	servingGroupVersion = schema.GroupVersion{Group: "serving.knative.dev", Version: "v1"}
	knativeServiceGVR   = servingGroupVersion.WithResource("services")
	revisionGVR         = servingGroupVersion.WithResource("revisions")
	loggerBindingGVR    = schema.GroupVersionResource{
		Group:    "bindings.sidenote.dev",
		Version:  "v1beta1",
		Resource: "loggerbindings",
	}
	inferenceServiceGVR = schema.GroupVersionResource{
		Group:    "serving.kubeflow.org",
		Version:  "v1beta1",
		Resource: "inferenceservices",
	}
)

// ingressClient sends requests to models. Compression is disabled so that tests see responses as the ingress sent them.
var ingressClient = &http.Client{
	Transport: &http.Transport{DialContext: dialIngress, DisableCompression: true, MaxIdleConnsPerHost: 16},
}

// dialIngress dials address, or the host in SIDENOTE_INGRESS if that variable is set. The variable is for machines that
// cannot resolve the host names of Knative Services.
func dialIngress(ctx context.Context, network, address string) (net.Conn, error) {
	if ingress, err := url.Parse(os.Getenv("SIDENOTE_INGRESS")); err == nil && ingress.Host != "" {
		address = ingress.Host
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// testModel is an InferenceService or a Knative Service that runs test/test_images/model.
type testModel struct {
	t    *testing.T
	ns   *testNamespace
	gvr  schema.GroupVersionResource
	name string
	// serviceName is the name of the Knative Service that runs the model. It is also the source of the model's events.
	serviceName string
}

// inferenceServiceOptions fills in the manifest of an InferenceService. Every field except name is a comma-separated
// list of "key: value" pairs in YAML flow style, and is inserted into the manifest section of the same name.
type inferenceServiceOptions struct {
	name        string
	annotations string
	spec        string
	predictor   string
	container   string
}

// deployInferenceService applies an InferenceService and waits until it serves predictions.
func (ns *testNamespace) deployInferenceService(opts inferenceServiceOptions) *testModel {
	ns.t.Helper()
	ns.apply(fmt.Sprintf(`
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: %s, annotations: {%s}}
spec: {%s predictor: {%s containers: [{image: "ko://model", %s}]}}
`, opts.name, opts.annotations, withTrailingComma(opts.spec), withTrailingComma(opts.predictor), opts.container))

	model := &testModel{
		t:           ns.t,
		ns:          ns,
		gvr:         inferenceServiceGVR,
		name:        opts.name,
		serviceName: opts.name + "-predictor-default",
	}
	model.waitUntilServing()
	return model
}

// withTrailingComma appends a comma to a non-empty list of YAML fields.
func withTrailingComma(fields string) string {
	if fields == "" {
		return ""
	}
	return fields + ","
}

// kubectlName returns the model's name in the form "resource.group/name".
func (m *testModel) kubectlName() string {
	return m.gvr.GroupResource().String() + "/" + m.name
}

// serviceSelector returns the label selector for the model's Revisions and pods.
func (m *testModel) serviceSelector() string {
	return "serving.knative.dev/service=" + m.serviceName
}

// getObject fetches the model's InferenceService or Knative Service.
func (m *testModel) getObject() *unstructured.Unstructured {
	m.t.Helper()
	object, err := m.ns.getObject(m.gvr, m.name)
	if err != nil {
		m.t.Fatalf("get %s: %v", m.kubectlName(), err)
	}
	return object
}

func (m *testModel) url() string {
	return nestedString(m.getObject(), "status", "url")
}

// podName returns the name of the model's only pod.
func (m *testModel) podName() string {
	m.t.Helper()
	return m.ns.kubectl("get", "pods", "--selector="+m.serviceSelector(), "--output=jsonpath={.items[0].metadata.name}")
}

// waitUntilServing waits until the model is Ready and the ingress routes requests to it.
func (m *testModel) waitUntilServing() {
	m.t.Helper()
	m.ns.waitForReady(m.kubectlName())
	m.ns.waitFor("a response from "+m.name, func() error {
		return m.sendPrediction(uuid.New().String())
	})
}

// sendPrediction sends predictRequest with an X-Request-Id header. Any response other than 200 with predictResponse is
// an error.
func (m *testModel) sendPrediction(requestID string) error {
	return m.sendBody(requestID, predictRequest)
}

// sendBody is like sendPrediction, for another body with the instances of predictRequest.
func (m *testModel) sendBody(requestID, request string) error {
	predictURL := m.url() + "/v1/models/m:predict"
	reqBody := strings.NewReader(request)
	req, err := http.NewRequestWithContext(m.t.Context(), http.MethodPost, predictURL, reqBody)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Request-Id", requestID)

	resp, err := ingressClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return fmt.Errorf("read response from %s: %w", m.name, err)
	}
	if resp.StatusCode != http.StatusOK || strings.TrimSpace(string(body)) != predictResponse {
		return fmt.Errorf("%s: got %s %.200q, want 200 OK %q", m.name, resp.Status, body, predictResponse)
	}
	return nil
}

// predict sends one prediction, which must succeed, and returns its request ID.
func (m *testModel) predict() string {
	m.t.Helper()
	requestID := uuid.New().String()
	if err := m.sendPrediction(requestID); err != nil {
		m.t.Error(err)
	}
	return requestID
}

// eventsByKind holds the events of one exchange, keyed by kind: "request", "response" or "failure".
type eventsByKind map[string]agenttest.Event

// predictUntilReceived sends predictions until the subscriber has received an event of each given kind for the same
// prediction, and returns those events. The kinds default to request and response. One prediction is not enough,
// because a Trigger drops events for a few seconds after it becomes Ready.
func (m *testModel) predictUntilReceived(subscriber string, kinds ...string) eventsByKind {
	m.t.Helper()
	if len(kinds) == 0 {
		kinds = []string{"request", "response"}
	}
	return m.sendUntilReceived(subscriber, kinds, m.predict)
}

// sendUntilReceived is like predictUntilReceived, but for any kind of request. send makes one request and returns its
// request ID.
func (m *testModel) sendUntilReceived(subscriber string, kinds []string, send func() string) eventsByKind {
	m.t.Helper()
	var completeExchange eventsByKind
	exchanges := make(map[string]eventsByKind) // by request ID

	m.ns.waitFor("events at subscriber "+subscriber, func() error {
		requestID := send()
		exchanges[requestID] = make(eventsByKind)

		for _, event := range m.ns.receivedEvents(subscriber) {
			exchange, ok := exchanges[event.Attribute("requestid")]
			if !ok || event.Source() != m.serviceName {
				continue
			}
			// A redelivery has the same ID.
			if previous, ok := exchange[event.Kind()]; ok && previous.ID() != event.ID() {
				m.t.Errorf("got two %s events for one exchange, want one: %v and %v", event.Kind(), previous, event)
			}
			exchange[event.Kind()] = event
			if len(exchange) == len(kinds) {
				completeExchange = exchange
			}
		}

		if completeExchange == nil {
			return fmt.Errorf("none of %d requests has all of the events %v", len(exchanges), kinds)
		}
		return nil
	})

	for _, kind := range kinds {
		if _, ok := completeExchange[kind]; !ok {
			m.t.Errorf("subscriber %s: got events %v, want kinds %v", subscriber, completeExchange, kinds)
		}
	}
	return completeExchange
}

func (m *testModel) assertRevisionCount(want int) {
	m.t.Helper()
	revisions, err := m.ns.dynamicClient.Resource(revisionGVR).Namespace(m.ns.name).
		List(m.t.Context(), metav1.ListOptions{LabelSelector: m.serviceSelector()})
	if err != nil {
		m.t.Fatalf("list Revisions of %s: %v", m.name, err)
	}
	if got := len(revisions.Items); got != want {
		m.t.Errorf("%s: got %d Revisions, want %d", m.name, got, want)
	}
}

// startLoad starts concurrent clients that send predictions, pausing for interval before each one, until stop is
// called, which returns their request IDs. A failed prediction fails the test.
func (m *testModel) startLoad(clients int, interval time.Duration) (stop func() []string) {
	requestIDs := make([][]string, clients)
	stopCh := make(chan struct{})
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			for {
				select {
				case <-stopCh:
					return
				case <-time.After(interval):
					requestIDs[client] = append(requestIDs[client], m.predict())
				}
			}
		})
	}
	return sync.OnceValue(func() []string {
		close(stopCh)
		wg.Wait()
		return slices.Concat(requestIDs...)
	})
}
