/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Event-display is the subscriber used in the samples. It prints each CloudEvent that it receives to stdout in the
// CloudEvents JSON format, indented: all attributes are top-level fields, and JSON data appears inline.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"

	cloudevents "github.com/cloudevents/sdk-go/v2"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	client, err := cloudevents.NewClientHTTP()
	if err != nil {
		log.Fatalf("failed to create CloudEvents client: %v", err)
	}

	encoder := json.NewEncoder(os.Stdout)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)

	// The SDK calls printEvent concurrently.
	var mu sync.Mutex
	printEvent := func(event cloudevents.Event) error {
		mu.Lock()
		defer mu.Unlock()
		return encoder.Encode(event)
	}

	if err := client.StartReceiver(ctx, printEvent); err != nil {
		log.Fatalf("failed to receive events: %v", err)
	}
}
