//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

const (
	// modelInferMethod is the gRPC method of the Open Inference Protocol. The test model echoes every message.
	modelInferMethod = "/inference.GRPCInferenceService/ModelInfer"
	// h2cPort makes Knative use HTTP/2 for a container, which gRPC requires.
	h2cPort = "ports: [{name: h2c, containerPort: 8080}]"
)

// TestRoutingByAnnotation verifies that only the listed annotations become attributes, and that only the model's team
// gets its events.
func TestRoutingByAnnotation(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("ai-platform", "exact: {team: ai-platform}")
	ns.subscribe("fraud-detection", "exact: {team: fraud-detection}")
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: ai-platform, owner: ml-ops, version: v2.1.0",
		predictor:   "logger: {mode: all, metadataAnnotations: [team, owner]}",
	})

	wantData := map[string]string{"request": predictRequest, "response": predictResponse}
	for kind, event := range model.predictUntilReceived("ai-platform") {
		assertAttributes(t, event, map[string]string{
			"team":                 "ai-platform",
			"owner":                "ml-ops",
			"version":              "",
			"inferenceservicename": "my-model",
			"component":            "predictor",
		})
		if got := string(event.Data()); got != wantData[kind] {
			t.Errorf("%s event: got data %s, want %s", kind, got, wantData[kind])
		}
	}

	if events := ns.receivedEvents("fraud-detection"); len(events) > 0 {
		t.Errorf("the other team's subscriber: got events %v, want none", events)
	}
}

// TestTriggerFilters verifies that each Trigger filter dialect can select the events of one of two models.
func TestTriggerFilters(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()

	filters := map[string]string{
		"exact":  `exact: {region: "東京 50% 🗼"}`,
		"prefix": `prefix: {region: 東}`,
		"suffix": `suffix: {region: 🗼}`,
		"all":    `all: [{exact: {team: ai-platform}}, {prefix: {region: 東京}}, {exact: {statuscode: "200"}}]`,
		"any":    `any: [{exact: {team: no-such-team}}, {suffix: {region: " 🗼"}}]`,
		"not":    `not: {exact: {region: "大阪 50%"}}`,
		"cesql":  `cesql: "region LIKE '東京%' AND priority > 5 AND (NOT EXISTS statuscode OR statuscode = 200)"`,
	}
	for dialect, filter := range filters {
		ns.subscribe(dialect, filter)
	}

	const logger = "logger: {metadataAnnotations: [team, region, priority]}"
	matchingModel := ns.deployInferenceService(inferenceServiceOptions{
		name:        "matching",
		annotations: `team: ai-platform, region: "東京 50% 🗼", priority: "42"`,
		predictor:   logger,
	})
	otherModel := ns.deployInferenceService(inferenceServiceOptions{
		name:        "other",
		annotations: `team: ai-platform, region: "大阪 50%", priority: "5"`,
		predictor:   logger,
	})

	// The other model's events reach the Broker, so only a filter can keep them from a subscriber.
	ns.subscribe("other", `exact: {priority: "5"}`)
	otherModel.predictUntilReceived("other")

	for dialect := range filters {
		kinds := []string{"request", "response"}
		if dialect == "all" {
			// This filter requires statuscode, which request events do not have.
			kinds = []string{"response"}
		}
		matchingModel.predictUntilReceived(dialect, kinds...)
		otherModel.predict()
		matchingModel.predictUntilReceived(dialect, kinds...)

		for _, event := range ns.receivedEvents(dialect) {
			// Report events carry no metadata, so the "not" filter matches them.
			if event.Source() == otherModel.serviceName && event.Kind() != "report" {
				t.Errorf("filter %q: got event %v from the other model, want none", dialect, event)
			}
		}
	}
}

// TestBrokerCreatedLater verifies that a model serves for 30 s without its Broker, and that the same Revision delivers
// the events of that time once the Broker exists.
func TestBrokerCreatedLater(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createSubscriber("all")
	ns.apply(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: all}
spec: {broker: default, subscriber: {ref: {apiVersion: v1, kind: Service, name: all}}}
`)
	model := ns.deployInferenceService(inferenceServiceOptions{name: "my-model", predictor: "minReplicas: 1, logger: {}"})
	ns.waitFor("LoggerReady=False", func() error {
		return checkCondition(model.getObject(), "LoggerReady", "False")
	})
	// A new Broker drops events until its Trigger is ready. On a busy cluster, that can take longer than the sidecar
	// holds back its backlog. So the sidecar reaches only DNS and its settings until then.
	ns.apply(`
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: no-broker}
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress: [{ports: [{port: 53, protocol: UDP}, {port: 8081}]}]
`)
	stopLoad := model.startLoad(1, 500*time.Millisecond)
	defer stopLoad()
	model.waitForAgent("an outage of 30 s", func(s admin.Status) bool { return s.Events.FailingSeconds >= 30 })

	ns.createBroker()
	ns.waitForReady("trigger/all")
	ns.kubectl("delete", "networkpolicy/no-broker")
	model.predictUntilReceived("all")

	requestIDs := stopLoad()
	ns.waitForExchanges("all", requestIDs)
	t.Logf("all %d requests have arrived", len(requestIDs))
	ns.waitFor("LoggerReady=True", func() error {
		return checkCondition(model.getObject(), "LoggerReady", "True")
	})
	model.assertRevisionCount(1)
}

// TestMetadataUpdate verifies that a changed annotation reaches the running agent under load, without a restart or a
// new Revision.
func TestMetadataUpdate(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: before",
		predictor:   "minReplicas: 1, logger: {metadataAnnotations: [team]}",
	})

	firstEvent := model.predictUntilReceived("all")["response"]
	assertAttributes(t, firstEvent, map[string]string{"team": "before"})
	agentInstance := firstEvent.Attribute("agentinstance")

	stopLoad := model.startLoad(2, 200*time.Millisecond)
	defer stopLoad()

	ns.kubectl("annotate", model.kubectlName(), "team=after", "--overwrite")
	ns.waitFor("events with the new annotation", func() error {
		event := model.predictUntilReceived("all")["response"]
		if event.Attribute("team") != "after" || event.Attribute("agentinstance") != agentInstance {
			return fmt.Errorf("got event %v, want team=after and agentinstance=%s", event, agentInstance)
		}
		return nil
	})
	model.assertRevisionCount(1)

	// The agent has a root key, so the change must have been signed.
	podArgs := ns.kubectl("get", "pods", "--selector="+model.serviceSelector(), "--output=yaml")
	if !strings.Contains(podArgs, "--settings-root=") {
		t.Error("got an agent without the argument --settings-root")
	}
}

// TestColdStart verifies that requests succeed during a scale from zero if the model is slow to listen or to load.
func TestColdStart(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createSubscriber("all")

	const (
		concurrentRequests = 8
		fastScaleToZero    = "autoscaling.knative.dev/window: 6s, " +
			"autoscaling.knative.dev/scale-to-zero-pod-retention-period: 0s"
	)
	containers := map[string]string{
		"slow-to-listen": "env: [{name: MODEL_LISTEN_DELAY, value: 5s}]",
		"slow-to-load": "env: [{name: MODEL_LOAD_DELAY, value: 5s}], " +
			"readinessProbe: {httpGet: {path: /v2/health/ready, port: 8080}}",
	}
	for name, container := range containers {
		model := ns.deployInferenceService(inferenceServiceOptions{
			name:        name,
			annotations: fastScaleToZero,
			predictor:   "logger: {url: 'http://all." + ns.name + "'}",
			container:   container,
		})
		ns.waitFor(name+" to scale to zero", func() error {
			if pods := ns.kubectl("get", "pods", "--selector="+model.serviceSelector(), "--output=name"); pods != "" {
				return fmt.Errorf("remaining pods: %s", pods)
			}
			return nil
		})

		var wg sync.WaitGroup
		requestIDs := make([]string, concurrentRequests)
		for i := range requestIDs {
			wg.Go(func() { requestIDs[i] = model.predict() })
		}
		wg.Wait()
		ns.waitForExchanges("all", requestIDs)
	}
}

// TestSpoolSurvivesAgentCrash verifies that events spooled while the sink is unavailable are delivered after the agent
// crashes and restarts.
func TestSpoolSurvivesAgentCrash(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)

	// The subscriber is only created after the crash.
	const subscriber = "late-sink"
	sinkURL := "http://" + subscriber + "." + ns.name
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:      "my-model",
		predictor: "minReplicas: 1, logger: {url: '" + sinkURL + "', spool: {sizeLimit: 64Mi}}",
	})

	const predictions = 5
	undeliveredIDs := make(map[string]bool)
	for range predictions {
		undeliveredIDs[model.predict()] = true
	}

	ns.waitFor("all events to be spooled", func() error {
		statusPath := fmt.Sprintf("/api/v1/namespaces/%s/pods/%s:9082/proxy/status", ns.name, model.podName())
		var agentStatus admin.Status
		if err := json.Unmarshal([]byte(ns.kubectl("get", "--raw", statusPath)), &agentStatus); err != nil {
			return fmt.Errorf("decode agent status: %w", err)
		}
		stats := agentStatus.Events
		if stats.Numbered < 2*predictions || stats.Spooled < stats.Numbered {
			return fmt.Errorf("got stats %+v, want at least %d events, all spooled", stats, 2*predictions)
		}
		return nil
	})

	// The test has no access to the node and the agent image has no shell, so an ephemeral container kills the agent.
	ns.kubectl("debug", model.podName(), "--image="+ns.imageRef("crash"), "--target=sidenote-agent")
	ns.waitFor("the agent container to restart", func() error {
		restartCount := ns.kubectl("get", "pod", model.podName(),
			`--output=jsonpath={.status.containerStatuses[?(@.name=="sidenote-agent")].restartCount}`)
		if count, _ := strconv.Atoi(restartCount); count == 0 {
			return fmt.Errorf("got the restart count %q", restartCount)
		}
		return nil
	})

	ns.createSubscriber(subscriber)
	ns.waitFor("the events from before the crash", func() error {
		for _, event := range ns.receivedEvents(subscriber) {
			delete(undeliveredIDs, event.Attribute("requestid"))
		}
		if len(undeliveredIDs) > 0 {
			return fmt.Errorf("no events for requests %v", undeliveredIDs)
		}
		return nil
	})
}

// TestGRPC verifies that messages, status and trailers of gRPC calls pass through the agent, and that events contain
// the messages without gRPC framing.
func TestGRPC(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:      "my-model",
		predictor: "logger: {}",
		container: h2cPort,
	})
	conn := model.dialGRPC()
	request := wrapperspb.String("test input")
	response := new(wrapperspb.StringValue)

	events := model.sendUntilReceived("all", []string{"request", "response"}, func() string {
		requestID := uuid.New().String()
		ctx := metadata.AppendToOutgoingContext(t.Context(), "X-Request-Id", requestID, "X-Model-Trailer", "3")
		var trailer metadata.MD
		err := conn.Invoke(ctx, modelInferMethod, request, response, grpc.Trailer(&trailer))

		trailerValues := trailer["x-model-trailer"]
		switch {
		case err != nil:
			t.Errorf("gRPC call failed: %v", err)
		case !proto.Equal(response, request):
			t.Errorf("got response %v, want %v", response, request)
		case len(trailerValues) == 0 || trailerValues[0] != "3":
			t.Errorf("got trailer %v, want x-model-trailer=3", trailer)
		}
		return requestID
	})

	assertAttributes(t, events["response"], map[string]string{"grpcstatus": "0"})
	for kind, event := range events {
		message := new(wrapperspb.StringValue)
		if err := proto.Unmarshal(event.Data(), message); err != nil || !proto.Equal(message, request) {
			t.Errorf("%s event: got data %q, want the encoding of %v", kind, event.Data(), request)
		}
	}

	// An error status from the model reaches the client. 8 is RESOURCE_EXHAUSTED.
	ctx := metadata.AppendToOutgoingContext(t.Context(), "X-Model-Status", "8")
	if err := conn.Invoke(ctx, modelInferMethod, request, response); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got error %v, want code %v", err, codes.ResourceExhausted)
	}
}

// dialGRPC returns a gRPC connection to the model through the ingress. It is closed after the test.
func (m *testModel) dialGRPC() *grpc.ClientConn {
	m.t.Helper()
	host := strings.TrimPrefix(m.url(), "http://")
	conn, err := grpc.NewClient("passthrough:///"+host+":80",
		grpc.WithAuthority(host),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return dialIngress(ctx, "tcp", address)
		}),
	)
	if err != nil {
		m.t.Fatalf("create gRPC client: %v", err)
	}
	m.t.Cleanup(func() { conn.Close() })
	return conn
}

// TestStreamSurvivesPodTermination verifies that a gRPC stream stays open in a terminating pod until the client closes
// it, and that its response event is still delivered.
func TestStreamSurvivesPodTermination(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createSubscriber("all")
	model := ns.deployInferenceService(inferenceServiceOptions{
		name: "my-model",
		// Knative uses the request timeout as the pod's termination grace period.
		predictor: "timeout: 300, minReplicas: 1, logger: {url: 'http://all." + ns.name + "'}",
		container: h2cPort,
	})

	requestID := uuid.New().String()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "X-Request-Id", requestID)
	bidiStream := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := model.dialGRPC().NewStream(ctx, bidiStream, modelInferMethod)
	if err != nil {
		t.Fatalf("open stream: %v", err)
	}

	// queue-proxy drains for 30 seconds before the agent receives SIGTERM. The stream must last well beyond that,
	// but finish before queue-proxy aborts it 60 seconds later (hijackDrainDuration in Knative 1.23).
	const streamSeconds = 65
	for second := range streamSeconds {
		if second == 1 {
			ns.kubectl("delete", "pod", model.podName(), "--wait=false")
		}
		sendErr := stream.SendMsg(wrapperspb.String("test input"))
		recvErr := stream.RecvMsg(new(wrapperspb.StringValue))
		if err := errors.Join(sendErr, recvErr); err != nil {
			t.Fatalf("stream failed after %d seconds: %v", second, err)
		}
		time.Sleep(time.Second)
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatalf("close stream: %v", err)
	}
	if err := stream.RecvMsg(new(wrapperspb.StringValue)); !errors.Is(err, io.EOF) {
		t.Fatalf("got final status %v, want OK", err)
	}

	ns.waitFor("the response event of the stream", func() error {
		for _, event := range ns.receivedEvents("all") {
			if event.Attribute("requestid") == requestID && event.Kind() == "response" {
				return nil
			}
		}
		return fmt.Errorf("no response event for request %s", requestID)
	})
}

// TestCanary verifies that canaryTrafficPercent splits traffic between two Revisions, rolls back and promotes.
func TestCanary(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	model := ns.deployInferenceService(inferenceServiceOptions{name: "canary", predictor: "logger: {}"})

	steps := []struct {
		name        string
		predictor   string
		wantTraffic string
	}{
		{name: "split", predictor: "canaryTrafficPercent: 20, logger: {}", wantTraffic: "20% 80%"},
		{name: "rollback", predictor: "canaryTrafficPercent: 0, logger: {}", wantTraffic: "0% 100%"},
		{name: "promotion", predictor: "logger: {}", wantTraffic: "100%"},
	}
	for _, step := range steps {
		ns.deployInferenceService(inferenceServiceOptions{
			name:      model.name,
			predictor: step.predictor,
			container: "env: [{name: VERSION, value: '2'}]",
		})
		ns.waitFor("the "+step.name, func() error {
			if got := model.trafficSplit(); got != step.wantTraffic {
				return fmt.Errorf("got traffic %q, want %q", got, step.wantTraffic)
			}
			return nil
		})
		model.assertRevisionCount(2)
	}
}

// trafficSplit returns the percentages of the predictor's traffic targets, such as "20% 80%".
func (m *testModel) trafficSplit() string {
	m.t.Helper()
	targets, _, _ := unstructured.NestedSlice(m.getObject().Object, "status", "components", "predictor", "traffic")
	var percentages []string
	for _, target := range targets {
		percent, _, _ := unstructured.NestedInt64(target.(map[string]any), "percent")
		percentages = append(percentages, fmt.Sprintf("%d%%", percent))
	}
	return strings.Join(percentages, " ")
}

// TestTransformer verifies that a transformer serves the URL of its InferenceService, and that the transformer and the
// predictor each send events with their own metadata.
func TestTransformer(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	predictor := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: ai-platform, stage: pre",
		predictor:   "logger: {metadataAnnotations: [team]}",
		spec:        `transformer: {containers: [{image: "ko://transformer"}], logger: {metadataAnnotations: [stage]}}`,
	})
	transformer := *predictor
	transformer.serviceName = "my-model-transformer-default"

	assertAttributes(t, predictor.predictUntilReceived("all")["request"],
		map[string]string{"component": "predictor", "team": "ai-platform", "stage": ""})
	assertAttributes(t, transformer.predictUntilReceived("all")["request"],
		map[string]string{"component": "transformer", "team": "", "stage": "pre"})

	// After the transformer is removed, the predictor serves the URL.
	ns.kubectl("patch", predictor.kubectlName(), "--type=json",
		`--patch=[{"op": "remove", "path": "/spec/transformer"}]`)
	ns.kubectl("wait", "services.serving.knative.dev/"+transformer.serviceName, "--for=delete", "--timeout=4m")
	predictor.waitUntilServing()
	predictor.assertRevisionCount(1)
}

// TestDeletion verifies that deleting an InferenceService deletes its Knative Service, Revisions and pods.
func TestDeletion(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	model := ns.deployInferenceService(inferenceServiceOptions{name: "my-model", predictor: "logger: {}"})

	ns.kubectl("delete", model.kubectlName())

	ns.waitFor("dependent objects to be deleted", func() error {
		if objects := ns.kubectl("get", "ksvc,revisions,pods", "--output=name"); objects != "" {
			return fmt.Errorf("remaining objects: %s", objects)
		}
		return nil
	})
}
