/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package demo makes up the traffic of a shop for "sidenote dev --demo". The same clients and models produce the past
// week, on a simulated clock, and the live requests.
package demo

import (
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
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
	// visitInterval is the mean time between two visits, both live and in the history. A shorter one would delay the
	// start, which stores a week of visits.
	visitInterval = 110 * time.Second

	// The service copywriter fails this share of its requests. Its outage began outageAge before the demo started.
	outageFailureRate = 0.6
	outageAge         = 5 * time.Hour
	overloadedBody    = `{"error":{"message":"the model is overloaded"}}`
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
	// gateway is a service that forwarded a single request to copywriter, and has logged nothing since.
	gateway = Service{Name: "gateway", team: "platform", model: copywriter.model}

	// Services lists the services that get live traffic. The assistant must be first.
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

// NewModelServer returns the live model server of the service with the given name.
func NewModelServer(serviceName string) http.Handler {
	models := newModelServer(shopmodel.Server{WordTime: wordTime})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if serviceName == copywriter.Name && rand.Float64() < outageFailureRate {
			http.Error(w, overloadedBody, http.StatusServiceUnavailable)
			return
		}
		models.ServeHTTP(w, r)
	})
}

func newModelServer(llm shopmodel.Server) http.Handler {
	mux := samplemodel.New()
	mux.Handle("/", llm)
	return mux
}
