/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudevent_test

import (
	"fmt"

	"github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// A subscriber reports the failures of models, and skips the requests that clients have cancelled.
func Example() {
	// In a service, pass this function to StartReceiver of the SDK's client.
	receive := func(e event.Event) {
		attributes := e.Extensions()
		if e.Type() == cloudevent.TypeFailure && attributes[cloudevent.EndedBy] == cloudevent.EndedByServer {
			fmt.Println(e.Source(), "has failed")
		}
	}

	for source, endedBy := range map[string]string{"fraud": "server", "chat": "client"} {
		e := event.New()
		e.SetType("io.kubeflow.serving.inference.failure")
		e.SetSource(source)
		e.SetExtension("endedby", endedBy)
		receive(e)
	}
	// Output: fraud has failed
}
