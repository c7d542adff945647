/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package exchange records exchanges as they pass through a transport. An exchange is a request with its response, over
// HTTP or as messages of a WebSocket or a gRPC stream. The package applies the filters and sampling, copies the bodies,
// and builds the events off the request path.
//
// # Terms
//
//   - A frame is one piece of a streamed response, such as a server-sent event. The frames of an LLM's stream can be
//     merged into one JSON response. The raw frames are then needed only if the stream fails.
//   - An exchange is shed if it is served but not logged, because the sidecar is overloaded (shed.go).
//   - The request of an unsampled exchange is held in memory, so that it can be logged if the exchange fails (hold.go).
//   - An unsampled exchange is a candidate if a condition of sampling.always may yet keep it. Its response is captured
//     as that of a sampled one, and the conditions are evaluated when its event is built.
//   - A body without an event of its own is skipped. It is still read if the exchange has a usage event (worker.go).
//   - An exchange is early if it began before the settings were known. Its events wait for the end of the
//     pause (pause.go), and then get the settings of that moment (early.go).
//   - A WebSocket or gRPC stream is not logged per message if its messages could not be split into exchanges. The
//     attribute unsplit gives the reason.
//
// # Structure
//
//	Transport, Observe -> exchange -> jobQueue -> worker -> Sender
//
// A [Recorder] starts an exchange for each request, or a connection that splits its messages into exchanges. Both reach
// the following parts through the Recorder, which also owns the memory limiter for idle connections. No part calls the
// Recorder directly.
//
//	configStore       the settings, and the pause (configs.go)
//	loopDetector      the sidecar's token, and when it last came back (loop.go)
//	shedder           the decision to shed, and the counts and weights of shed exchanges (shed.go, weights.go)
//	registry          the open exchanges and connections, whose spare memory it can reclaim (registry.go)
//	largeBodyLimits   how far a body may exceed maxPayloadBytes (large.go)
//	jobQueue          the finished bodies, with their number, size and age (jobqueue.go)
//	worker            the jobs that it has taken, and the counts of what their events omit (worker.go)
//	ledger            the accounting of events that are never built (ledger.go)
//	unsplitCounter    the counts of connections that are not logged per message (unsplit.go)
//
// # Concurrency
//
// An exchange has a mutex that protects its bodies and decoders. It moves a finished body to an eventJob, which then
// belongs to the worker. The state of a connection belongs to its goroutine, which reads from a chunkQueue. A
// requestBodyReader holds its own mutex while it reports a chunk, so that mutex is taken before that of the exchange.
//
// registry, shedder, shedWeights, worker, unsplitCounter, chunkQueue and earlyExchange each have a mutex for their own
// fields. It may be taken while an exchange is locked, so its holder never waits for an exchange. configStore,
// loopDetector, jobQueue and ledger use atomic operations. Only registry.reclaimFrames waits for the lock of one
// exchange while that of another may be held.
package exchange
