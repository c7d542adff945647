/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package web is the web UI of the inference table. It serves only HTML and what HTML refers to: programs use package
// api.
//
// There are two UIs. The operator's, from [New], does no authentication: wrap it in an access.Guard. The one for teams,
// from [NewForTeams], is read-only. Each creates a site.Server, which authorizes, routes and renders, and registers its
// pages there.
//
// # Types
//
// Each group of pages has a type, whose methods are the handlers. It owns only what those pages need:
//
//	queryPages         models, requests, conversations, usage  both UIs  the price list, the latest drift checks
//	driftpage.pages    features and their drift                both UIs  the attribute that identifies a team
//	operatorPages      lost events, thumbs up and down         operator  the store
//	replaypage.pages   saved replays and their downloads       operator  the replay cache
//	comparepage.pages  the forms that start a replay           operator  the replay cache, the list of models
//
// The types of both UIs have no store. They read the table through the Querier of a site.Request, which is scoped for a
// team. No type changes after it is registered, so none has a lock. The store and the replay cache have their own.
//
// # Adding a page
//
// If the page belongs to one of these groups, add a handler to that type, and its route to queryPages.register, to [New]
// for operatorPages, or to the package's function Register. A page with state of its own gets a new package like
// driftpage, which New and, if teams may see it, NewForTeams register. To give the page a tab, add it to site.tabs.
//
// Each resource has one file. A handler parses the request, calls the table, and renders a typed view with the template
// of the same name, from its package's directory templates. If it returns an error instead, [site.StatusCode] chooses the
// status.
//
// Everything in an exchange is untrusted. Templates escape it, nothing in it is loaded or linked, and budgets bound how
// much of it a page shows.
package web
