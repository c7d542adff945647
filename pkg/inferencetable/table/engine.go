/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"slices"
)

// Engine selects the query engine for [Querier.Aggregate] and [Querier.MetadataKeys]: embedded, auto or trino.
type Engine int

const (
	// EngineEmbedded reads the files and the head on the table server.
	EngineEmbedded Engine = iota
	// EngineAuto selects Trino if it is configured, the filter searches for no words, and the relevant files are large.
	// Otherwise it selects EngineEmbedded. Trino can take seconds, so do not poll with EngineAuto.
	EngineAuto
	// EngineTrino reads the flushed rows of all servers that share a catalog.
	EngineTrino
)

// ErrNoTrino is the error for [EngineTrino] if Trino is not configured. It matches [ErrInvalid].
var ErrNoTrino = Invalidf("cannot use the engine trino: it needs a table server with --trino")

var engineNames = []string{EngineEmbedded: "embedded", EngineAuto: "auto", EngineTrino: "trino"}

func (e Engine) String() string {
	return engineNames[e]
}

// MarshalText implements [encoding.TextMarshaler].
func (e Engine) MarshalText() ([]byte, error) {
	return []byte(e.String()), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler]. The error matches [ErrInvalid].
func (e *Engine) UnmarshalText(text []byte) error {
	index := slices.Index(engineNames, string(text))
	if index < 0 {
		return Invalidf("invalid engine %.100q: use %s", text, listChoices(engineNames))
	}
	*e = Engine(index)
	return nil
}

// ChooseEngine resolves [EngineAuto] to the engine that would run a query with this filter. It reads no rows. Call it
// once before several related aggregations, so that all use the same engine.
func ChooseEngine(ctx context.Context, querier Querier, filter Filter) (Engine, error) {
	if filter.Engine != EngineAuto {
		return filter.Engine, nil
	}
	return querier.PreferredEngine(ctx, filter)
}
