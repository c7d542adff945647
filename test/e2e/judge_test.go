//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
)

// TestJudge follows docs/table/scores.md: it sends a request, and finds it by the score of the sample judge. The table
// server has a route, and the judge asks the model that it judges.
func TestJudge(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
	brokerURL := ns.kubectl("get", "broker/default", "--output=jsonpath={.status.address.url}")
	ns.installTableWithRoute("exchange-events=true", "team-by=team",
		"sink="+strings.Replace(strings.TrimSpace(brokerURL), ns.name, "{namespace}", 1))
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "my-model",
		annotations: "team: Zürich",
		predictor:   "logger: {metadataAnnotations: [team]}",
	})

	mark := rand.Text()
	ns.kubectl("create", "secret", "generic", "judge", "--from-literal=JUDGE_MODEL=m", "--from-literal=JUDGE_MARK="+mark,
		fmt.Sprintf("--from-literal=OPENAI_BASE_URL=http://%s.%s/v1", model.serviceName, ns.name))
	ns.applyManifest("sample-judge.yaml")
	ns.waitForReady("trigger/judge")

	// A new Trigger drops events at first.
	ns.waitFor("an exchange with the judge's score", func() error {
		model.predict()
		output, err := ns.runCLI("", "find", "--where", "score.judge<0.5", "-o", "json")
		if err != nil {
			return err
		}
		return expectText(output, ":predict")
	})

	// By the time that a later request has its score, the judge has seen its own first request.
	requestID := model.predict()
	ns.waitFor("the score of "+requestID, func() error {
		output, err := ns.runCLI("", "find", "--where", "score.judge<0.5", "-o", "json")
		if err != nil {
			return err
		}
		if strings.Contains(output, mark) {
			t.Fatalf("the judge has judged its own request:\n%s", output)
		}
		return expectText(output, requestID)
	})
	ns.waitFor("the judge's own requests", func() error {
		output, err := ns.runCLI("", "find", mark, "-o", "json")
		if err != nil {
			return err
		}
		return expectText(output, mark)
	})
}
