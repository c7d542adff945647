//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"fmt"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// alertsConfigFormat labels two targets as the PodMonitor does. Its verbs are their addresses.
const alertsConfigFormat = `
global: {scrape_interval: 5s, evaluation_interval: 5s}
rule_files: [rules.yaml]
scrape_configs:
- job_name: sidenote-table
  static_configs:
  - {targets: [%q], labels: {namespace: ml-audit, server: sidenote-table}}
  - {targets: [%q], labels: {namespace: ml-audit, server: sidenote-table-1}}`

// TestAlertsOnMissingEvents runs the rules of config/monitoring in a Prometheus that scrapes two table servers. Three
// sidecars send events: one loses 50, one was killed, and one has some of its events overtaken all the time. The test
// takes a little longer than the alerts' "for".
func TestAlertsOnMissingEvents(t *testing.T) {
	prometheus := requireInstalled(t, "prometheus/bin/prometheus")
	sidenote, journal := buildBinary(t, "sidenote"), t.TempDir()
	addresses := []string{"127.0.0.1:" + freePort(t), "127.0.0.1:" + freePort(t)}
	// Each call makes a new volume. The servers share only the journal, from which they count each other's events,
	// because SeaweedFS's catalog is not safe for two servers.
	startServer := func(shard int) *process {
		volume := t.TempDir()
		if err := os.Symlink(journal, filepath.Join(volume, objstore.JournalName)); err != nil {
			t.Fatal(err)
		}
		server := startProcess(t, sidenote, "table", "--dir="+volume, "--tables=2", "--shard="+strconv.Itoa(shard),
			"--flush-interval=10s", "--listen="+addresses[shard], "--ui-address=127.0.0.1:0")
		getWithRetry(t, "http://"+addresses[shard]+"/healthz")
		return server
	}
	first := startServer(0)
	startServer(1)

	// The events begin below the watermark, which passes over them while the test runs.
	start := time.Now().Add(-completeness.WatermarkDelay - 5*time.Minute)
	sendReport(t, addresses[0], "killed", 1, start)
	sendReport(t, addresses[0], "lossy", 1, start)
	sendReport(t, addresses[0], "lossy", 52, start)
	first.stop()
	startServer(0)

	// The running sidecars send an event every two seconds. One of four partitions is 40 seconds behind.
	const interval, partitions, lag = 2 * time.Second, 4, 20
	sentAt := func(number int) time.Time { return start.Add(time.Duration(number) * interval) }
	next := 1
	sendDueEvents := func() {
		for ; sentAt(next).Before(time.Now()); next++ {
			sendReport(t, addresses[0], "lossy", 52+next, sentAt(next))
			number := next
			if number%partitions == 0 {
				number -= lag
			}
			if number > 0 {
				sendReport(t, addresses[1], "reordered", number, sentAt(number))
			}
		}
	}
	// The backdated events are overdue when they arrive. Until the first server has flushed them, the second one
	// rightly takes their sidecar for silent.
	isHeard := regexp.MustCompile(`sidenote_table_silent_agents\{.*service="lossy"\} 0\n`)
	agenttest.Eventually(t, "the second server to know the first one's events", func() bool {
		sendDueEvents()
		return isHeard.MatchString(getWithRetry(t, "http://"+addresses[1]+"/metrics"))
	})

	query := startPrometheusWithRules(t, prometheus, fmt.Sprintf(alertsConfigFormat, addresses[0], addresses[1]))
	agenttest.EventuallyWithin(t, 5*time.Minute, "two firing alerts", func() bool {
		sendDueEvents()
		return len(query(`ALERTS{alertstate="firing"}`)) >= 2
	})

	// An alert for the reordered events must never have been pending either.
	var got []string
	const allAlerts = `last_over_time(ALERTS{service!=""}[1h]) or ALERTS{alertstate="firing"}`
	for _, alert := range query("group by (alertname, service) (" + allAlerts + ")") {
		got = append(got, alert.Get("metric.alertname").String()+" "+alert.Get("metric.service").String())
	}
	slices.Sort(got)
	if want := []string{"SidenoteEventsMissing lossy", "SidenoteEventsStopped killed"}; !slices.Equal(got, want) {
		t.Errorf("got the alerts %q, want %q", got, want)
	}

	for expression, want := range map[string]float64{
		"sum(" + dashboardExpression(t, "Missing events", 0) + ")":       50,
		`min(sidenote_table_missing_events{service="lossy"} > 0)`:        50,
		`sum(sidenote_table_missing_events{service="lossy"})`:            2 * 50,
		"min(" + dashboardExpression(t, "Age of the watermark", 0) + ")": completeness.WatermarkDelay.Seconds(),
	} {
		// The watermark ages between two scrapes.
		if got := query(expression); len(got) != 1 || math.Abs(got[0].Get("value.1").Float()-want) >= want/50 {
			t.Errorf("%s: got %v, want %v", expression, got, want)
		}
	}
}

// startPrometheusWithRules starts a Prometheus whose configuration can refer to rules.yaml. It returns a function that
// evaluates an expression.
func startPrometheusWithRules(t *testing.T, prometheus, config string) func(expression string) []gjson.Result {
	t.Helper()
	resource, err := os.ReadFile("../../../config/monitoring/rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, rules, _ := strings.Cut(string(resource), "\nspec:\n")
	dir := t.TempDir()
	for name, content := range map[string]string{"prometheus.yaml": config, "rules.yaml": rules} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	address := "127.0.0.1:" + freePort(t)
	startProcess(t, prometheus, "--config.file="+filepath.Join(dir, "prometheus.yaml"), "--storage.tsdb.path="+t.TempDir(),
		"--web.listen-address="+address)

	return func(expression string) []gjson.Result {
		parameters := url.Values{"query": {expression}}
		return gjson.Get(getWithRetry(t, "http://"+address+"/api/v1/query?"+parameters.Encode()), "data.result").Array()
	}
}

// sendReport sends a report of a service's only sidecar.
func sendReport(t *testing.T, tableAddress, service string, sequence int, at time.Time) {
	t.Helper()
	sendEvent(t, "http://"+tableAddress, map[string]string{
		"specversion": "1.0", "id": fmt.Sprint(service, sequence), "source": service,
		"type": "io.kubeflow.serving.inference.report", "time": at.Format(time.RFC3339Nano),
		"namespace": "shop", "inferenceservicename": service,
		"agentinstance": service, "agentsequence": fmt.Sprintf("%012d", sequence),
	})
}
