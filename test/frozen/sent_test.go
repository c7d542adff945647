/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package frozen

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// addSentEvents runs a sidecar, and adds the attributes that each kind of event really has, and the form of its ID.
func (d description) addSentEvents(t *testing.T) {
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, _ io.Writer) agenttest.Instance {
		config, configErrs := agentconfig.Parse(args)
		return agent.New(config, configErrs, agent.Environment{Logger: zap.NewNop(), Listener: proxy, AdminListener: admin})
	})
	model := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		if strings.Contains(r.URL.Path, "broken") {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, `{"predictions":[1]}`)
	}
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(http.HandlerFunc(model)),
		agenttest.WithSettings("inferenceService: m", "namespace: team-a", "component: predictor"))
	h.Post("/v1/models/m:predict", `{"instances":[[1]]}`)
	h.Post("/v1/models/broken:predict", `{"instances":[[1]]}`)

	for _, kind := range []string{cloudevent.KindRequest, cloudevent.KindResponse, cloudevent.KindFailure} {
		sent := h.Sink.WaitForKind(kind)
		d.add("id %s %s", kind, strings.Replace(sent.ID(), sent.Attribute(cloudevent.CorrelationID), "CORRELATIONID", 1))
		for header := range sent.Header {
			if name, isAttribute := strings.CutPrefix(strings.ToLower(header), "ce-"); isAttribute {
				d.add("sent %s %s", kind, name)
			}
		}
	}
}
