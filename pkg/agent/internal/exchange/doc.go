/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package exchange records exchanges as they pass through a transport. An exchange is a request with its response, over
// HTTP or as messages of a WebSocket or a gRPC stream. The package applies the filters and sampling, copies the bodies,
// and builds the events off the request path.
//
// The package uses these terms:
//
//   - A frame is one piece of a streamed response, such as a server-sent event. The frames of an LLM's stream can be
//     merged into one JSON response. The raw frames are then needed only if the stream fails.
//   - An exchange is shed if it is served but not logged, because the agent is overloaded (shed.go).
//   - The request of an unsampled exchange is held in memory, so that it can be logged if the exchange fails (hold.go).
//   - An unsampled exchange is a candidate if a condition of sampling.always may yet keep it. Its response is captured
//     as that of a sampled one, and the conditions are evaluated when its event is built.
//   - A body without an event of its own is skipped. It is still read if the exchange has a usage event (worker.go).
//   - An exchange is early if it began before the settings were known. Its events wait for the end of the
//     pause (pause.go), and then get the settings of that moment (early.go).
//   - A WebSocket or gRPC stream is unsplit if its messages could not be logged as separate exchanges.
package exchange
