/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/export"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

// exportFormat is a value of --format.
type exportFormat struct {
	// noun is what the summary calls one record.
	noun  string
	write func(ctx context.Context, exporter *export.Exporter, out io.Writer) (*export.Summary, error)
}

type exportOptions struct {
	filter filterFlags
	from   location
	format string
	output string
}

func newExportCommand(backends Backends) *cobra.Command {
	var options exportOptions
	command := &cobra.Command{
		Use:   "export [WORD...] --output FILE",
		Short: "Write the exchanges in an inference table to a file for other tools",
		Long: `Write the exchanges that match the filters and contain all words to a file,
oldest first. The file appears only when it is complete, and only you can read it.
It is a copy that sidenote erase does not reach.

The exit status is 1 if files of the table were unreadable, and 2 if no file was
written.`,
		RunE: func(command *cobra.Command, args []string) error {
			return withRemedy(options.run(command, args, backends))
		},
	}
	options.filter.addTo(command)
	options.from.addTo(command)
	command.Flags().StringVar(&options.format, "format", "rows", "`format` of the file: rows or chats")
	command.Flags().StringVarP(&options.output, "output", "o", "", "`file` to write. An existing file is replaced")
	return command
}

func (o *exportOptions) formats() map[string]exportFormat {
	return map[string]exportFormat{
		"chats": {noun: "conversation", write: writeChats},
	}
}

func writeChats(ctx context.Context, exporter *export.Exporter, out io.Writer) (*export.Summary, error) {
	return exporter.WriteChats(ctx, out)
}

func (o *exportOptions) run(command *cobra.Command, args []string, backends Backends) error {
	formats := o.formats()
	format, isKnown := formats[o.format]
	if !isKnown {
		names := slices.Sorted(maps.Keys(formats))
		return fmt.Errorf("invalid --format %q: must be %s", o.format, strings.Join(names, " or "))
	}
	if o.output == "" || o.output == "-" {
		return errors.New("set --output to the name of the file to write")
	}
	filter, err := o.filter.parseSearch(args)
	if err != nil {
		return err
	}

	ctx, stderr := command.Context(), command.ErrOrStderr()
	source, err := o.from.open(ctx, backends, stderr)
	if err != nil {
		return err
	}
	defer source.close()
	file, err := createAtomicFile(o.output)
	if err != nil {
		return fmt.Errorf("invalid --output: %w", err)
	}
	defer file.discard()

	progress, stopProgress := startProgress(ctx, source, filter, 0)
	summary, err := format.write(ctx, &export.Exporter{
		Querier:  source,
		Filter:   filter,
		Progress: func() { _ = progress.Add(1) }, // It fails only if the table has grown since it was counted.
	}, file)
	stopProgress()
	if ctx.Err() != nil {
		return fmt.Errorf("the export was interrupted, and %s was not written: %w", o.output, ctx.Err())
	}
	if err != nil {
		return err
	}

	if summary.Records == 0 {
		printExportDetails(stderr, summary)
		return errors.Join(o.explainEmpty(ctx, source, filter, summary), unreadableFilesError(summary.Unreadable))
	}
	if err := file.commit(); err != nil {
		return err
	}
	fmt.Fprintf(stderr, "Wrote %s from %s to %s\n",
		terminal.Count(summary.Records, format.noun), countExchanges(summary.Exchanges), o.output)
	printExportDetails(stderr, summary)
	return unreadableFilesError(summary.Unreadable)
}

// explainEmpty returns the error of an export without records. An empty file would only fail later, in another tool.
func (o *exportOptions) explainEmpty(
	ctx context.Context, source *openedTable, filter table.Filter, summary *export.Summary,
) error {
	if len(summary.Skipped) > 0 {
		return fmt.Errorf("%s was not written: no matching exchange can be exported with --format %s", o.output, o.format)
	}
	if err := table.CheckFields(ctx, source, filter); err != nil {
		return err
	}
	return fmt.Errorf("%s was not written: no exchange matches in %s", o.output, source.name)
}

func printExportDetails(out io.Writer, summary *export.Summary) {
	for _, reason := range slices.Sorted(maps.Keys(summary.Skipped)) {
		fmt.Fprintf(out, "Skipped %s: %s\n", countExchanges(summary.Skipped[reason]), reason)
	}
	for _, note := range summary.Notes {
		fmt.Fprintln(out, note)
	}
}
