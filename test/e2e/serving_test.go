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
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestExample is that of the README: an owner chooses the annotations team and owner, and a Trigger filters on the
// team.
func TestExample(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addBroker()
	n.subscribe("ai-platform", "exact: {team: ai-platform}")
	n.subscribe("fraud-detection", "exact: {team: fraud-detection}")
	m := n.serve(inferenceService{
		name: "my-model", annotations: "team: ai-platform, owner: ml-ops, version: v2.1.0",
		predictor: "logger: {mode: all, metadataAnnotations: [team, owner]}",
	})
	for kind, e := range m.eventsAt("ai-platform") {
		n.expect(e, map[string]string{"team": "ai-platform", "owner": "ml-ops", "version": "", "inferenceservicename": "my-model", "component": "predictor"})
		if data := map[string]string{"request": request, "response": response}[kind]; string(e.Data()) != data {
			t.Errorf("the %s has the data %s", kind, e.Data())
		}
	}
	if events := n.events("fraud-detection"); len(events) > 0 {
		t.Errorf("the other team got %v", events)
	}
}

// TestFilters has each dialect of a Trigger select the events of one of two models.
func TestFilters(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addBroker()
	dialects := map[string]string{
		"exact":  `exact: {region: "東京 50% 🗼"}`,
		"prefix": `prefix: {region: 東}`,
		"suffix": `suffix: {region: 🗼}`,
		"all":    `all: [{exact: {team: ai-platform}}, {prefix: {region: 東京}}, {exact: {statuscode: "200"}}]`,
		"any":    `any: [{exact: {team: nobody}}, {suffix: {region: " 🗼"}}]`,
		"not":    `not: {exact: {region: "大阪 50%"}}`,
		"cesql":  `cesql: "region LIKE '東京%' AND priority > 5 AND (NOT EXISTS statuscode OR statuscode = 200)"`,
	}
	for name, filter := range dialects {
		n.subscribe(name, filter)
	}
	const logger = "logger: {metadataAnnotations: [team, region, priority]}"
	chosen := n.serve(inferenceService{name: "chosen", annotations: `team: ai-platform, region: "東京 50% 🗼", priority: "42"`, predictor: logger})
	other := n.serve(inferenceService{name: "other", annotations: `team: ai-platform, region: "大阪 50%", priority: "5"`, predictor: logger})
	for name := range dialects {
		kinds := []string{"request", "response"}
		if name == "all" {
			kinds = kinds[1:]
		}
		chosen.eventsAt(name, kinds...)
		other.predict()
		chosen.eventsAt(name, kinds...)
		for _, e := range n.events(name) {
			// A report has no metadata.
			if e.Source() == other.service && e.Kind() != "report" {
				t.Errorf("%s lets %v through", name, e)
			}
		}
	}
}

// TestABrokerThatComesLater gets the events of a model that served without it, from the same Revision.
func TestABrokerThatComesLater(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	m := n.serve(inferenceService{name: "early", predictor: "logger: {}"})
	n.await("the condition of the logger", func() error { return condition(m.get(), "LoggerReady", "False") })
	n.addBroker()
	n.subscribe("all", "")
	m.eventsAt("all")
	n.await("the condition of the logger", func() error { return condition(m.get(), "LoggerReady", "True") })
	m.hasRevisions(1)
}

// TestLiveMetadata has a changed annotation reach the running agent under load, without a new Revision.
func TestLiveMetadata(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addBroker()
	n.subscribe("all", "")
	m := n.serve(inferenceService{name: "live", annotations: "team: before", predictor: "minReplicas: 1, logger: {metadataAnnotations: [team]}"})
	before := m.eventsAt("all")["response"]
	n.expect(before, map[string]string{"team": "before"})
	end := m.load(2, 200*time.Millisecond)
	defer end()
	n.kubectl("annotate", "inferenceservices.serving.kubeflow.org", "live", "team=after", "--overwrite")
	n.await("the new team", func() error {
		if e := m.eventsAt("all")["response"]; e.Attribute("team") != "after" || e.Attribute("agentinstance") != before.Attribute("agentinstance") {
			return fmt.Errorf("the event is %v", e)
		}
		return nil
	})
	m.hasRevisions(1)
}

// TestColdStart has requests wait for a model that is slow to listen, or to load.
func TestColdStart(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	const soon = `autoscaling.knative.dev/window: 6s, autoscaling.knative.dev/scale-to-zero-pod-retention-period: 0s`
	for name, container := range map[string]string{
		"slow-to-listen": "env: [{name: MODEL_LISTEN_DELAY, value: 5s}]",
		"slow-to-load":   "env: [{name: MODEL_LOAD_DELAY, value: 5s}], readinessProbe: {httpGet: {path: /v2/health/ready, port: 8080}}",
	} {
		m := n.serve(inferenceService{name: name, annotations: soon, predictor: "logger: {}", container: container})
		n.await(name+" to be scaled to zero", func() error {
			if pods := n.kubectl("get", "pods", "--selector=serving.knative.dev/service="+m.service, "--output=name"); pods != "" {
				return errors.New(pods)
			}
			return nil
		})
		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() { m.predict() })
		}
		clients.Wait()
	}
}

// TestSpool has events that wait for their sink on disk outlive a crash of the agent.
func TestSpool(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	m := n.serve(inferenceService{name: "spooling", predictor: "minReplicas: 1, logger: {url: 'http://later." + n.name + "', spool: {sizeLimit: 64Mi}}"})
	missing := make(map[string]bool)
	for range 5 {
		missing[m.predict()] = true
	}
	n.await("all events to be on disk", func() error {
		var state admin.Status
		answer := n.kubectl("get", "--raw", fmt.Sprintf("/api/v1/namespaces/%s/pods/%s:9082/proxy/status", n.name, m.pod()))
		if err := json.Unmarshal([]byte(answer), &state); err != nil {
			return err
		}
		if events := state.Events; events.Numbered < 10 || events.Spooled < events.Numbered {
			return fmt.Errorf("the agent says %+v", events)
		}
		return nil
	})
	// Nobody may reach the node, and the agent's image has no shell.
	n.kubectl("debug", m.pod(), "--image="+n.image("crash"), "--target=sidenote-agent")
	n.await("another agent in the same pod", func() error {
		restarts := n.kubectl("get", "pod", m.pod(), `--output=jsonpath={.status.containerStatuses[?(@.name=="sidenote-agent")].restartCount}`)
		if restarts == "0" {
			return errNone
		}
		return nil
	})
	n.addSubscriber("later")
	n.await("the events from before the crash", func() error {
		for _, e := range n.events("later") {
			delete(missing, e.Attribute("clientrequestid"))
		}
		if len(missing) > 0 {
			return fmt.Errorf("none arrived of %v", missing)
		}
		return nil
	})
}

// TestGRPC has calls of a real client pass with their messages, status and trailers. Their events have the bare
// messages.
func TestGRPC(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addBroker()
	n.subscribe("all", "")
	m := n.serve(inferenceService{name: "calls", predictor: "logger: {}", container: "ports: [{name: h2c, containerPort: 8080}]"})
	connection := m.grpc()
	question, answer := wrapperspb.String("a question"), new(wrapperspb.StringValue)
	events := m.eventsOf("all", []string{"request", "response"}, func() string {
		id := uuid.NewString()
		var trailer metadata.MD
		ctx := metadata.AppendToOutgoingContext(t.Context(), "X-Request-Id", id, "X-Model-Trailer", "3")
		if err := connection.Invoke(ctx, method, question, answer, grpc.Trailer(&trailer)); err != nil || !proto.Equal(question, answer) || trailer["x-model-trailer"][0] != "3" {
			t.Errorf("%v, %v with %v", err, answer, trailer)
		}
		return id
	})
	n.expect(events["response"], map[string]string{"grpcstatus": "0"})
	for kind, e := range events {
		if got := new(wrapperspb.StringValue); proto.Unmarshal(e.Data(), got) != nil || !proto.Equal(got, question) {
			t.Errorf("the %s has the data %q", kind, e.Data())
		}
	}
	refused := metadata.AppendToOutgoingContext(t.Context(), "X-Model-Status", "8")
	if err := connection.Invoke(refused, method, question, answer); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("the model's status is %v", err)
	}
}

const method = "/inference.GRPCInferenceService/ModelInfer"

// grpc returns a connection of gRPC.
func (m *model) grpc() *grpc.ClientConn {
	m.Helper()
	host := strings.TrimPrefix(m.url(), "http://")
	connection, err := grpc.NewClient("passthrough:///"+host+":80", grpc.WithAuthority(host), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }))
	if err != nil {
		m.Fatal(err)
	}
	m.Cleanup(func() { connection.Close() })
	return connection
}

// TestAStreamOutlastsItsPod has a stream go on for as long as its client wants, after its pod was told to end.
// Nothing waits for its end but its event.
func TestAStreamOutlastsItsPod(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addSubscriber("all")
	// The pod may take as long to end as a request may take.
	m := n.serve(inferenceService{name: "lasting", predictor: "timeout: 300, minReplicas: 1, logger: {url: 'http://all." + n.name + "'}",
		container: "ports: [{name: h2c, containerPort: 8080}]"})
	id := uuid.NewString()
	stream, err := m.grpc().NewStream(metadata.AppendToOutgoingContext(t.Context(), "X-Request-Id", id), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		t.Fatal(err)
	}
	// queue-proxy takes half a minute before the agent gets SIGTERM.
	for i := range 90 {
		if i == 1 {
			n.kubectl("delete", "pod", m.pod(), "--wait=false")
		}
		if err := errors.Join(stream.SendMsg(wrapperspb.String("a question")), stream.RecvMsg(new(wrapperspb.StringValue))); err != nil {
			t.Fatalf("the stream was cut after %d seconds: %v", i, err)
		}
		time.Sleep(time.Second)
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	n.await("the event of the stream", func() error {
		for _, e := range n.events("all") {
			if e.Attribute("clientrequestid") == id && e.Kind() == "response" {
				return nil
			}
		}
		return errNone
	})
}

// TestCanary has canaryTrafficPercent divide the traffic between two Revisions, promote and roll back.
func TestCanary(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	m := n.serve(inferenceService{name: "canary", predictor: "logger: {}"})
	for _, step := range []struct{ predictor, traffic string }{
		{"canaryTrafficPercent: 20, ", "20% 80%"}, {"canaryTrafficPercent: 0, ", "0% 100%"}, {"", "100%"},
	} {
		n.serve(inferenceService{name: "canary", predictor: step.predictor + "logger: {}", container: "env: [{name: VERSION, value: '2'}]"})
		n.await("the traffic "+step.traffic, func() error {
			var parts []string
			targets, _, _ := unstructured.NestedSlice(m.get().Object, "status", "components", "predictor", "traffic")
			for _, target := range targets {
				percent, _, _ := unstructured.NestedInt64(target.(map[string]any), "percent")
				parts = append(parts, fmt.Sprintf("%d%%", percent))
			}
			if got := strings.Join(parts, " "); got != step.traffic {
				return fmt.Errorf("it is %s", got)
			}
			return nil
		})
		m.hasRevisions(2)
	}
}

// TestTransformer has a transformer respond for the whole InferenceService, and both components send their own
// events.
func TestTransformer(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addBroker()
	n.subscribe("all", "")
	predictor := n.serve(inferenceService{
		name: "transformed", annotations: "team: ai-platform, stage: pre", predictor: "logger: {metadataAnnotations: [team]}",
		spec: `transformer: {containers: [{image: "ko://transformer"}], logger: {metadataAnnotations: [stage]}}`,
	})
	transformer := *predictor
	transformer.service = "transformed-transformer-default"
	asked := map[string]agenttest.Event{"team": predictor.eventsAt("all")["request"], "stage": transformer.eventsAt("all")["request"]}
	n.expect(asked["team"], map[string]string{"component": "predictor", "team": "ai-platform", "stage": ""})
	n.expect(asked["stage"], map[string]string{"component": "transformer", "team": "", "stage": "pre"})
	// Without the transformer the predictor responds.
	n.kubectl("patch", "inferenceservices.serving.kubeflow.org", "transformed", "--type=json", `--patch=[{"op": "remove", "path": "/spec/transformer"}]`)
	n.kubectl("wait", "services.serving.knative.dev/"+transformer.service, "--for=delete", "--timeout=4m")
	predictor.awaitResponse()
	predictor.hasRevisions(1)
}

// TestDeletion leaves nothing of an InferenceService.
func TestDeletion(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.serve(inferenceService{name: "going", predictor: "logger: {}"})
	n.kubectl("delete", "inferenceservices.serving.kubeflow.org", "going")
	n.await("everything of it to be gone", func() error {
		if left := n.kubectl("get", "ksvc,revisions,pods", "--output=name"); left != "" {
			return errors.New(left)
		}
		return nil
	})
}
