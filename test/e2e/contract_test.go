//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
	"github.com/sidenote-dev/sidenote/test/conformance"
)

// TestContract runs the steps of the event contract through a Broker and a Trigger. Those with settings of their own
// are left to test/conformance itself.
func TestContract(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.addBroker()
	n.subscribe("all", "")
	var names, annotations []string
	for name, value := range conformance.Metadata {
		names = append(names, "example.com/"+name)
		annotations = append(annotations, "example.com/"+name+": '"+value+"'")
	}
	m := n.serve(inferenceService{name: "contracted", annotations: strings.Join(annotations, ", "),
		predictor: "minReplicas: 1, logger: {metadataAnnotations: [" + strings.Join(names, ", ") + "]}"})
	m.eventsAt("all")
	for _, step := range conformance.Steps {
		if step.Settings == nil {
			t.Run(step.Row, func(t *testing.T) { step.Check(&conformance.Fixture{T: t, Environment: throughBroker{m}}) })
		}
	}
}

// throughBroker is a place on the cluster.
type throughBroker struct{ *model }

func (p throughBroker) URL() string                 { return p.url() }
func (p throughBroker) Client() *http.Client        { return client }
func (p throughBroker) Received() []agenttest.Event { return p.events("all") }

func (p throughBroker) Await(_ conformance.T, what string, check func() error) { p.await(what, check) }

func (p throughBroker) Identity() map[string]string {
	return map[string]string{
		"source": p.service, "inferenceservicename": "contracted", "component": "predictor", "namespace": p.namespace.name, "revision": p.service + "-00001",
	}
}
