/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/completion"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/pricesflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/otlp"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
)

// defaultAgentPort is the port that "sidenote dev" tries first for its agents.
const defaultAgentPort = 9081

const devLong = `Log the requests to a model server without a cluster. One process runs the
sidecar, an in-memory Broker, your Triggers and an inference table.

Send requests to the URL that is printed at startup. Each request is printed to
the terminal and can be searched in the web UI.

Ctrl-C shuts down after all pending events have been delivered. An HTTP
subscriber or OTLP endpoint that makes no progress for 30 seconds is skipped, and
a second Ctrl-C discards the pending events. If any event was lost, the command
prints how many and exits with status 1.`

const devExample = `  # Explore the web UI with a week of made-up traffic:
  sidenote dev --demo

  # Log the traffic of a running model server:
  sidenote dev --target http://localhost:11434 --metadata team=ai-platform

  # Also send the events to the subscriber of your Trigger:
  sidenote dev --target http://localhost:11434 --metadata team=a -f trigger.yaml

  # Log the calls to a hosted API. The client sends its key as usual:
  sidenote dev --target https://api.openai.com/v1

  # Use your cluster manifests. Triggers with a subscriber URL receive events:
  sidenote dev -f config/ --target my-model=http://localhost:8000

  # Print the events as JSON lines:
  sidenote dev --target http://localhost:8000 -o json | jq .data`

// NewCommand returns the command "dev".
func NewCommand() *cobra.Command {
	var (
		options      Options
		outputFormat outputflag.Format
	)
	cmd := &cobra.Command{
		Use:     "dev",
		Short:   "Try Sidenote on this machine, without a cluster",
		Long:    devLong,
		Example: devExample,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options.JSON = outputFormat.IsJSON()
			options.Stdout = cmd.OutOrStdout()
			options.Stderr = cmd.ErrOrStderr()
			if options.Demo {
				if err := checkDemoFlags(cmd); err != nil {
					return err
				}
			}

			abort, stop := notifyOnSecondSignal()
			defer stop()
			options.Abort = abort
			err := Run(cmd.Context(), options)
			if _, hasLost := errors.AsType[LossError](err); hasLost {
				return exitstatus.Found(err)
			}
			return err
		},
	}

	flags := cmd.Flags()
	flags.BoolVar(&options.Demo, "demo", false,
		"run the sample models of a shop, with a week of made-up traffic and live requests, all marked demo=true")
	flags.StringArrayVar(&options.Targets, "target", nil,
		"`URL` of the model server, or NAME=URL for a model in the manifests. Can be repeated. "+
			"It can use https and have a base path, as for a hosted API or a gateway. "+
			"Credentials in the URL or in a client's headers and query are passed on, and not stored. "+
			"A model without a target is served by a built-in sample model")
	flags.StringArrayVar(&options.Metadata, "metadata", nil,
		"attribute to add to every event, as `NAME=VALUE`. Can be repeated")
	flags.StringArrayVarP(&options.Files, "filename", "f", nil,
		"`file` or directory with the manifests of InferenceServices, Knative Services, bindings and Triggers. Can be repeated")
	flags.IntVar(&options.Port, "port", defaultAgentPort,
		"`port` that the sidecar listens on. If it is in use, the next free port is used")
	flags.IntVar(&options.UIPort, "ui-port", access.DefaultPort,
		"`port` of the web UI. If it is in use, the next free port is used")
	flags.StringVar(&options.SaveDir, "save", "",
		"`directory` in which to save the requests as Parquet files. By default they are deleted on exit")
	flags.StringVar(&options.OTLP, "otlp", "", otlp.EndpointHelp)
	flags.BoolVar(&options.OTLPContent, "otlp-content", false, otlp.IncludeContentHelp)
	flags.BoolVar(&options.ExchangeEvents, "exchange-events", false,
		"also send each request to the Broker as one event, together with its response, for evaluators such as an LLM judge")
	options.Redact.AddFlags(flags)
	flags.StringVar(&options.PseudonymKeyFile, "pseudonym-key-file", "",
		"`file` with the key for redact.pseudonyms in the manifests. Without it, those attributes are dropped")
	pricesflag.AddTo(cmd, &options.Prices, pricesflag.ServerHelp)
	flags.BoolVar(&options.Full, "full", false,
		"print complete request and response bodies instead of one-line previews")
	outputFormat.AddTo(cmd,
		"each event is printed as one line, and all other output goes to stderr")
	flags.BoolVar(&options.Once, "once", false,
		"send one prediction to the sample model, print its events, by Trigger if there are any, and exit")
	completion.Register(cmd)
	return cmd
}

// notifyOnSecondSignal returns a channel that is closed at a Ctrl-C that follows SIGINT or SIGTERM. The first signal
// cancels the command's context. The second is handled here so that the command can still count the discarded events
// and remove its temporary files. A further Ctrl-C terminates the process, and a repeated SIGTERM changes nothing.
func notifyOnSecondSignal() (received <-chan struct{}, stop func()) {
	const signalCount = 2
	signals := make(chan os.Signal, signalCount)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)

	secondSignal := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer signal.Stop(signals)
		for isShuttingDown := false; ; isShuttingDown = true {
			select {
			case latest := <-signals:
				if isShuttingDown && latest == os.Interrupt {
					close(secondSignal)
					return
				}
			case <-stopped:
				return
			}
		}
	}()
	return secondSignal, func() { close(stopped) }
}
