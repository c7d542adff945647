/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var agentFlag = flag.String("agent", "", "path of the agent binary to test (default: build cmd/agent)")

// modelPortPattern extracts the port from the test model's log.
var modelPortPattern = regexp.MustCompile(`"address":"[^"]*:(\d+)"`)

// Filter is the exact filter of a Trigger: the values that an event's attributes must have. An empty Filter matches
// every event.
type Filter map[string]string

// Subscribers are the receiving end of an agent's events.
type Subscribers struct {
	// SinkURL is where the agent must send its events.
	SinkURL string
	// ReceivedBy returns the events that have passed the filter with the given index so far.
	ReceivedBy func(trigger int) []agenttest.Event
}

// Router sets up the path from an agent to one subscriber for each filter, until the test finishes.
type Router func(t testing.TB, filters []Filter) Subscribers

// DirectSink is the Router without a Broker. It applies the filters to the attributes as the sink decoded them,
// which is what a Broker's ingress would see.
func DirectSink(t testing.TB, filters []Filter) Subscribers {
	sink := agenttest.NewSink(t)
	receivedBy := func(trigger int) []agenttest.Event {
		return slices.DeleteFunc(sink.Events(), func(event agenttest.Event) bool {
			return !filters[trigger].matches(func(name string) string { return rawAttributeValue(event, name) })
		})
	}
	return Subscribers{SinkURL: sink.URL, ReceivedBy: receivedBy}
}

func (f Filter) matches(attribute func(name string) string) bool {
	for name, want := range f {
		if attribute(name) != want {
			return false
		}
	}
	return true
}

// Local runs the suite against processes on loopback.
type Local struct {
	// ModelURL is the base URL of a running test/test_images/model.
	ModelURL string
	// AgentBinary is the path of the agent, which Launch starts by default.
	AgentBinary string
	Launch      agenttest.Launcher
	Route       Router
}

// NewLocal builds the agent and the test model, and runs the model until the test finishes.
func NewLocal(t *testing.T, route Router) Local {
	t.Helper()
	return newLocalIn(t, t.TempDir(), route)
}

// newLocalIn is like NewLocal, but keeps the binaries in binDir. go build does not link a binary that is already there.
func newLocalIn(t *testing.T, binDir string, route Router) Local {
	t.Helper()
	packages := []string{"github.com/sidenote-dev/sidenote/test/test_images/model"}
	agentBinary := *agentFlag
	if agentBinary == "" {
		agentBinary = filepath.Join(binDir, "agent")
		packages = append(packages, "github.com/sidenote-dev/sidenote/cmd/agent")
	}
	buildBinaries(t, binDir, packages)

	launch := agenttest.Process(func(args []string) *exec.Cmd {
		cmd := exec.Command(agentBinary, args...)
		cmd.Env = append(os.Environ(), "K_REVISION="+agenttest.Revision)
		return cmd
	})
	modelURL := startModel(t, filepath.Join(binDir, "model"))
	return Local{ModelURL: modelURL, AgentBinary: agentBinary, Launch: launch, Route: route}
}

// RunSteps runs each of the Steps as a subtest, and then checks the report event.
func (l Local) RunSteps(t *testing.T) {
	matchAll := []Filter{{}}
	sharedEnv := l.startAgent(t, Metadata, matchAll)

	t.Run("steps", func(t *testing.T) {
		for _, step := range Steps {
			t.Run(step.Row, func(t *testing.T) {
				// Steps take turns on the shared agent, because two oversized bodies can fill the buffer of queue-proxy.
				if step.BinaryMode || step.Settings != nil {
					t.Parallel()
				}
				env := sharedEnv
				switch {
				case step.BinaryMode:
					env = l.startAgent(t, nil, matchAll, step.Settings...)
				case step.Settings != nil:
					env = l.startAgent(t, Metadata, matchAll, step.Settings...)
				}
				step.Check(&Fixture{T: t, Environment: env})
			})
		}
	})

	t.Run("report", func(t *testing.T) { checkReportEvent(t, sharedEnv) })
}

// RunRoundTrip runs the RoundTrip property test.
func (l Local) RunRoundTrip(t *testing.T) {
	deploy := func(t *testing.T, deployment Deployment) RoutedEnvironment {
		// JSON is valid YAML.
		headers, _ := json.Marshal(deployment.Headers)
		fields, _ := json.Marshal(deployment.Fields)
		settings := []string{"headers: " + string(headers), "fields: " + string(fields)}
		return l.startAgent(t, deployment.Annotations, deployment.Filters, settings...)
	}
	rounds := 8
	if testing.Short() {
		rounds = 4
	}
	RoundTrip{Rounds: rounds, Deploy: deploy, RawPaths: true}.Run(t)
}

// checkReportEvent shuts the agent down and checks the report that it sends.
func checkReportEvent(t *testing.T, env *localEnvironment) {
	env.agent.Terminate()
	env.agent.Wait()

	var report agenttest.Event
	agenttest.Eventually(t, "the subscriber has received the final report", func() bool {
		for _, event := range env.Received() {
			// A slow run also has periodic reports, which can count an event that is still pending.
			var data struct{ Final bool }
			if event.Kind() == "report" && json.Unmarshal(event.Data(), &data) == nil && data.Final {
				report = event
				return true
			}
		}
		return false
	})

	var stats struct {
		Numbered uint64
		Sent     uint64
		Pending  uint64
		Lost     map[string]uint64
		Filtered map[string]uint64
	}
	if err := json.Unmarshal(report.Data(), &stats); err != nil {
		t.Fatalf("failed to decode report %s: %v", report.Data(), err)
	}
	if stats.Numbered == 0 || stats.Numbered != stats.Sent {
		t.Errorf("got report %s, want numbered > 0 and sent = numbered", report.Data())
	}

	if got := report.Attribute("team"); got != "" {
		t.Errorf("got team %q, want no custom attributes on a report", got)
	}
	wantSequence := fmt.Sprintf("%012d", stats.Numbered+1)
	if got := report.Attribute("agentsequence"); got != wantSequence {
		t.Errorf("agentsequence: got %s, want %s", got, wantSequence)
	}
}

func buildBinaries(t *testing.T, outputDir string, packages []string) {
	t.Helper()
	cmd := exec.Command("go", append([]string{"build", "-o", outputDir}, packages...)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("failed to build %v: %v\n%s", packages, err, output)
	}
}

// startModel runs the test model until the test finishes, and returns its URL.
func startModel(t *testing.T, binary string) string {
	t.Helper()
	logs := new(agenttest.SyncBuffer)
	cmd := exec.Command(binary)
	cmd.Env = append(os.Environ(), "PORT=0")
	cmd.Stdout = logs
	cmd.Stderr = logs
	if err := cmd.Start(); err != nil {
		t.Fatal("failed to start the model:", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	agenttest.Eventually(t, "the model is loaded", func() bool { return strings.Contains(logs.String(), `"loaded"`) })
	return "http://127.0.0.1:" + modelPortPattern.FindStringSubmatch(logs.String())[1]
}

// startAgent starts an agent with the given custom attributes and the identity that localEnvironment reports.
func (l Local) startAgent(
	t *testing.T, metadata map[string]string, filters []Filter, settings ...string,
) *localEnvironment {
	t.Helper()
	subscribers := l.Route(t, filters)
	args := []string{"--target=" + l.ModelURL, "--sink=" + subscribers.SinkURL}
	for name, value := range metadata {
		args = append(args, "--metadata="+name+"="+value)
	}
	harness := agenttest.NewHarness(t, l.Launch,
		agenttest.WithArgs(args...),
		agenttest.WithSettings(settings...),
		agenttest.WithSettings("inferenceService: my-model", "namespace: shop", "component: predictor"),
	)
	return &localEnvironment{agent: harness.Agent, subscribers: subscribers, client: agenttest.HTTP1Client(t)}
}

// localEnvironment implements RoutedEnvironment for an agent or queue-proxy process on loopback.
type localEnvironment struct {
	agent *agenttest.Agent
	// The first of the subscribers receives every event.
	subscribers Subscribers
	client      *http.Client
}

func (e *localEnvironment) URL() string                 { return e.agent.URL }
func (e *localEnvironment) Client() *http.Client        { return e.client }
func (e *localEnvironment) Received() []agenttest.Event { return e.subscribers.ReceivedBy(0) }

func (e *localEnvironment) ReceivedBy(trigger int) []agenttest.Event {
	return e.subscribers.ReceivedBy(trigger)
}

func (e *localEnvironment) Await(t T, description string, check func() error) {
	agenttest.Eventually(t.(testing.TB), description, func() bool { return check() == nil })
}

func (e *localEnvironment) Identity() map[string]string {
	return map[string]string{
		"source":               agenttest.Source,
		"inferenceservicename": "my-model",
		"namespace":            "shop",
		"component":            "predictor",
		"revision":             agenttest.Revision,
	}
}
