/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

// newDriftTable has ten minutes of traffic from start. In the second half, the second feature is stuck at 0.
func newDriftTable(t *testing.T, start time.Time) *clitest.Table {
	t.Helper()
	const requests = 400
	tt := clitest.NewTable(t)
	for i := range requests {
		income := i % 10
		if i >= requests/2 {
			income = 0
		}
		for kind, body := range map[string]string{
			"request":  fmt.Sprintf(`{"instances":[[%d,%d]]}`, i%10, income),
			"response": fmt.Sprintf(`{"predictions":[%d]}`, i%2),
		} {
			event := cloudevents.New()
			event.SetID(fmt.Sprint(i, kind))
			event.SetSource("churn")
			event.SetSubject("/v1/models/churn:predict")
			event.SetType("io.kubeflow.serving.inference." + kind)
			event.SetTime(start.Add(time.Duration(i) * 10 * time.Minute / requests))
			event.SetExtension("correlationid", fmt.Sprint(i))
			event.SetDataContentType("application/json")
			event.DataEncoded = []byte(body)
			if err := tt.Handler.Ingest(t.Context(), &event); err != nil {
				t.Fatal(err)
			}
		}
	}
	return tt
}

func writeReference(t *testing.T, names ...string) string {
	t.Helper()
	var fields []flatparquet.Field
	for _, name := range names {
		fields = append(fields, flatparquet.Field{Name: name, Kind: flatparquet.Number})
	}
	var file bytes.Buffer
	writer := flatparquet.NewWriter(&file, fields)
	for i := range 1000 {
		value := flatparquet.Value{Kind: flatparquet.Number, Number: float64(i % 10)}
		if err := writer.Write(slices.Repeat([]flatparquet.Value{value}, len(names))); err != nil {
			t.Fatal(err)
		}
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "train.parquet")
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestDrift(t *testing.T) {
	// At noon two days ago, so that the traffic is neither today nor across midnight.
	start := drift.Today(time.Now()).Since.AddDate(0, 0, -2).Add(12 * time.Hour)
	at := func(minutes time.Duration) string { return start.Add(minutes * time.Minute).Format(time.RFC3339) }
	tt := newDriftTable(t, start)
	command := "drift --from " + tt.URL
	named := command + " --feature-names age,income"
	reference := writeReference(t, "age", "income", "label")

	t.Run("the advice leads to the fault", func(t *testing.T) {
		result := cli.Run(t, named)
		for _, advice := range []string{"To evaluate the last day", "no earlier days to compare with"} {
			next := regexp.MustCompile(`(?m)^  sidenote (drift .*)$`).FindStringSubmatch(result.Stderr)
			if result.Status() != exitstatus.Failure || !strings.Contains(result.Stderr, advice) || next == nil {
				t.Fatalf("want status 2, %q and a command, got %s", advice, result)
			}
			result = cli.Run(t, next[1])
		}
		marked := regexp.MustCompile(`(?m)^! \w+`).FindAllString(result.Stdout, -1)
		if result.Status() != exitstatus.Finding || !slices.Equal(marked, []string{"! income"}) {
			t.Errorf("want drift in income alone, got %s", result)
		}
	})

	t.Run("no history is reported once", func(t *testing.T) {
		result := cli.Run(t, named+" --since "+at(0)+" --until "+at(10))
		if result.Status() != exitstatus.Failure || strings.Count(result.Stdout, "to compare with") != 1 {
			t.Errorf("got %s", result)
		}
	})

	t.Run("json", func(t *testing.T) {
		result := cli.Run(t, named+" -o json --reference-since "+at(0)+" --reference-until "+at(5))
		var report drift.Result
		if err := json.Unmarshal([]byte(result.Stdout), &report); err != nil {
			t.Fatalf("%v: %s", err, result)
		}
		if report.Service.Name != "churn" || report.Rows != 200 || report.ReferenceRows != 200 || len(report.Drifted()) != 1 {
			t.Errorf("got %s", result)
		}
	})

	for _, test := range []struct {
		name, command string
		status        int
		want          string
	}{
		{"as trained", named + " --until " + at(5) + " --reference " + reference, 0, "match no feature: label."},
		{"not as trained", named + " --since " + at(5) + " --reference " + reference, 1, "variation is unknown"},
		{"omitted column", named + strings.Repeat("s", 300) + " --reference-since " + at(0) + " --since " + at(5), 2,
			"churn: compared only in part"},
		{"no column matches", command + " --since " + at(0) + " --reference " + reference, 2, "with --feature-names"},
		{"no file", command + " --reference " + reference + ".missing", 2, "invalid --reference"},
		{"few rows", named + " --since " + at(0) + " --where id=7 --reference " + reference, 2, "too few rows"},
		{"empty window", command + " --since " + at(0) + " --reference-since " + at(-5), 2, "another --reference-since"},
		{"overlap", command + " --since 2h --reference-since 3h --reference-until 1h", 2, "must not overlap"},
		{"half a window", command + " --reference-since 1h", 2, "needs --since"},
		{"misspelled field", command + " --where servce=churn", 2, "use service"},
		{"no model", command + " --where service=other", 2, "no request to a predictive model"},
	} {
		t.Run(test.name, func(t *testing.T) {
			result := cli.Run(t, test.command)
			if result.Status() != test.status || !strings.Contains(result.Stdout+result.Stderr, test.want) {
				t.Errorf("want status %d and %q, got %s", test.status, test.want, result)
			}
		})
	}
}

func TestModelKeepsItsHistory(t *testing.T) {
	tt := clitest.NewTable(t)
	send := func(age time.Duration, path, income, response, kind string) {
		id := fmt.Sprint(age, path)
		data := strings.TrimSuffix(strings.Repeat(income+",", 100), ",")
		// KServe's client sends a name of its own, which no server routes by.
		request := `{"model_name":"` + id + `","inputs":[{"name":"income","shape":[100,1],"datatype":"FP32","data":[` +
			data + `]}]}`
		for kind, body := range map[string]string{"request": request, kind: response} {
			event := cloudevents.New()
			event.SetID(id + kind)
			event.SetSource("server")
			event.SetSubject("/v2/models/" + path + "/infer")
			event.SetType("io.kubeflow.serving.inference." + kind)
			event.SetTime(time.Now().Add(-age))
			event.SetExtension("correlationid", id)
			event.SetDataContentType("application/json")
			event.DataEncoded = []byte(body)
			if err := tt.Handler.Ingest(t.Context(), &event); err != nil {
				t.Fatal(err)
			}
		}
	}
	answer := func(model string) string {
		return `{"model_name":"` + model + `","outputs":[{"name":"y","shape":[100],"datatype":"FP32","data":[0,1` +
			strings.Repeat(",0,1", 49) + `]}]}`
	}
	for i := range 30 {
		now := time.Duration(i+1) * time.Minute
		before := now + time.Hour
		send(before, "churn", "1", answer("churn_1"), "response")
		send(before, "fraud", "7", answer("fraud_1"), "response")
		send(now, "churn/versions/2", "1", answer("churn_2"), "response")
		send(now, "churn", "null", `{"error":"Input contains NaN"}`, "failure")
		send(now, "fraud", "7", answer("fraud_2"), "response")
	}

	result := cli.Run(t, "drift --since 1h --reference-since 2h --from "+tt.URL)
	got := regexp.MustCompile(`(?m)^server .*|missing in .*`).FindAllString(result.Stdout, -1)
	want := []string{
		"server (model churn): drift in 2 of 2 features or outputs",
		"missing in 50 % of rows, usually 0 %", "missing in 50 % of rows, usually 0 %",
		"server (model fraud): no drift",
	}
	if !slices.Equal(got, want) || strings.Contains(result.Stdout, "sampled") {
		t.Errorf("want %q, got %s", want, result)
	}
}

func TestUnreadableFileIsNotChecked(t *testing.T) {
	start := time.Now().Add(-time.Hour).UTC()
	tt := newDriftTable(t, start)
	tt.MustFlush()
	at := func(offset time.Duration) string { return start.Add(offset).Format(time.RFC3339Nano) }
	command := fmt.Sprintf("drift --from %s --reference-since %s --since %s --until %s",
		tt.Dir, at(0), at(150*time.Second), at(299*time.Second))
	clitest.CheckResult(t, cli.Run(t, command), 0, "no drift")

	damaged := filepath.Join(tt.Dir, "requests", "month="+start.Format("2006-01"), "damaged.parquet")
	if err := os.WriteFile(damaged, []byte("PAR1"), 0o600); err != nil {
		t.Fatal(err)
	}
	result := cli.Run(t, command)
	isNamed := strings.Contains(result.Stderr, "damaged.parquet")
	if result.Status() != 2 || !isNamed || !strings.Contains(result.Stdout, "unreadable files were not compared") {
		t.Errorf("want status 2, a note and the name of the file, got %s", result)
	}
}
