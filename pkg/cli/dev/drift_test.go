/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/drifttest"
)

func utcMidnight() time.Time {
	return time.Now().UTC().Truncate(24 * time.Hour)
}

// saveBrokenTraffic returns a table in which the model of samples/quickstart drifts on a day.
func saveBrokenTraffic(t *testing.T, day time.Time) (dir string) {
	t.Helper()
	dir = t.TempDir()
	tableServer, err := embedded.Open(embedded.Options{DB: db.Options{Dir: dir, Syncer: fsync.None{}}})
	if err != nil {
		t.Fatal(err)
	}
	traffic := drifttest.Traffic{
		Namespace:   "sidenote-quickstart",
		Name:        "my-model",
		HistoryDays: 7,
		IsBroken:    true,
		Metadata: func(int, int) map[string]string {
			return map[string]string{"team": "ai-platform", "featurenames": "age,income"}
		},
	}
	for _, event := range traffic.Events(day) {
		if err := tableServer.Ingest.Ingest(t.Context(), event); err != nil {
			t.Fatal(err)
		}
	}
	if err := tableServer.Close(); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestDriftIsPrintedAndRouted(t *testing.T) {
	received := new(agenttest.SyncBuffer)
	subscriber := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(received, r.Header.Get("Ce-Type"), r.Header.Get("Ce-Team"))
	}))
	t.Cleanup(subscriber.Close)
	trigger := writeManifest(t, fmt.Sprintf(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: local, namespace: sidenote-quickstart}
spec: {broker: default, filters: [{suffix: {type: .drift}}], subscriber: {uri: %q}}
`, subscriber.URL))

	// The monitor judges the current day, so a run that crosses midnight is repeated.
	var output *agenttest.SyncBuffer
	for isPrinted := false; !isPrinted; {
		day := utcMidnight()
		files := []string{quickstartDir, "../../../samples/drift", trigger}
		var stop func()
		output, stop = startDev(t, dev.Options{Files: files, SaveDir: saveBrokenTraffic(t, day)})
		agenttest.Eventually(t, "drift is printed", func() bool {
			isPrinted = strings.Contains(output.String(), "drift in")
			return isPrinted || !utcMidnight().Equal(day)
		})
		stop()
	}

	const want = `  drift in my-model
  feature   income
  reason    stuck
  metadata  featurenames=(2 names), team=ai-platform
  triggers  ai-platform, ai-platform-drift, local
`
	if !strings.Contains(output.String(), want) {
		t.Errorf("got the output %q, want it to contain %q", output.String(), want)
	}
	if want := eventTypePrefix + "drift ai-platform\n"; !strings.HasPrefix(received.String(), want) {
		t.Errorf("the subscriber got %q, want %q", received.String(), want)
	}
}
