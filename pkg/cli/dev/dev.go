/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package dev implements "sidenote dev", which runs Sidenote without a cluster. One process contains an agent for each
// model server, an in-memory Broker with the user's Triggers, and an inference table with its web UI.
package dev

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// Options configures Run. Most fields correspond to a flag of "sidenote dev".
type Options struct {
	// Demo replaces the models and the prices with a shop's, and makes up their traffic.
	Demo bool
	// Files lists manifest files, and directories that contain them. If it is empty, there is one model, named "model".
	Files []string
	// Targets lists the model servers, each as URL, or as NAME=URL for a model in Files. A model without a target is
	// served by the built-in sample model.
	Targets []string
	// Metadata lists attributes to add to every event, each as NAME=VALUE.
	Metadata []string
	// Port is the first port that agents try to listen on. Each agent takes the next free port. Zero selects any port.
	Port int
	// UIPort is the first port that the web UI tries to listen on. Zero selects any port.
	UIPort int
	// SaveDir is the directory of the inference table. If it is empty, the table is deleted on exit.
	SaveDir string
	// OTLP is the URL of an OTLP/HTTP endpoint that receives a span for each exchange, or empty.
	OTLP string
	// OTLPContent adds inputs and outputs to the spans.
	OTLPContent bool
	// ExchangeEvents sends each row of the table to the Broker of its model.
	ExchangeEvents bool
	// Redact says what is redacted in the inference table.
	Redact redact.Options
	// PseudonymKeyFile is the file with the key for redact.pseudonyms, or empty.
	PseudonymKeyFile string
	// Prices is the price list for computing costs, or nil.
	Prices *usage.Prices
	// Once sends one prediction to each sample model, prints what the Triggers receive, and exits.
	Once bool
	// Full prints complete bodies instead of one-line previews.
	Full bool
	// JSON prints each event to Stdout as a line of JSON, and everything else to Stderr.
	JSON bool

	// Stdout and Stderr must be safe for concurrent use.
	Stdout io.Writer
	Stderr io.Writer
	// Closing Abort interrupts the shutdown, and the pending events are lost. Abort may be nil.
	Abort <-chan struct{}
}

// infoWriter returns the destination for informational output, which must stay out of a stream of JSON.
func (o Options) infoWriter() io.Writer {
	if o.JSON {
		return o.Stderr
	}
	return o.Stdout
}

// LossError says how many events were lost, and where.
type LossError struct{ error }

// Run serves until ctx is done, or, if Options.Once is set, until the sample predictions are complete. It then shuts
// down gracefully, waiting until all events are delivered. It returns an error if the options are invalid, and a
// [LossError] if any event was lost.
func Run(ctx context.Context, options Options) error {
	topology, err := newTopology(options)
	if err != nil {
		return err
	}
	if err := checkSaveDir(options); err != nil {
		return err
	}
	if options.PseudonymKeyFile != "" {
		if _, err := pseudonym.ReadKey(options.PseudonymKeyFile); err != nil {
			return fmt.Errorf("--pseudonym-key-file: %w", err)
		}
	}
	p, err := newPipeline(ctx, topology, options)
	if err != nil {
		return err
	}

	runErr := p.run(ctx)
	shutdownErr := p.shutdown()
	if options.Once && runErr == nil {
		p.deliveries.print(options.infoWriter(), topology.triggers)
	}
	return errors.Join(runErr, shutdownErr)
}
