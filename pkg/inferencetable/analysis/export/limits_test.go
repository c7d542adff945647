/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// newPrediction returns a request with one instance, whose features are named prefix0, prefix1 and so on.
func newPrediction(service, prefix string, features int) *table.Exchange {
	fields := make([]string, features)
	for i := range fields {
		fields[i] = fmt.Sprintf(`"%s%d":1`, prefix, i)
	}
	request := `{"instances":[{` + strings.Join(fields, ",") + `}]}`
	return &table.Exchange{Service: service, Request: request, RequestType: "application/json"}
}

func TestRowsFailBeyondTheLimits(t *testing.T) {
	var manyModels []*table.Exchange
	for i := range 1000 {
		manyModels = append(manyModels, newPrediction(fmt.Sprint("model-", i), "a", 1))
	}
	for _, test := range []struct {
		want    string
		atLimit []*table.Exchange
		oneMore *table.Exchange
	}{
		{
			want:    "more than 8192 different features and outputs: select fewer",
			atLimit: []*table.Exchange{newPrediction("model", "a", 4096), newPrediction("model", "x", 4096)},
			oneMore: newPrediction("model", "c", 1),
		},
		{
			want:    "more than 1000 models: select one, for example with --where service=last",
			atLimit: manyModels,
			oneMore: newPrediction("last", "a", 1),
		},
	} {
		var out bytes.Buffer
		options := RowOptions{TempDir: t.TempDir()}
		// A model and columns that are known do not count again.
		exchanges := append(test.atLimit, test.atLimit[0])
		exporter := Exporter{Querier: chatQuerier{exchanges: exchanges}}
		if summary, err := exporter.WriteRows(t.Context(), &out, options); err != nil || summary.Records != len(exchanges) {
			t.Errorf("at the limit: got %+v and the error %v, want %d rows", summary, err, len(exchanges))
		}

		out.Reset()
		exporter.Querier = chatQuerier{exchanges: append(exchanges, test.oneMore)}
		_, err := exporter.WriteRows(t.Context(), &out, options)
		if err == nil || !strings.Contains(err.Error(), test.want) || out.Len() > 0 {
			t.Errorf("got %d bytes and the error %v, want none and %q", out.Len(), err, test.want)
		}
		if files, err := os.ReadDir(options.TempDir); err != nil || len(files) > 0 {
			t.Errorf("got the temporary files %v and the error %v, want neither", files, err)
		}
	}
}

func TestLabelsAreNeverTruncated(t *testing.T) {
	const file = "request_id,label\na,1\nb,22\n"
	for maxBytes := range int64(len(file)) {
		if _, err := readLabels(strings.NewReader(file), maxBytes); !strings.Contains(fmt.Sprint(err), "is larger than") {
			t.Errorf("with a limit of %d bytes: got the error %v, want one about the size", maxBytes, err)
		}
	}
	if _, err := readLabels(strings.NewReader(file), int64(len(file))); err != nil {
		t.Errorf("at the limit: %v", err)
	}
}
