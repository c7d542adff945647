/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"fmt"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// ingestEvent stores one event of a predictive model.
func ingestEvent(t *testing.T, tt *clitest.Table, kind, id, body string, attributes map[string]string) {
	t.Helper()
	event := cloudevents.New()
	event.SetID(id)
	event.SetSource("my-model")
	event.SetType("io.kubeflow.serving.inference." + kind)
	for name, value := range attributes {
		event.SetExtension(name, value)
	}
	event.SetDataContentType("application/json")
	event.DataEncoded = []byte(body)
	if err := tt.Handler.Ingest(t.Context(), &event); err != nil {
		t.Fatal(err)
	}
}

func runOnTable(t *testing.T, tt *clitest.Table, commandLine string) string {
	var output agenttest.SyncBuffer
	err := runCLI(t.Context(), &output, &output, strings.Fields(commandLine+" --from "+tt.URL)...)
	return fmt.Sprint(output.String(), "error: ", err)
}

// Reports put the stored values into the filters of further queries.
func TestBlankValuesFailNoReport(t *testing.T) {
	const (
		request  = `{"inputs":[{"name":"x","shape":[1],"datatype":"FP32","data":[1]}]}`
		response = `{"model_name":%q,"outputs":[{"name":"y","shape":[1],"datatype":"FP32","data":[1]}]}`
	)
	for _, field := range []string{"component", "namespace", "inferenceservicename", "correlationid", "model_name"} {
		t.Run(field, func(t *testing.T) {
			tt := clitest.NewTable(t)
			for i, value := range []string{"predictor", " "} {
				model, attributes := "m", map[string]string{field: value}
				if field == "model_name" {
					model, attributes = value, nil
				}
				ingestEvent(t, tt, "request", fmt.Sprint(i), request, attributes)
				ingestEvent(t, tt, "response", fmt.Sprint(i), fmt.Sprintf(response, model), attributes)
			}
			for command, want := range map[string]string{"drift": "my-model", "usage": "error: <nil>"} {
				if got := runOnTable(t, tt, command); !strings.Contains(got, want) || strings.Contains(got, "blank") {
					t.Errorf("%s: got %s, want %q", command, got, want)
				}
			}
			identified := table.Filter{}.With("correlation_id", table.AnyValue).With("service", table.AnyValue)
			if count, err := table.Count(t.Context(), tt, identified); count.Exchanges != 2 || err != nil {
				t.Errorf("got %d rows with an ID and a service, and the error %v, want 2", count.Exchanges, err)
			}
		})
	}
}

func TestSearchCountsEventsThatWereNotLogged(t *testing.T) {
	tt := clitest.NewTable(t)
	unpaired := map[string]string{"unpaired": "true", "team": "risk"}
	ingestEvent(t, tt, "request", "a", `{"instances":[1]}`, unpaired)
	ingestEvent(t, tt, "response", "b", `{"predictions":[1]}`, unpaired)
	ingestEvent(t, tt, "response", "c", `{"predictions":[1]}`, unpaired)
	// Neither an empty body nor a shortened one is missing.
	ingestEvent(t, tt, "request", "d", "", map[string]string{"emptybody": "true"})
	ingestEvent(t, tt, "response", "d", `{"predictions":[1]}`, map[string]string{"omitted": "media"})

	for _, place := range []string{"head", "file"} {
		for filter, want := range map[string]string{
			"input:refund":           "2 requests had no stored body",
			"input:refund team=risk": "2 requests had no stored body",
			"output:refund":          "1 request had no stored body",
			"refund":                 "3 requests had no stored body",
		} {
			if got := runOnTable(t, tt, "find "+filter); !strings.Contains(got, want) {
				t.Errorf("%s in the %s: got %s, want %q", filter, place, got, want)
			}
		}
		tt.MustFlush()
	}
}
