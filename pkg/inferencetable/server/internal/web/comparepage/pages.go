/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package comparepage serves the forms that send recorded requests to a model: "Compare models" for the requests of a
// filter, and "Send again" for one. Only the operator sees them. Package replaypage shows the results.
//
// The type pages has the handlers, and [Register] has their routes. It holds the replay cache, which has its own lock. A
// latestExchanges owns the selection of one form, and a targetForm the fields that say where to send it. A replayJob owns
// one running replay and its report. The package's only lock is in streamReplay, where it serializes the progress and the
// writes to the response.
package comparepage

import (
	"context"
	"embed"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

//go:embed templates
var templates embed.FS

// ModelLister lists the models whose URLs the forms suggest.
type ModelLister interface {
	Models(context.Context) ([]table.Model, error)
}

// Options configures the pages.
type Options struct {
	// Models and Replays are required. The results are saved in Replays.
	Models  ModelLister
	Replays *replaycache.Cache
	// AllowLoopback lets users send requests to localhost.
	AllowLoopback bool
}

// pages serves the forms "Compare models" and "Send again", and runs their replays.
type pages struct {
	*site.Server
	store         ModelLister
	replays       *replaycache.Cache
	allowLoopback bool
}

// Register adds the pages to the operator's server, which must also have the pages that show replays.
func Register(server *site.Server, options Options) {
	s := &pages{Server: server, store: options.Models, replays: options.Replays, allowLoopback: options.AllowLoopback}
	s.AddTemplates(templates, nil)
	s.Handle("GET /exchange/{key}/resend", s.handleResendForm)
	s.HandleRoute("POST /exchange/{key}/resend", site.Route{Handler: s.handleResend, Account: replayAccount})
	s.Handle("GET "+site.ComparePath, s.handleCompareForm)
	s.HandleRoute("POST "+site.ComparePath, site.Route{Handler: s.handleCompare, Account: replayAccount})
}
