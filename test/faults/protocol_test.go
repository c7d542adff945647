//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bufio"
	"encoding/xml"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// buildProtocolTools builds h2spec and the gRPC interoperability tool into binDir, once. They are pinned in a separate
// module, third_party/wire, because nothing else needs their dependencies.
var buildProtocolTools = sync.OnceValue(func() error {
	cmd := exec.Command("go", "build", "-o", binDir+string(filepath.Separator),
		"./grpc-interop", "github.com/summerwind/h2spec/cmd/h2spec")
	cmd.Dir = filepath.Join("..", "..", "third_party", "wire")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build protocol test tools: %w\n%s", err, output)
	}
	return nil
})

// protocolTool returns the path of a binary built by buildProtocolTools.
func protocolTool(t *testing.T, name string) string {
	t.Helper()
	if err := buildProtocolTools(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(binDir, name)
}

const (
	h2specTimeout      = 2 * time.Second
	h2specRetryTimeout = 30 * time.Second
	// minH2specCases guards against a full run that silently skips most cases.
	minH2specCases = 100

	// racyH2specCase depends on how quickly the server responds, with or without the agent. The case opens streams one
	// by one to exceed the concurrency limit, while the earlier streams are already completing.
	racyH2specCase = "http2/5.1.2 Sends HEADERS frames that causes their advertised " +
		"concurrent stream limit to be exceeded"
)

// TestHTTP2Conformance checks that the agent passes every h2spec case that the model's own server passes.
func TestHTTP2Conformance(t *testing.T) {
	t.Parallel()
	h2spec := protocolTool(t, "h2spec")
	h := newHarness(t)

	var modelFailures, agentFailures map[string]string
	var wg sync.WaitGroup
	wg.Go(func() { modelFailures = runH2spec(t, h2spec, h.Model.Address, h2specTimeout) })
	wg.Go(func() { agentFailures = runH2spec(t, h2spec, h.Address(), h2specTimeout) })
	wg.Wait()
	t.Logf("%d cases fail against the model, and %d through the agent: %q",
		len(modelFailures), len(agentFailures), slices.Sorted(maps.Keys(agentFailures)))

	for name := range agentFailures {
		if _, modelFails := modelFailures[name]; modelFails || name == racyH2specCase {
			continue
		}
		// The case may only have timed out on a busy machine, so retry its section with a longer timeout.
		section, _, _ := strings.Cut(name, " ")
		retryFailures := runH2spec(t, h2spec, h.Address(), h2specRetryTimeout, section)
		if message, ok := retryFailures[name]; ok {
			t.Errorf("%s: %s", name, message)
		}
	}

	if h.Exited() {
		t.Error("the agent exited unexpectedly")
	}
	checkInvariants(t, h.observeAfterRequests(), statsAddUp)
}

// junitReport is the part of h2spec's JUnit XML report that the test uses.
type junitReport struct {
	Suites []struct {
		Package string `xml:"package,attr"`
		Cases   []struct {
			ClassName string  `xml:"classname,attr"`
			Failure   *string `xml:"failure"`
			Error     *string `xml:"error"`
		} `xml:"testcase"`
	} `xml:"testsuite"`
}

// failures maps "<section> <description>" of each failed case to its message. It also returns the total case count.
func (r junitReport) failures() (failures map[string]string, caseCount int) {
	failures = make(map[string]string)
	for _, suite := range r.Suites {
		caseCount += len(suite.Cases)
		for _, testCase := range suite.Cases {
			for _, message := range []*string{testCase.Failure, testCase.Error} {
				if message != nil {
					failures[suite.Package+" "+testCase.ClassName] = *message
				}
			}
		}
	}
	return failures, caseCount
}

// runH2spec runs the given sections, or all of them, against address and returns the failures. timeout applies to each
// case. runH2spec can be called from any goroutine.
func runH2spec(t *testing.T, h2spec, address string, timeout time.Duration, sections ...string) map[string]string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Error(err)
		return nil
	}
	reportPath := filepath.Join(t.TempDir(), "report.xml")
	args := []string{
		"--strict",
		"--host=" + host,
		"--port=" + port,
		fmt.Sprintf("--timeout=%.0f", timeout.Seconds()),
		"--path=" + predictPath,
		"--junit-report=" + reportPath,
	}

	// h2spec exits with an error whenever a case fails, so runErr matters only if there is no report.
	output, runErr := exec.Command(h2spec, append(args, sections...)...).CombinedOutput()
	reportXML, err := os.ReadFile(reportPath)
	if err != nil {
		t.Errorf("failed to read the h2spec report: %v (h2spec: %v)\n%s", err, runErr, output)
		return nil
	}
	var report junitReport
	if err := xml.Unmarshal(reportXML, &report); err != nil {
		t.Error("failed to parse the h2spec report:", err)
		return nil
	}

	failures, caseCount := report.failures()
	minCases := 1
	if len(sections) == 0 {
		minCases = minH2specCases
	}
	if caseCount < minCases {
		t.Errorf("got %d h2spec cases, want at least %d:\n%s", caseCount, minCases, output)
	}
	return failures
}

// grpcInteropCases are the cases in grpc/doc/interop-test-descriptions.md that need no credentials.
var grpcInteropCases = []string{
	"empty_unary",
	"large_unary",
	"client_streaming",
	"server_streaming",
	"ping_pong",
	"empty_stream",
	grpcDeadlineCase,
	"cancel_after_begin",
	"cancel_after_first_response",
	"custom_metadata",
	"status_code_and_message",
	"special_status_message",
	"unimplemented_method",
	"unimplemented_service",
}

// In grpcDeadlineCase the deadlines of the client and the server expire at the same time. If the server's deadline
// fires first, the server resets the stream with CANCEL. queue-proxy cannot forward that code, because net/http resets
// streams only with INTERNAL_ERROR. The test therefore tolerates grpcInternalReset there.
const (
	grpcDeadlineCase  = "timeout_on_sleeping_server"
	grpcInternalReset = "RST_STREAM with error code: INTERNAL_ERROR"
)

// TestGRPCInteroperability runs gRPC's interoperability tests through the agent and through queue-proxy.
func TestGRPCInteroperability(t *testing.T) {
	runForEachBinary(t, func(t *testing.T, _ *rand.Rand, withBinary option) {
		interop := protocolTool(t, "grpc-interop")
		h := newHarness(t, withBinary, withArgs("--target=http://"+startInteropServer(t, interop)))

		isQueueProxy := strings.HasSuffix(t.Name(), "/queue-proxy")
		for _, name := range grpcInteropCases {
			output, err := exec.Command(interop, h.Address(), name).CombinedOutput()
			if isQueueProxy && name == grpcDeadlineCase && strings.Contains(string(output), grpcInternalReset) {
				continue
			}
			if err != nil || !strings.Contains(string(output), name+" passed") {
				t.Errorf("%s failed: %v\n%s", name, err, output)
			}
		}

		obs := h.observeWhenIdle()
		checkInvariants(t, obs, statsAddUp)
		if totalLost(obs.stats) != 0 || obs.stats.Sent == 0 {
			t.Errorf("got statistics %+v, want some events sent and none lost", obs.stats)
		}
	})
}

// startInteropServer runs the gRPC interoperability server until the test finishes, and returns its host:port.
func startInteropServer(t *testing.T, binary string) string {
	t.Helper()
	cmd := exec.Command(binary, "serve")
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal("failed to start the interoperability server:", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	firstLine, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal("failed to read the interoperability server's address:", err)
	}
	return strings.TrimSpace(firstLine)
}
