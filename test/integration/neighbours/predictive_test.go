//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

const (
	predictiveGuide   = "../../../docs/table/recipes.md"
	predictiveSamples = "../../../samples/predictive"

	// Each run of send.py sends this many.
	requestsPerRun = 100
	rowsPerRun     = 1000

	tumorFeatures = "radius,texture,perimeter,area,smoothness,compactness,concavity,concave_points,symmetry," +
		"fractal_dimension"
)

// brokenFeatures are those that "send.py --broken" breaks.
var brokenFeatures = map[string]drift.Reason{
	"radius":    drift.ReasonShifted,
	"texture":   drift.ReasonShifted,
	"concavity": drift.ReasonStuck,
	"area":      drift.ReasonMissing,
}

// TestPredictiveGuide follows docs/table/recipes.md with the files in samples/predictive, for each server
// and protocol.
func TestPredictiveGuide(t *testing.T) {
	requireInstallDir(t)
	sidenoteBinary := buildBinary(t, "sidenote")

	t.Run("KServe", func(t *testing.T) {
		python := requireInstalled(t, "kserve/bin/python")
		url := startPythonServer(t, python, "-B", predictiveSample(t, "serve_kserve.py"), "--port=0")
		waitForTumorModel(t, url)

		t.Run("V1", func(t *testing.T) {
			dev := startDev(t, sidenoteBinary, url, "--metadata", "featurenames="+tumorFeatures)
			followPredictiveGuide(t, dev, python, "v1")
		})
		t.Run("V2", func(t *testing.T) {
			followPredictiveGuide(t, startDev(t, sidenoteBinary, url), python, "v2")
		})
	})

	t.Run("MLServer", func(t *testing.T) {
		python := requireInstalled(t, "mlserver/bin/python")
		restURL, grpcURL := startTumorMLServer(t, python)

		t.Run("REST", func(t *testing.T) {
			followPredictiveGuide(t, startDev(t, sidenoteBinary, restURL), python, "v2")
		})
		t.Run("gRPC", func(t *testing.T) {
			followPredictiveGuide(t, startDev(t, sidenoteBinary, grpcURL), python, "grpc")
		})
	})
}

func followPredictiveGuide(t *testing.T, dev *devSession, clientPython, protocol string) {
	reader := &guideReader{dev: dev, dir: t.TempDir()}
	// send returns a time between the previous run and this one.
	send := func(args ...string) string {
		start := time.Now().Format(time.RFC3339Nano)
		common := []string{
			"-B", predictiveSample(t, "send.py"),
			"--address", strings.TrimPrefix(dev.agentURL, "http://"), "--protocol", protocol,
		}
		reader.run(t, 0, clientPython, append(common, args...)...)
		return start
	}
	first, second, release := send(), send("--seed=1"), send("--broken")
	dev.waitForRows(t, 3*requestsPerRun)

	t.Run("normal against normal", func(t *testing.T) {
		reader.assertDrift(t, nil, "--reference-since", first, "--since", second, "--until", release)
	})
	t.Run("broken against normal", func(t *testing.T) {
		reader.assertDrift(t, brokenFeatures, "--reference-since", first, "--since", release)
	})

	t.Run("training set", func(t *testing.T) {
		python := requireInstalled(t, "evidently/bin/python")
		reader.run(t, 0, python, "-B", predictiveSample(t, "model.py"))
		reader.assertDrift(t, nil, "--reference", "train.parquet", "--since", second, "--until", release)
		reader.assertDrift(t, brokenFeatures, "--reference", "train.parquet", "--since", release)
	})

	t.Run("export", func(t *testing.T) {
		python := requireInstalled(t, "evidently/bin/python")
		reader.sidenote(t, 0, "export", "--labels", "labels.csv", "--output", "rows.parquet")
		reader.sidenote(t, 0, "export", "--since", release, "--output", "broken.parquet")

		reader.assertAccuracy(t, python, guideExample(t, predictiveGuide, "import duckdb"))
		reader.assertEvidentlyReport(t, python, guideExample(t, predictiveGuide, "from evidently"))
	})
}

// guideReader runs commands as a reader of the guide does.
type guideReader struct {
	dev *devSession
	// dir is the working directory.
	dir string
}

// run returns the stdout of a program, which must exit with wantStatus.
func (r *guideReader) run(t *testing.T, wantStatus int, program string, args ...string) []byte {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), noTelemetry)
	cmd.Stderr = &stderr

	output, err := cmd.Output()
	if _, hasExited := errors.AsType[*exec.ExitError](err); err != nil && !hasExited {
		t.Fatalf("%s: %v", cmd, err)
	}
	if got := cmd.ProcessState.ExitCode(); got != wantStatus {
		t.Fatalf("%s: got exit status %d, want %d\n%s%s", cmd, got, wantStatus, output, &stderr)
	}
	return output
}

func (r *guideReader) sidenote(t *testing.T, wantStatus int, args ...string) []byte {
	t.Helper()
	return r.run(t, wantStatus, r.dev.sidenoteBinary, append(args, "--from", r.dev.uiURL)...)
}

// assertDrift runs "sidenote drift", which must compare all features, and name exactly the wanted ones.
func (r *guideReader) assertDrift(t *testing.T, want map[string]drift.Reason, args ...string) {
	t.Helper()
	wantStatus := min(len(want), 1)
	output := r.sidenote(t, wantStatus, append([]string{"drift", "-o", "json"}, args...)...)
	var report drift.Report
	if err := json.Unmarshal(output, &report); err != nil {
		t.Fatalf("decode drift report: %v: %s", err, output)
	}

	var compared []string
	got := make(map[string]drift.Reason)
	for _, finding := range report.Findings {
		if finding.Output {
			continue
		}
		compared = append(compared, finding.Name)
		if finding.Verdict != drift.Usual {
			got[finding.Name] = finding.Reason
		}
	}
	if report.Rows != rowsPerRun || strings.Join(compared, ",") != tumorFeatures {
		t.Errorf("%q: got %d rows of %q, want %d of %s", args, report.Rows, compared, rowsPerRun, tumorFeatures)
	}
	if !maps.Equal(got, want) {
		t.Errorf("%q: got drifted features %v, want %v", args, got, want)
	}
}

// assertAccuracy runs the guide's query, which leaves its result in the variable accuracy.
func (r *guideReader) assertAccuracy(t *testing.T, python, code string) {
	t.Helper()
	// The sums make the result independent of whether the test runs across midnight.
	const check = `print("total", *accuracy.aggregate("sum(labeled), round(sum(labeled * accuracy))::INT").fetchall()[0])`
	// scikit-learn gets this many right in the three runs, when it is called directly with the same rows.
	const wantCorrect = 933 + 919 + 792
	want := fmt.Sprintf("total %d %d\n", 3*rowsPerRun, wantCorrect)

	if got := string(r.run(t, 0, python, "-c", code+check)); !strings.HasSuffix(got, want) {
		t.Errorf("got output:\n%s\nwant it to end with %q", got, want)
	}
}

// assertEvidentlyReport runs the guide's code, which leaves its result in the variable report.
func (r *guideReader) assertEvidentlyReport(t *testing.T, python, code string) {
	t.Helper()
	const check = `print(*(m["config"]["column"] for m in report.dict()["metrics"] if "column" in m["config"]))`
	// Evidently skips a column of the wrong type without a word.
	got := strings.Fields(string(r.run(t, 0, python, "-c", code+check)))
	slices.Sort(got)
	if want := slices.Sorted(strings.SplitSeq(tumorFeatures, ",")); !slices.Equal(got, want) {
		t.Errorf("got a report on the columns %q, want %q", got, want)
	}
	if _, err := os.Stat(filepath.Join(r.dir, "drift.html")); err != nil {
		t.Error(err)
	}
}

func predictiveSample(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(predictiveSamples, name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func startTumorMLServer(t *testing.T, python string) (restURL, grpcURL string) {
	t.Helper()
	restPort, grpcPort := reservePort(t), reservePort(t)
	startProcess(t, python, "-B", predictiveSample(t, "serve_mlserver.py"), "--port", restPort, "--grpc-port", grpcPort)

	restURL, grpcURL = "http://127.0.0.1:"+restPort, "http://127.0.0.1:"+grpcPort
	waitForTumorModel(t, restURL)
	agenttest.Eventually(t, "MLServer's gRPC port", func() bool {
		conn, err := net.Dial("tcp", "127.0.0.1:"+grpcPort)
		return err == nil && conn.Close() == nil
	})
	return restURL, grpcURL
}

func reservePort(t *testing.T) string {
	t.Helper()
	address, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimPrefix(address, "127.0.0.1:")
}

// waitForTumorModel waits until the model is loaded, which MLServer does after it starts to listen.
func waitForTumorModel(t *testing.T, serverURL string) {
	t.Helper()
	agenttest.Eventually(t, "a ready model", func() bool {
		resp, err := http.Get(serverURL + "/v2/models/tumors/ready")
		if err != nil {
			return false
		}
		agenttest.ReadAll(t, resp)
		return resp.StatusCode == http.StatusOK
	})
}
