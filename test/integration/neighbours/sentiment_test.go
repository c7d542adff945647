//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
)

const (
	reviewsPerRun   = 200
	reviewsPerBatch = 10

	positiveLabel = "POSITIVE"
	negativeLabel = "NEGATIVE"
)

// reviewPhrases are so clear that the model gives each the label that it is listed under.
var reviewPhrases = map[string][]string{
	positiveLabel: {"was wonderful", "is excellent, I love it", "made me very happy"},
	negativeLabel: {"was terrible", "is broken, I hate it", "was a waste of money"},
}

// TestSentimentModel logs, exports and replays the traffic of DistilBERT behind KServe's Python server, and finds a
// shift in its labels.
func TestSentimentModel(t *testing.T) {
	python := requireInstalled(t, "sentiment/bin/python")
	modelDir := requireInstalled(t, "sentiment/model")
	modelURL := startPythonServer(t, python, "kserve_sentiment.py", modelDir)
	replicaURL := startPythonServer(t, python, "kserve_sentiment.py", modelDir)
	sidenoteBinary := buildBinary(t, "sidenote")

	for _, protocol := range []struct {
		name                     string
		newRequest               func(texts []string) modelRequest
		labelColumn, scoreColumn string
	}{
		{"V1", v1TextRequest, "label", "score"},
		{"V2", v2TextRequest, "output-0.label", "output-0.score"},
		{"V2 binary", v2BinaryTextRequest, "output-0.label", "output-0.score"},
	} {
		t.Run(protocol.name, func(t *testing.T) {
			dev := startDev(t, sidenoteBinary, modelURL, "--metadata", "featurenames=text")
			reader := &guideReader{dev: dev, dir: t.TempDir()}
			client := &reviewClient{url: dev.agentURL, newRequest: protocol.newRequest, labels: make(map[string]string)}
			first, second, release := client.sendRun(t, 8), client.sendRun(t, 8), client.sendRun(t, 1)
			rows := dev.waitForRows(t, len(client.labels)/reviewsPerBatch)

			t.Run("export", func(t *testing.T) {
				reader.assertExportedReviews(t, protocol.labelColumn, protocol.scoreColumn, client.labels)
			})
			t.Run("replay", func(t *testing.T) {
				assertReplay(t, dev, replicaURL, rows, nil)
			})
			t.Run("usual labels", func(t *testing.T) {
				reader.assertLabelVerdict(t, protocol.labelColumn, drift.Usual,
					"--reference-since", first, "--since", second, "--until", release)
			})
			t.Run("shifted labels", func(t *testing.T) {
				reader.assertLabelVerdict(t, protocol.labelColumn, drift.Drifted,
					"--reference-since", first, "--since", release)
			})
		})
	}
}

// reviewClient sends reviews that all have different texts.
type reviewClient struct {
	url        string
	newRequest func(texts []string) modelRequest
	// labels has the true label of each text that was sent.
	labels map[string]string
}

// sendRun returns a time between the previous run and this one.
func (c *reviewClient) sendRun(t *testing.T, positivePerBatch int) string {
	t.Helper()
	start := time.Now().Format(time.RFC3339Nano)
	for range reviewsPerRun / reviewsPerBatch {
		var texts []string
		for i := range reviewsPerBatch {
			label := negativeLabel
			if i < positivePerBatch {
				label = positiveLabel
			}
			order, phrases := len(c.labels), reviewPhrases[label]
			text := fmt.Sprintf("Order %d %s.", order, phrases[order%len(phrases)])
			texts = append(texts, text)
			c.labels[text] = label
		}
		response := sendRequest(t, c.url, strconv.Itoa(len(c.labels)), c.newRequest(texts))
		if !strings.HasPrefix(response, "200 ") {
			t.Fatalf("got %s, want status 200", response)
		}
	}
	return start
}

// assertExportedReviews checks that the export has one row for each text in wantLabels, with that label and a score.
func (r *guideReader) assertExportedReviews(
	t *testing.T, labelColumn, scoreColumn string, wantLabels map[string]string,
) {
	t.Helper()
	r.sidenote(t, 0, "export", "--output", "rows.parquet")
	file, err := os.Open(filepath.Join(r.dir, "rows.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	rows := parquet.NewReader(file)
	if got := rows.NumRows(); got != int64(len(wantLabels)) {
		t.Fatalf("got %d exported rows, want %d", got, len(wantLabels))
	}

	gotLabels := make(map[string]string)
	for range len(wantLabels) {
		row := make(map[string]any)
		if err := rows.Read(&row); err != nil {
			t.Fatal(err)
		}
		if score, _ := row[scoreColumn].(float64); score < 0.5 || score > 1 {
			t.Fatalf("got the row %v, want the probability of its label in %s", row, scoreColumn)
		}
		gotLabels[fmt.Sprint(row["text"])] = fmt.Sprint(row[labelColumn])
	}
	if !maps.Equal(gotLabels, wantLabels) {
		t.Errorf("got the labels %v, want %v", gotLabels, wantLabels)
	}
}

// assertLabelVerdict runs "sidenote drift", whose exit status must follow the verdict on the output with the labels.
func (r *guideReader) assertLabelVerdict(t *testing.T, column string, want drift.Status, args ...string) {
	t.Helper()
	wantStatus := 0
	if want == drift.Drifted {
		wantStatus = 1
	}
	output := r.sidenote(t, wantStatus, append([]string{"drift", "-o", "json"}, args...)...)
	var report drift.Report
	if err := json.Unmarshal(output, &report); err != nil {
		t.Fatalf("decode drift report: %v: %s", err, output)
	}
	hasVerdict := slices.ContainsFunc(report.Findings, func(finding drift.Finding) bool {
		return finding.Output && finding.Name == column && finding.Verdict == want
	})
	if !hasVerdict {
		t.Errorf("got the report %s, want the verdict %v on the output %s", output, want, column)
	}
}

func quoteTexts(texts []string) []string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = strconv.Quote(text)
	}
	return quoted
}

func v1TextRequest(texts []string) modelRequest {
	return v1Request("reviews", quoteTexts(texts)...)
}

func v2TextRequest(texts []string) modelRequest {
	return modelRequest{
		path: "/v2/models/reviews/infer",
		body: fmt.Sprintf(`{"inputs": [{"name": "text", "shape": [%d], "datatype": "BYTES", "data": [%s]}]}`,
			len(texts), strings.Join(quoteTexts(texts), ", ")),
	}
}

// v2BinaryTextRequest uses binary tensors for input and output.
func v2BinaryTextRequest(texts []string) modelRequest {
	var tensor []byte
	for _, text := range texts {
		tensor = binary.LittleEndian.AppendUint32(tensor, uint32(len(text)))
		tensor = append(tensor, text...)
	}
	header := fmt.Sprintf(`{"inputs": [{"name": "text", "shape": [%d], "datatype": "BYTES", `+
		`"parameters": {"binary_data_size": %d}}], "parameters": {"binary_data_output": true}}`,
		len(texts), len(tensor))

	return modelRequest{
		path:                  "/v2/models/reviews/infer",
		body:                  header + string(tensor),
		contentType:           "application/octet-stream",
		inferenceHeaderLength: len(header),
	}
}
