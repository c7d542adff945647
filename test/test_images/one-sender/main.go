/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// One-sender is a proxy for a table server's pod. It forwards the events of the first sidecar that it sees, and
// acknowledges and drops all others, as the Kafka Broker does with a filter that was removed from a Trigger.
package main

import (
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"
)

func main() {
	table := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:8080"})
	var chosen string
	var choose sync.Once
	handler := func(w http.ResponseWriter, r *http.Request) {
		instance := r.Header.Get("Ce-Agentinstance")
		choose.Do(func() { chosen = instance })
		if instance == chosen {
			table.ServeHTTP(w, r)
		}
	}

	server := &http.Server{Addr: ":8081", Handler: http.HandlerFunc(handler), ReadHeaderTimeout: time.Minute}
	log.Fatal(server.ListenAndServe())
}
