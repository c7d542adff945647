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
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
	"github.com/sidenote-dev/sidenote/test/queueproxy"
)

var agentFlag = flag.String("agent", "", "path of the agent binary to test (default: build cmd/agent)")

// modelPortPattern extracts the port from the test model's log.
var modelPortPattern = regexp.MustCompile(`"address":"[^"]*:(\d+)"`)

// TestContract runs every step against the agent and against Sidenote's queue-proxy.
func TestContract(t *testing.T) {
	binDir := t.TempDir()
	packages := []string{"github.com/sidenote-dev/sidenote/test/test_images/model"}
	agentBinary := *agentFlag
	if agentBinary == "" {
		agentBinary = filepath.Join(binDir, "agent")
		packages = append(packages, "github.com/sidenote-dev/sidenote/cmd/agent")
	}
	buildBinaries(t, binDir, packages)
	modelURL := startModel(t, filepath.Join(binDir, "model"))

	t.Run("agent", func(t *testing.T) {
		testContract(t, modelURL, agenttest.Process(func(args []string) *exec.Cmd {
			cmd := exec.Command(agentBinary, args...)
			cmd.Env = append(os.Environ(), "K_REVISION="+agenttest.Revision)
			return cmd
		}))
	})

	t.Run("admin address", func(t *testing.T) { testAdminAddress(t, agentBinary, modelURL) })

	t.Run("queue-proxy", func(t *testing.T) {
		binary := filepath.Join(binDir, "queue-proxy")
		if err := queueproxy.Build(t.Context(), "../..", binary); err != nil {
			t.Fatal("failed to build queue-proxy:", err)
		}
		testContract(t, modelURL, agenttest.QueueProxy(binary, "shop/"+agenttest.Source))
	})
}

func testContract(t *testing.T, modelURL string, launch agenttest.Launcher) {
	sharedHarness := startAgent(t, launch, modelURL)

	// The enclosing subtest waits for the parallel steps, so they finish before the shared agent shuts down.
	t.Run("steps", func(t *testing.T) {
		for _, step := range Steps {
			t.Run(step.Row, func(t *testing.T) {
				t.Parallel()
				harness := sharedHarness
				if step.Settings != nil {
					harness = startAgent(t, launch, modelURL, step.Settings...)
				}
				env := &localEnvironment{harness: harness, client: agenttest.HTTP1Client(t)}
				step.Check(&Fixture{T: t, Environment: env})
			})
		}
	})

	t.Run("report", func(t *testing.T) { testReportEvent(t, sharedHarness) })
}

// testReportEvent shuts the agent down and checks the report that it sends.
func testReportEvent(t *testing.T, harness *agenttest.Harness) {
	harness.Terminate()
	harness.Wait()
	report := harness.Sink.WaitForKind("report")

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

// startAgent starts an agent with the custom attributes in Metadata and the identity that localEnvironment reports.
func startAgent(t *testing.T, launch agenttest.Launcher, modelURL string, settings ...string) *agenttest.Harness {
	t.Helper()
	args := []string{"--target=" + modelURL}
	for name, value := range Metadata {
		args = append(args, "--metadata="+name+"="+value)
	}
	return agenttest.NewHarness(t, launch,
		agenttest.WithArgs(args...),
		agenttest.WithSettings(settings...),
		agenttest.WithSettings("inferenceService: my-model", "namespace: shop", "component: predictor"),
	)
}

// localEnvironment implements Environment for an agent or queue-proxy process on loopback.
type localEnvironment struct {
	harness *agenttest.Harness
	client  *http.Client
}

func (e *localEnvironment) URL() string                 { return e.harness.URL }
func (e *localEnvironment) Client() *http.Client        { return e.client }
func (e *localEnvironment) Received() []agenttest.Event { return e.harness.Sink.Events() }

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
