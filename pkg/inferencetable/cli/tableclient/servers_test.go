/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestOneServerAsksTrinoForItsGroup(t *testing.T) {
	tests := map[string]struct {
		// groupSize is 1 if the two servers have a catalog each.
		groupSize    int
		engine, want table.Engine
	}{
		"large period":  {groupSize: 2, engine: table.EngineTrino, want: table.EngineTrino},
		"small period":  {groupSize: 2, engine: table.EngineEmbedded, want: table.EngineEmbedded},
		"other catalog": {groupSize: 1, engine: table.EngineTrino, want: table.EngineEmbedded},
	}
	for name, test := range tests {
		var locations []string
		for i := range 2 {
			responses := map[string]any{
				"/api/v1/server":    table.ServerInfo{ID: fmt.Sprint(i), Shard: i % test.groupSize, Servers: test.groupSize},
				"/api/v1/engine":    map[string]table.Engine{"engine": test.engine},
				"/api/v1/aggregate": table.Aggregation{Engine: test.engine},
			}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				if response, exists := responses[r.URL.Path]; exists {
					_ = json.NewEncoder(w).Encode(response)
				} else {
					w.WriteHeader(http.StatusTeapot)
				}
			}))
			t.Cleanup(server.Close)
			locations = append(locations, server.URL)
		}
		servers, err := ConnectAll(t.Context(), locations)
		if err != nil {
			t.Fatal(err)
		}

		// These servers have no rows to send, so only Trino can answer.
		result, err := Merge(servers).Aggregate(t.Context(), table.AggregateQuery{Filter: table.Filter{Engine: table.EngineAuto}})
		if result.Engine != test.want || (err == nil) != (test.want == table.EngineTrino) {
			t.Errorf("%s: got %v, %v, want %v", name, result.Engine, err, test.want)
		}
	}
}
