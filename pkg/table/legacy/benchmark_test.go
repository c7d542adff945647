/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"net/http/httptest"
	"sync/atomic"
	"testing"

	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
)

// BenchmarkReceiver takes both events of an exchange from many senders at once, without the network.
func BenchmarkReceiver(b *testing.B) {
	to, _ := open(b, nil)
	receiver := to.Receiver()
	var exchanges atomic.Int64
	b.SetParallelism(64)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			n := int(exchanges.Add(1))
			for _, kind := range []string{"request", "response"} {
				r, err := cehttp.NewHTTPRequestFromEvent(b.Context(), "http://table", *event(kind, n, noon, `{"instances":[1,2,3,4]}`))
				if err != nil {
					b.Error(err)
					return
				}
				w := httptest.NewRecorder()
				if receiver.ServeHTTP(w, r); w.Code != 200 {
					b.Errorf("status %d", w.Code)
				}
			}
		}
	})
}
