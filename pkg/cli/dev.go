/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/dev"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
)

func newDevCommand() *cobra.Command {
	var options dev.Options
	var output string
	var printYAML bool
	command := &cobra.Command{
		Use:   "dev",
		Short: "Run the agent and a Broker on this machine, without a cluster",
		Long: `Run the agent in front of a model, and a Broker with Triggers, in one process.

Call the model through the address that is printed. Each exchange appears on the
screen, and on a page that can be searched. Ctrl-C ends everything.`,
		Example: `  # In front of a model server that runs already:
  sidenote dev --target http://localhost:11434 --metadata team=ai-platform

  # With the YAML that goes to the cluster. Subscribers that are URLs get events:
  sidenote dev -f config/ --target my-model=http://localhost:8000

  # Only the events, for jq:
  sidenote dev --target http://localhost:8000 -o json | jq .data`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			options.Stdout, options.Stderr = command.OutOrStdout(), command.ErrOrStderr()
			switch output {
			case "":
			case "json":
				options.JSON = true
			default:
				return fmt.Errorf("--output %s: write json, or leave it out", output)
			}
			if printYAML {
				return dev.PrintYAML(options)
			}
			abort, stop := notifyOnSecondSignal()
			defer stop()
			options.Abort = abort
			return dev.Run(command.Context(), options)
		},
	}
	flags := command.Flags()
	flags.StringArrayVar(&options.Targets, "target", nil, "address of a model server, as `URL`, or NAME=URL for a model of -f. Without one, a sample model answers")
	flags.StringArrayVar(&options.Metadata, "metadata", nil, "attribute of every event, as `NAME=VALUE`. May be given several times")
	flags.StringArrayVarP(&options.Files, "filename", "f", nil, "`file` or folder with InferenceServices, LoggerBindings and Triggers. May be given several times")
	flags.IntVar(&options.Port, "port", 9081, "`port` to listen on. If it is taken, the next free one")
	flags.IntVar(&options.UIPort, "ui-port", page.DefaultPort, "`port` of the page. If it is taken, the next free one")
	flags.StringVar(&options.Save, "save", "", "`folder` that keeps the exchanges, in Parquet files by day and service")
	flags.StringVar(&options.OTLP, "otlp", "", "`URL` of an OpenTelemetry backend that gets each exchange as a span. OTEL_EXPORTER_OTLP_HEADERS has its keys")
	flags.BoolVar(&options.OTLPContent, "otlp-content", false, "send the questions and answers with the spans")
	flags.StringSliceVar(&options.Redact, "redact", nil, table.RedactHelp)
	flags.BoolVar(&options.Full, "full", false, "show questions and answers whole")
	flags.StringVarP(&output, "output", "o", "", "`json`: print each event on a line, and everything else to the standard error")
	flags.BoolVar(&options.Once, "once", false, "send one prediction to the sample model, show who gets its events, and end")
	flags.BoolVar(&printYAML, "print-yaml", false, "print what does the same on a cluster, and end")
	return command
}

// notifyOnSecondSignal returns a channel that is closed at the second SIGINT or SIGTERM. The first one cancels the
// command's context. Handling the second one lets the command count what it discards and remove its temporary files.
// A third one terminates the process.
func notifyOnSecondSignal() (received <-chan struct{}, stop func()) {
	const signalCount = 2
	signals := make(chan os.Signal, signalCount)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)

	secondSignal := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer signal.Stop(signals)
		for range signalCount {
			select {
			case <-signals:
			case <-stopped:
				return
			}
		}
		close(secondSignal)
	}()
	return secondSignal, func() { close(stopped) }
}
