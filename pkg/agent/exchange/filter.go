/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// maxHops is how many events in a row may cause exchanges that give events. A Trigger can send the events
// of a model back to it, or those of two models to each other: this ends it.
const maxHops = 2

// hopsOf counts the events that caused a request, one after the other: 0 for one that is no event.
func hopsOf(header http.Header) int {
	if header.Get("Ce-Id") == "" && !strings.HasPrefix(header.Get("Content-Type"), "application/cloudevents") {
		return 0
	}
	before, _ := strconv.Atoi(header.Get(event.HopsHeader))
	return min(max(before, 0), maxHops) + 1
}

// sample decides by chance whether an exchange gives events, and how many exchanges it stands for. The sum
// of the rates is the number of all exchanges, on average and without a bias: of a rate that isn't a whole
// number, such as 33.3 for 3 percent, chance chooses one of the two beside it.
func sample(percent float64) (sampled bool, rate int) {
	if percent == 0 {
		return true, 0
	}
	exact := 100 / percent
	low := math.Floor(exact)
	high := low + 1
	if rate = int(high); rand.Float64() < (1/exact-1/high)/(1/low-1/high) {
		rate = int(low)
	}
	return rand.IntN(rate) == 0, rate
}

// healthPaths are what a GET asks for the health, state or metrics of a server or its models by. In the V1
// and the Open Inference Protocol a prediction is always a POST.
var healthPaths = agentconfig.PathFilter{
	"/", "/health*", "/readyz", "/livez", "/metrics", "/ping", "/-/healthz", "/-/ready", "/version", "/v1/health/*",
	"/v1/models", "/v1/models/*", "/v2", "/v2/*",
}

// healthMethods are the like in gRPC.
var healthMethods = agentconfig.PathFilter{
	"/grpc.health.v1.Health/*", "/grpc.reflection.*",
	"/inference.GRPCInferenceService/Server*", "/inference.GRPCInferenceService/ModelReady", "/inference.GRPCInferenceService/ModelMetadata",
}

// isPrediction reports whether a request is one that the settings choose. Maybe says that it is none if its
// body turns out to be empty, of which a chunked request doesn't tell.
func isPrediction(r *http.Request, paths agentconfig.PathFilter) (is, maybe bool) {
	selected, named := paths.Match(r.URL.Path)
	if !selected || r.Method == http.MethodOptions { // A browser asks whether it may ask.
		return false, false
	}
	if r.Method != http.MethodPost && event.IsMCPPath(r.URL.Path) {
		// A client waits for notices by GET, and ends its session by DELETE. Servers may refuse both.
		return named, false
	}
	if r.Method == http.MethodPost && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		asks, _ := healthMethods.Match(r.URL.Path)
		return named || !asks, false
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead || r.ContentLength > 0 || strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return true, false
	}
	asks, _ := healthPaths.Match(r.URL.Path)
	probes := strings.HasPrefix(r.UserAgent(), "kube-probe/") || r.Header.Get("K-Network-Probe") != "" || r.Header.Get("K-Kubelet-Probe") != ""
	if !probes && (named || !asks) {
		return true, false
	}
	chunked := r.ContentLength < 0
	return chunked, chunked
}
