//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// prometheusConfigFormat gives the target a namespace, as a PodMonitor does. Its verb is the target's address.
const prometheusConfigFormat = `
scrape_configs:
- job_name: sidenote-table
  scrape_interval: 1s
  static_configs: [{targets: [%q], labels: {namespace: ml-audit}}]`

// TestDashboardShowsModels runs the dashboard's queries about models in a Prometheus that scrapes a table server.
func TestDashboardShowsModels(t *testing.T) {
	prometheus := requireInstalled(t, "prometheus/bin/prometheus")
	tableAddress, prometheusAddress := "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t)
	startProcess(t, buildBinary(t, "sidenote"), "table", "--dir="+t.TempDir(), "--team-by=team",
		"--listen="+tableAddress, "--ui-address=127.0.0.1:0")
	getWithRetry(t, "http://"+tableAddress+"/healthz")
	configPath := filepath.Join(t.TempDir(), "prometheus.yaml")
	if err := os.WriteFile(configPath, fmt.Appendf(nil, prometheusConfigFormat, tableAddress), 0o600); err != nil {
		t.Fatal(err)
	}
	// Each round has a success that stands for three, and a failure.
	sendRound := func(round string) {
		for _, kind := range []string{"response", "failure"} {
			sendSampledEvent(t, "http://"+tableAddress, kind, kind+round)
		}
	}
	sendRound("1")
	startProcess(t, prometheus, "--config.file="+configPath, "--storage.tsdb.path="+t.TempDir(),
		"--web.listen-address="+prometheusAddress)

	variables := strings.NewReplacer("$namespace", "shop", "$model_service", "chat", "$__rate_interval", "1h")
	query := func(expression string) float64 {
		parameters := url.Values{"query": {"sum(" + variables.Replace(expression) + ")"}}
		result := getWithRetry(t, "http://"+prometheusAddress+"/api/v1/query?"+parameters.Encode())
		return gjson.Get(result, "data.result.0.value.1").Float()
	}

	const requests = "sidenote_table_model_requests_total"
	agenttest.Eventually(t, "a scrape of the first round", func() bool { return query(requests) == 4 })
	sendRound("2")
	agenttest.Eventually(t, "a scrape of the second round", func() bool { return query(requests) == 8 })

	expression := func(title string, target int) string { return dashboardExpression(t, title, target) }
	perRequest := func(title string) string {
		return fmt.Sprintf("sum(%s) / sum(%s)", expression(title, 0), expression("Requests", 0))
	}
	// A quantile is interpolated within its bucket.
	for expression, want := range map[string]float64{
		expression("Failure rate", 0):            0.25,
		perRequest("Tokens per second by model"): 90,
		perRequest("Tokens per second by team"):  90,
		expression("Request duration", 0):        1.92,
		expression("Request duration", 1):        2.496,
		expression("Time to first token", 0):     0.48,
		expression("Time to first token", 1):     0.624,
	} {
		if got := query(expression); math.IsNaN(got) || math.Abs(got-want) > want/100 {
			t.Errorf("%s: got %v, want %v", expression, got, want)
		}
	}
}

// dashboardExpression returns one of the queries of a panel.
func dashboardExpression(t *testing.T, title string, target int) string {
	t.Helper()
	dashboard, err := os.ReadFile("../../../config/monitoring/dashboards/sidenote.json")
	if err != nil {
		t.Fatal(err)
	}
	return gjson.GetBytes(dashboard, fmt.Sprintf("panels.#(title==%q).targets.%d.expr", title, target)).String()
}

// sendSampledEvent sends the only event of an exchange. A response has a sampled rate of 3.
func sendSampledEvent(t *testing.T, tableURL, kind, id string) {
	t.Helper()
	attributes := map[string]string{
		"specversion": "1.0", "id": id, "source": "chat", "type": "io.kubeflow.serving.inference." + kind,
		"namespace": "shop", "team": "risk", "unpaired": "true", "genairesponsemodel": "small", "durationms": "2000",
	}
	if kind == "response" {
		attributes["sampledrate"], attributes["genaifirsttokenms"] = "3", "500"
		attributes["genaiinputtokens"], attributes["genaioutputtokens"] = "100", "20"
	}
	sendEvent(t, tableURL, attributes)
}

// sendEvent sends an event with an empty JSON object. The table would take an event without data for an echo.
func sendEvent(t *testing.T, tableURL string, attributes map[string]string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, tableURL, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	for name, value := range attributes {
		request.Header.Set("Ce-"+name, value)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	if body := agenttest.ReadAll(t, response); response.StatusCode != http.StatusOK {
		t.Fatalf("send event %s: got %s: %s", attributes["id"], response.Status, body)
	}
}
