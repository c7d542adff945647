/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package demo makes up the traffic of a shop for "sidenote dev --demo". The same clients and models produce the past
// week, on a simulated clock, and the live requests.
package demo

import (
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// Namespace is the namespace of all services.
	Namespace = "demo"
	// Component is the attribute component of every event.
	Component = "predictor"

	// Notice tells the user what they are looking at, and where to begin.
	Notice = "Demo: all traffic is made up. Search for 4990 to see why a refund was wrong, " +
		"or open Usage to see which team spent the most."

	// Prices is a price file for all models.
	Prices = `
currency: EUR
models:
  - {model: shop-a, input: 15, output: 60}
  - {model: shop-b, input: 75, output: 300}
  - {model: shop-mini, input: 5, output: 20}
  - {model: fraud, request: 0.002}
`

	// wordTime is how long an LLM takes to generate a word.
	wordTime = 25 * time.Millisecond
)

// Service is one of the shop's InferenceServices.
type Service struct {
	Name string
	team string
	// model is the name that clients ask for.
	model string
}

var (
	assistant  = Service{Name: "assistant", team: "support", model: shopmodel.Careless}
	finder     = Service{Name: "finder", team: "search", model: shopmodel.Mini}
	copywriter = Service{Name: "copywriter", team: "marketing", model: shopmodel.Careful}
	fraud      = Service{Name: "fraud", team: "risk", model: "fraud"}

	// Services begins with the model of the shop's AI agent.
	Services = []Service{assistant, finder, copywriter, fraud}
)

// Revision returns the name of the stable Revision.
func (s Service) Revision() string {
	return s.Name + "-00001"
}

// Metadata returns the attributes of the service's events. One of them marks the traffic as made up.
func (s Service) Metadata() map[string]string {
	metadata := map[string]string{"team": s.team, "demo": "true"}
	if s == fraud {
		metadata[table.FeatureNamesAttribute] = "basket_value,account_age,distance"
	}
	return metadata
}

// NewModelServer serves the models of all services.
func NewModelServer() http.Handler {
	return newModelServer(shopmodel.Server{WordTime: wordTime})
}

func newModelServer(llm shopmodel.Server) http.Handler {
	mux := samplemodel.New()
	mux.Handle("/", llm)
	return mux
}
