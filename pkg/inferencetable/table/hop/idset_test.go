/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop_test

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestIDSetAgreesWithAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 500 {
		var all hop.IDSet
		services, want := map[string]string{}, false
		for range random.IntN(4) {
			var rows rowset.Rows
			for range random.IntN(20) {
				x := &table.Exchange{Service: strconv.Itoa(random.IntN(2)), RequestID: strconv.Itoa(random.IntN(200))}
				if earlier, isKnown := services[x.RequestID]; isKnown && earlier != x.Service {
					want = true
				}
				services[x.RequestID], rows = x.Service, append(rows, x)
			}
			part, err := hop.ScanIDs(t.Context(), rows, rowset.AllRows(rows))
			if err != nil {
				t.Fatal(err)
			}
			all.Merge(part)
		}
		if got := all.IsShared(); got != want {
			t.Errorf("round %d: got shared = %t, want %t", round, got, want)
		}
	}
}

func TestBusyDayWithoutHopsNeedsNoSamples(t *testing.T) {
	querier := rowsQuerier{rows: parseRows("a one 0 5 request_id=1\nb two 0 5 request_id=2")}
	for requests, want := range map[int]bool{1_000_000: false, 1_000_001: true} {
		routes := hop.Routes{}
		for _, x := range querier.rows {
			routes.Add(hop.Route{Origin: hop.NewOrigin(x)}, table.Group{Exchanges: requests}, table.Sum{}, table.Sum{})
		}
		if mix, err := hop.FindMix(t.Context(), querier, table.Filter{}, routes); err != nil || mix.IsSampled != want {
			t.Errorf("twice %d requests: got %+v and %v, want sampled = %t", requests, mix, err, want)
		}
	}
}

func TestIDSetFindsOneSharedIDAmongMany(t *testing.T) {
	rows := make(rowset.Rows, 20_000)
	for i := range rows {
		id := strconv.Itoa(i)
		rows[i] = &table.Exchange{Service: strconv.Itoa(i % 3), ResponseID: "response-" + id}
		if i%2 == 0 {
			rows[i].RequestID, rows[i].ClientRequestID = id, id
		}
	}
	all, err := hop.ScanIDs(t.Context(), rows, rowset.AllRows(rows))
	if err != nil {
		t.Fatal(err)
	}
	for service, want := range map[string]bool{"0": false, "1": true} {
		last := rowset.Rows{{Service: service, ClientRequestID: "response-3000"}}
		ids, err := hop.ScanIDs(t.Context(), last, rowset.AllRows(last))
		if err != nil {
			t.Fatal(err)
		}
		if ids.Merge(all); ids.IsShared() != want {
			t.Errorf("an ID of service 0 at service %s: want shared = %t", service, want)
		}
	}
}
