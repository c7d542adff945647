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

	"github.com/sidenote-dev/sidenote/test/agenttest"
	"github.com/sidenote-dev/sidenote/test/queueproxy"
)

var agentBinary = flag.String("agent", "", "the agent's binary; without it the agent of this tree is built")

// readContract returns the part of the page that says what events have.
func readContract(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/reference/events.md")
	if err != nil {
		t.Fatal(err)
	}
	contract, _, found := strings.Cut(string(text), "\n## Delivery\n")
	if !found {
		t.Fatal("the page has no section about delivery")
	}
	return contract
}

func TestEveryRowHasAStep(t *testing.T) {
	rows := Rows(readContract(t))
	checked := []string{"report"}
	for _, step := range Steps {
		checked = append(checked, step.Row)
	}
	slices.Sort(rows)
	slices.Sort(checked)
	if !slices.Equal(rows, checked) {
		t.Errorf("the contract has the rows\n%q, and there are steps for\n%q", rows, checked)
	}
}

// TestTheExamplesAreEvents of the contract: with the attributes that it names, and no other.
func TestTheExamplesAreEvents(t *testing.T) {
	text := readContract(t)
	known := strings.Join(Rows(text), ", ") + ", specversion, type, data, data_base64, team"
	examples := regexp.MustCompile("(?m)^{\"specversion.*}$").FindAllString(text, -1)
	if len(examples) != 4 {
		t.Fatalf("there are %d examples, want one of each type", len(examples))
	}
	for _, example := range examples {
		var event map[string]any
		if err := json.Unmarshal([]byte(example), &event); err != nil {
			t.Fatalf("%s: %v", example, err)
		}
		for name := range event {
			if !slices.Contains(strings.Split(known, ", "), name) {
				t.Errorf("the contract doesn't name %s", name)
			}
		}
	}
}

// TestContract runs every step against both programs that make events.
func TestContract(t *testing.T) {
	directory := t.TempDir()
	packages := []string{"github.com/sidenote-dev/sidenote/test/test_images/model"}
	if *agentBinary == "" {
		*agentBinary = filepath.Join(directory, "agent")
		packages = append(packages, "github.com/sidenote-dev/sidenote/cmd/agent")
	}
	build := exec.Command("go", append([]string{"build", "-o", directory}, packages...)...)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the agent and the model: %v\n%s", err, output)
	}
	model := startModel(t, filepath.Join(directory, "model"))
	t.Run("agent", func(t *testing.T) {
		testContract(t, model, agenttest.Process(func(line []string) *exec.Cmd {
			command := exec.Command(*agentBinary, line...)
			command.Env = append(os.Environ(), "K_REVISION="+agenttest.Revision)
			return command
		}))
	})
	t.Run("queue-proxy", func(t *testing.T) {
		binary := filepath.Join(directory, "queue-proxy")
		if err := queueproxy.Build(t.Context(), "../..", binary); err != nil {
			t.Fatal(err)
		}
		testContract(t, model, agenttest.QueueProxy(binary, "shop/"+agenttest.Source))
	})
}

func testContract(t *testing.T, model string, launch agenttest.Launcher) {
	shared := startAgent(t, launch, model)
	t.Run("steps", func(t *testing.T) {
		for _, step := range Steps {
			t.Run(step.Row, func(t *testing.T) {
				t.Parallel()
				at := shared
				if step.Settings != nil {
					at = startAgent(t, launch, model, step.Settings...)
				}
				step.Check(&Fixture{T: t, Environment: &process{at, agenttest.HTTP1Client(t)}})
			})
		}
	})
	t.Run("report", func(t *testing.T) {
		shared.Terminate()
		shared.Wait()
		report := shared.Sink.WaitForKind("report")
		var counts struct {
			Numbered, Sent, Pending uint64
			Lost, Filtered          map[string]uint64
		}
		if err := json.Unmarshal(report.Data(), &counts); err != nil || counts.Numbered == 0 || counts.Numbered != counts.Sent || report.Attribute("team") != "" {
			t.Errorf("%v: %v", err, report)
		}
		if number := fmt.Sprintf("%012d", counts.Numbered+1); report.Attribute("agentsequence") != number {
			t.Errorf("the report has the number %s, want %s", report.Attribute("agentsequence"), number)
		}
	})
}

// startModel runs the test model until the test ends, and returns its URL.
func startModel(t *testing.T, binary string) string {
	t.Helper()
	log := new(agenttest.SyncBuffer)
	command := exec.Command(binary)
	command.Env = append(os.Environ(), "PORT=0")
	command.Stdout, command.Stderr = log, log
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	})
	address := regexp.MustCompile(`"address":"[^"]*:(\d+)"`)
	agenttest.Eventually(t, "the model is loaded", func() bool { return strings.Contains(log.String(), `"loaded"`) })
	return "http://127.0.0.1:" + address.FindStringSubmatch(log.String())[1]
}

func startAgent(t *testing.T, launch agenttest.Launcher, model string, settings ...string) *agenttest.Harness {
	t.Helper()
	line := []string{"--target=" + model}
	for name, value := range Metadata {
		line = append(line, "--metadata="+name+"="+value)
	}
	settings = append(settings, "inferenceService: my-model", "namespace: shop", "component: predictor")
	return agenttest.NewHarness(t, launch, agenttest.WithArgs(line...), agenttest.WithSettings(settings...))
}

// process is a place at an agent's process.
type process struct {
	rig    *agenttest.Harness
	client *http.Client
}

func (p *process) URL() string                 { return p.rig.URL }
func (p *process) Client() *http.Client        { return p.client }
func (p *process) Received() []agenttest.Event { return p.rig.Sink.Events() }
func (p *process) Identity() map[string]string {
	return map[string]string{
		"source": agenttest.Source, "inferenceservicename": "my-model", "namespace": "shop", "component": "predictor", "revision": agenttest.Revision,
	}
}

func (p *process) Await(t T, what string, check func() error) {
	agenttest.Eventually(t.(testing.TB), what, func() bool { return check() == nil })
}
