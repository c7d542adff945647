/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// ModelLister lists the models whose URLs the forms suggest.
type ModelLister interface {
	Models(context.Context) ([]table.Model, error)
}

// compareOptions configures the pages.
type compareOptions struct {
	// Models and Replays are required. The results are saved in Replays.
	Models  ModelLister
	Replays *replaycache.Cache
	// AllowLoopback lets users send requests to localhost.
	AllowLoopback bool
}

// comparePages serves the forms "Compare models" and "Send again", and runs their replays.
type comparePages struct {
	*Server
	store         ModelLister
	replays       *replaycache.Cache
	allowLoopback bool
}

// registerCompare adds the pages to the operator's server, which must also have the pages that show replays.
func registerCompare(server *Server, options compareOptions) {
	s := &comparePages{Server: server, store: options.Models, replays: options.Replays, allowLoopback: options.AllowLoopback}
	s.Handle("GET /exchange/{key}/resend", s.handleResendForm)
	s.HandleRoute("POST /exchange/{key}/resend", Route{Handler: s.handleResend, Account: replayAccount})
	s.Handle("GET "+ComparePath, s.handleCompareForm)
	s.HandleRoute("POST "+ComparePath, Route{Handler: s.handleCompare, Account: replayAccount})
}
