/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package replay sends recorded requests to another model, and reports how its responses differ.
//
// The main type is [Replayer]. For each recorded exchange it sends the request to the target, and compares the response
// with the recorded one by its meaning (see [Comparer]). For an LLM it can also ask the recorded model again, the
// baseline, to discount sampling noise. The [Result] holds a new exchange with one of the [Outcomes]. A [ReportBuilder]
// sums results up into a [Report].
//
// The package neither reads nor writes a table. The caller selects the exchanges, leaves out those for which
// [SkipReason] or [IsSameModel] says so, and stores the results.
//
// Recorded requests are untrusted. Their paths cannot change the host, connections go through [egress.Dial], and
// neither redirects nor proxies are followed. A request is repeated only if the server asks for that with status 429
// or 503, and for a bounded time (see [Refusal]).
package replay
