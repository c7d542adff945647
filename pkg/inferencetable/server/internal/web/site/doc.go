/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package site has what all pages of the web UI share: authorization, routing, the filter in the URL, the header, the
// error page and the static files. It imports no package of pages, and has no store. Package web explains how to add a
// page.
//
//   - [Server] owns the routes and the templates of one UI. They are all added before it serves a request, and
//     sync.OnceValue parses the templates, so it needs no lock.
//   - [Route] says how the requests for one pattern are served.
//   - [Request] owns the state of one HTTP request: its [Viewer], its [Filter] and its time. It has no lock, because it
//     belongs to one handler.
//   - Viewer holds the Querier that reads only what the user may see.
//   - Filter and [TimeRange] hold the conditions and the period in a URL, and build the links that keep them.
//
// paths.go has the paths by which the pages of different packages link to each other.
package site
