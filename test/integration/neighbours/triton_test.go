//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// tritonRequest is a request to triton_stream_model.py, and the number of responses that the client waits for.
type tritonRequest struct {
	Model, ID, Text string
	Responses       int
}

func decoupled(id, text string, responses int) tritonRequest {
	return tritonRequest{Model: "decoupled", ID: id, Text: text, Responses: responses}
}

func ordinary(id, text string) tritonRequest {
	return tritonRequest{Model: "ordinary", ID: id, Text: text, Responses: 1}
}

func unknownModel(id string) tritonRequest {
	return tritonRequest{Model: "absent", ID: id, Text: "x", Responses: 1}
}

// tritonCall is what triton_client.py does on one connection. The zero values are the defaults of tritonclient.
type tritonCall struct {
	Address  string
	Requests []tritonRequest
	// Unary is "grpc" or "http" for separate calls instead of ModelStreamInfer.
	Unary       string
	Compression string
	Headers     map[string]string

	AsksForFinal, IsPipelined, Cancels bool

	// wantOpen are the completed rows while the stream is open, and wantClosed those that its end adds, in the form of
	// describeTritonRow.
	wantOpen, wantClosed []string
}

const (
	modelError   = "cannot say that (gRPC UNKNOWN)"
	unknownError = "absent x: Request for unknown model: 'absent' is not found (gRPC UNKNOWN)"
)

var tritonCalls = map[string]tritonCall{
	"ordinary with the defaults": {
		Requests: []tritonRequest{ordinary("", "a"), ordinary("", "fail"), unknownModel(""), ordinary("", "b")},
		wantOpen: []string{"ordinary a: A", "ordinary fail: " + modelError, unknownError, "ordinary b: B"},
	},
	"ordinary, pipelined without IDs": {
		Requests:    []tritonRequest{ordinary("", "slow"), ordinary("", "a"), ordinary("", "fail"), ordinary("", "b")},
		IsPipelined: true,
		wantOpen:    []string{"ordinary slow: SLOW", "ordinary a: A", "ordinary fail: " + modelError, "ordinary b: B"},
	},
	"ordinary, pipelined with IDs and gzip": {
		Requests:    []tritonRequest{ordinary("1", "slow"), unknownModel("2"), ordinary("3", compressible)},
		IsPipelined: true, AsksForFinal: true, Compression: "gzip",
		wantOpen: []string{"ordinary slow: SLOW", unknownError, compressibleRow},
	},
	"decoupled with the defaults": {
		Requests:   []tritonRequest{decoupled("", "mar|ta", 2)},
		wantClosed: []string{"decoupled mar|ta: MARTA"},
	},
	"decoupled twice with the defaults": {
		Requests: []tritonRequest{decoupled("", "a|b", 2), decoupled("", "c|d", 2)},
		// Nothing says that the first answer has ended.
		wantOpen:   []string{"decoupled a|b: AB (pairing)", "decoupled c|d:  (pairing)"},
		wantClosed: []string{"decoupled : CD (pairing)"},
	},
	"decoupled with the final flag": {
		Requests: []tritonRequest{
			decoupled("", "a|b", 3), decoupled("", "c|fail", 2), decoupled("", "fail", 1), unknownModel(""),
			decoupled("", "d", 2),
		},
		AsksForFinal: true,
		wantOpen: []string{
			"decoupled a|b: AB", "decoupled c|fail: C\n" + modelError, "decoupled fail: " + modelError, unknownError,
			"decoupled d: D",
		},
	},
	"decoupled, pipelined with IDs": {
		Requests:    []tritonRequest{decoupled("1", "a|slow|b", 3), decoupled("2", "c|d", 2), decoupled("3", "e|fail", 2)},
		IsPipelined: true,
		wantOpen:    []string{"decoupled e|fail: E\n" + modelError},
		wantClosed:  []string{"decoupled a|slow|b: ASLOWB", "decoupled c|d: CD"},
	},
	"decoupled, pipelined without IDs": {
		Requests:    []tritonRequest{decoupled("", "slow", 1), decoupled("", "fail", 1)},
		IsPipelined: true,
		wantOpen: []string{
			"decoupled slow:  (pairing)", "decoupled fail:  (pairing)", "decoupled : " + modelError + " (pairing)",
		},
		wantClosed: []string{"decoupled : SLOW (pairing)"},
	},
	"decoupled, pipelined with IDs, the final flag and deflate": {
		Requests: []tritonRequest{
			decoupled("1", "a|slow|b", 4), decoupled("2", compressible, 2), decoupled("3", "c|d", 3),
		},
		IsPipelined: true, AsksForFinal: true, Compression: "deflate",
		wantOpen: []string{
			"decoupled a|slow|b: ASLOWB", strings.Replace(compressibleRow, "ordinary", "decoupled", 1), "decoupled c|d: CD",
		},
	},
	"triton_grpc_error": {
		Requests: []tritonRequest{ordinary("1", "a"), decoupled("2", "b|slow|fail", 3)},
		Headers:  map[string]string{"triton_grpc_error": "true"},
		wantOpen: []string{"ordinary a: A", "decoupled b|slow|fail: BSLOW\ncannot say that (gRPC INTERNAL)"},
	},
	"cancel after complete answers": {
		Requests:     []tritonRequest{ordinary("", "a"), decoupled("", "b|c", 3)},
		AsksForFinal: true, Cancels: true,
		wantOpen: []string{"ordinary a: A", "decoupled b|c: BC"},
	},
	"cancel with the defaults": {
		Requests:   []tritonRequest{decoupled("", "a|b", 2)},
		Cancels:    true,
		wantClosed: []string{"decoupled a|b: AB"},
	},
	"cancel within an answer": {
		Requests:     []tritonRequest{decoupled("1", "a|hang", 1)},
		AsksForFinal: true, Cancels: true,
		wantClosed: []string{"decoupled a|hang: A (failed)"},
	},
	"ModelInfer with deflate": {
		Requests: []tritonRequest{ordinary("", compressible), ordinary("", "fail")},
		Unary:    "grpc", Compression: "deflate",
		wantOpen: []string{compressibleRow, "ordinary fail: cannot say that (gRPC INTERNAL)"},
	},
	"HTTP with deflate": {
		Requests: []tritonRequest{ordinary("", compressible)},
		Unary:    "http", Compression: "deflate",
		wantOpen: []string{compressibleRow},
	},
}

// gRPC sends a message uncompressed unless compression makes it smaller.
var (
	compressible    = strings.Repeat("la", 100)
	compressibleRow = "ordinary " + compressible + ": " + strings.ToUpper(compressible)
)

// TestTritonCalls makes each call with Triton's own client, directly and through the agent.
func TestTritonCalls(t *testing.T) {
	python := requireInstalled(t, "triton/bin/python")
	sidenoteBinary := buildBinary(t, "sidenote")
	server := startProcess(t, python, "-B", "triton_stream_server.py", t.TempDir())
	grpcURL, httpURL := server.waitForOutput(t, `gRPC: (\S+)`), server.waitForOutput(t, `HTTP: (\S+)`)
	agenttest.Eventually(t, "Triton to be ready", func() bool {
		response, err := http.Get(httpURL + "/v2/health/ready")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})

	for name, call := range tritonCalls {
		t.Run(name, func(t *testing.T) {
			modelURL := grpcURL
			if call.Unary == "http" {
				modelURL = httpURL
			}
			dev := startDev(t, sidenoteBinary, modelURL)
			client := startTritonClient(t, python)

			direct := client.run(t, modelURL, call, func() {})
			proxied := client.run(t, dev.agentURL, call, func() { assertTritonRows(t, dev, call.wantOpen) })
			if !slices.Equal(proxied, direct) {
				t.Errorf("got results through the agent:\n%q\nwant:\n%q", proxied, direct)
			}
			assertTritonRows(t, dev, slices.Concat(call.wantOpen, call.wantClosed))
		})
	}
}

// tritonClient is a running triton_client.py.
type tritonClient struct {
	calls   io.Writer
	results *json.Decoder
}

func startTritonClient(t *testing.T, python string) tritonClient {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), python, "-B", "triton_client.py")
	cmd.Stderr = os.Stderr
	stdin, stdinErr := cmd.StdinPipe()
	stdout, stdoutErr := cmd.StdoutPipe()
	if err := errors.Join(stdinErr, stdoutErr, cmd.Start()); err != nil {
		t.Fatalf("start the client: %v", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	return tritonClient{calls: stdin, results: json.NewDecoder(stdout)}
}

// run makes a call and returns its results. It calls whileOpen before the client ends the stream.
func (c tritonClient) run(t *testing.T, url string, call tritonCall, whileOpen func()) []string {
	t.Helper()
	call.Address = strings.TrimPrefix(url, "http://")
	var results, lateResults []string
	if err := errors.Join(json.NewEncoder(c.calls).Encode(call), c.results.Decode(&results)); err != nil {
		t.Fatalf("make the call: %v", err)
	}
	whileOpen()
	_, err := io.WriteString(c.calls, "\n")
	if err := errors.Join(err, c.results.Decode(&lateResults)); err != nil {
		t.Fatalf("end the call: %v", err)
	}

	isDecoupled := func(request tritonRequest) bool { return request.Model == "decoupled" }
	if call.IsPipelined && slices.ContainsFunc(call.Requests, isDecoupled) {
		slices.Sort(results) // They overtake each other.
	}
	return append(results, lateResults...)
}

func assertTritonRows(t *testing.T, dev *devSession, want []string) {
	t.Helper()
	var got []string
	for _, row := range dev.waitForRows(t, len(want)) {
		got = append(got, describeTritonRow(&row))
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("got rows:\n%q\nwant:\n%q", got, want)
	}
}

// textTensor matches the readable form of a message with one text.
var textTensor = regexp.MustCompile(`^{.*"data":\["(.*)"\]}\]}`)

// describeTritonRow returns "MODEL INPUT: OUTPUT", followed by the failure and the column unsplit in parentheses.
func describeTritonRow(x *table.Exchange) string {
	input, output := textTensor.ReplaceAllString(x.Input, "$1"), textTensor.ReplaceAllString(x.Output, "$1")
	description := fmt.Sprintf("%s %s: %s", x.Model, input, output)
	if x.HasFailed() {
		description += " (" + cmp.Or(x.GRPCError(), "failed") + ")"
	}
	if x.Unsplit != "" {
		description += " (" + x.Unsplit + ")"
	}
	return description
}
