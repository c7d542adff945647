/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package export implements "sidenote export", which writes exchanges as rows, chats or test cases.
package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/tableprogress"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/tempfiles"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// recordNouns says for each value of --format what the summary calls one record.
var recordNouns = map[string]string{"chats": "chat", "evals": "test case", "rows": "row"}

// formatsByExtension maps a file extension to the format that it implies. "" marks an unsupported format.
var formatsByExtension = map[string]string{
	".parquet": "rows", ".jsonl": "chats", ".ndjson": "chats", ".json": "chats", ".csv": "", ".tsv": "", ".xlsx": "",
}

type exportOptions struct {
	filter filterflag.Flags
	from   tableclient.Flags
	format string
	output string

	labelsPath   string
	featureNames string
}

// NewCommand returns the command "export".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options exportOptions
	command := &cobra.Command{
		Use:   "export [CONDITION | WORD]... --output FILE",
		Short: "Write requests to a file for analysis, training or evaluation",
		Long: `Export logged requests as a dataset. Conditions and words select them, as in
sidenote find. The file appears when it is complete, and only you can read it.
Erasing requests later does not remove them from the file.

If several selected services have logged a request, such as a gateway and its
model, only the row of the last service in that chain is written.

--format rows writes Parquet for predictive models, with one row per prediction.
The first columns are time, correlation_id, request_id, row, revision and
sampled_rate. Next come the features, outputs, scores and labels, and then any
other lists in the responses, such as probabilities. The last columns are the
event attributes, each named metadata.NAME.

For LLMs, --format chats writes one JSON line per chat, for fine-tuning with TRL.
--format evals writes one test case per request, for Inspect AI and promptfoo.

The exit status is 1 if files of the table were unreadable, or if nothing in the
--labels file matched a request. It is 2 if no file was written.`,
		Example: `  # Write the features and predictions of the last week:
  sidenote export --where service=my-model --since 7d --output rows.parquet

  # Add the ground truth from a file with the header request_id,row,label:
  sidenote export --where service=my-model --labels labels.csv --output rows.parquet

  # Write the conversations with an LLM as a training set:
  sidenote export --where model=llama --format chats -o train.jsonl

  # Write the answers that got a thumbs-down as test cases:
  sidenote export --where 'score.helpful<1' --format evals --output bad.jsonl`,
		RunE: func(command *cobra.Command, args []string) error {
			return tableclient.WithRemedy(options.run(command, args, backends))
		},
	}
	options.filter.AddTo(command)
	options.filter.AddKeyFlag()
	options.from.AddTo(command, backends.Cluster)
	command.Flags().StringVar(&options.format, "format", "",
		"`format` of the file: rows, chats or evals. The default is chats for a name such as NAME.jsonl, and otherwise rows")
	command.Flags().StringVarP(&options.output, "output", "o", "", "`file` to write. An existing file is replaced")
	command.Flags().StringVar(&options.labelsPath, "labels", "",
		"CSV or .xlsx `file` of ground truth to add to the rows. It needs one or more label columns and key columns (request_id, "+
			"response_id, correlation_id or features). For batch requests, add the column row")
	command.Flags().StringVar(&options.featureNames, "feature-names", "",
		"comma-separated `names` for features that the request does not name. "+
			"By default they come from the metadata attribute featurenames")
	return command
}

func (o *exportOptions) write(ctx context.Context, exporter *export.Exporter, out *os.File) (*export.Summary, error) {
	// Put temporary files beside the output, because the system's temporary directory is often small, or in memory.
	options := export.RowOptions{FeatureNames: o.featureNames, TempDir: filepath.Dir(o.output)}
	if o.labelsPath != "" {
		file, err := os.Open(o.labelsPath)
		if err != nil {
			return nil, fmt.Errorf("invalid --labels: %w", err)
		}
		defer file.Close()
		if options.Labels, err = export.ReadLabels(file); err != nil {
			return nil, fmt.Errorf("invalid --labels %s: %w", o.labelsPath, err)
		}
	}
	return exporter.Write(ctx, o.format, out, options)
}

func (o *exportOptions) validate(command *cobra.Command) error {
	if o.output == "" || o.output == "-" {
		return errors.New("set --output to the name of the file to write")
	}
	// Catch a likely mistake: in other commands, --output selects a format.
	_, isFormat := recordNouns[o.output]
	if isFormat || o.output == "json" || o.output == "csv" {
		return fmt.Errorf("invalid --output %s: must be the name of a file. To choose a format, use --format", o.output)
	}
	for _, name := range []string{"labels", "feature-names"} {
		switch flag := command.Flag(name); {
		case flag.Changed && o.format != "rows":
			return fmt.Errorf("--%s works only with --format rows", name)
		case flag.Changed && flag.Value.String() == "":
			return fmt.Errorf("invalid --%s: must not be blank", name)
		}
	}
	if isSameFile(o.labelsPath, o.output) {
		return errors.New("invalid --output: it would replace the file of --labels. Choose another name")
	}
	if o.format == "evals" {
		if o.extension() != ".jsonl" {
			return fmt.Errorf("invalid --output %s: evaluators need a name such as NAME.jsonl", o.output)
		}
	} else if expected, isKnown := formatsByExtension[o.extension()]; isKnown && expected != o.format {
		return fmt.Errorf("invalid --output %s: rows are written as Parquet (NAME.parquet), "+
			"and chats as JSON lines (NAME.jsonl). Choose the name that fits --format", o.output)
	}
	return nil
}

func (o *exportOptions) extension() string {
	return strings.ToLower(filepath.Ext(o.output))
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func (o *exportOptions) run(command *cobra.Command, args []string, backends tableclient.Backends) error {
	o.format = cmp.Or(o.format, formatsByExtension[o.extension()], "rows")
	noun, isKnown := recordNouns[o.format]
	if !isKnown {
		return fmt.Errorf("invalid --format %q: must be chats, evals or rows. To name the file, use --output", o.format)
	}
	if err := o.validate(command); err != nil {
		return err
	}
	filter, err := o.filter.ParseSearch(args)
	if err != nil {
		return err
	}

	defer tempfiles.CancelOnHangup(command)()
	ctx, stderr := command.Context(), command.ErrOrStderr()
	tempfiles.WarnOfLeftovers(stderr, o.output)
	source, err := o.from.OpenFor(ctx, backends, stderr, &filter)
	if err != nil {
		return err
	}
	defer source.Close()
	file, err := createOutput(o.output)
	if err != nil {
		return fmt.Errorf("invalid --output: %w", err)
	}
	defer file.Discard()
	source.WarnOfPseudonyms(ctx, stderr, filter)

	progress, stopProgress := tableprogress.Start(ctx, source, filter, 0)
	summary, err := o.write(ctx, &export.Exporter{
		Querier:  source,
		Filter:   filter,
		Progress: func() { _ = progress.Add(1) }, // It fails only if the table has grown since it was counted.
	}, file.File)
	stopProgress()
	if err == nil {
		err = tableclient.WarnOfUnsearched(ctx, stderr, source, filter)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("the export was interrupted, and %s was not written: %w", o.output, ctx.Err())
	}
	if err != nil {
		return err
	}

	if summary.Records == 0 {
		printExportDetails(stderr, summary)
		return errors.Join(o.explainEmpty(source, filter, summary), tableclient.UnreadableFilesError(summary.Unreadable))
	}
	if err := file.Commit(); err != nil {
		return fmt.Errorf("write %s: %w", o.output, err)
	}
	fmt.Fprintf(stderr, "Wrote %s from %s to %s\n",
		strutil.Count(summary.Records, noun), strutil.Count(summary.Exchanges, "request"), o.output)
	printExportDetails(stderr, summary)
	return errors.Join(reportLabels(stderr, summary.Labels), tableclient.UnreadableFilesError(summary.Unreadable))
}

// createOutput accepts only a regular file. The final rename would replace a link or a device, such as /dev/stdout.
func createOutput(path string) (*fsync.AtomicFile, error) {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s exists and is not a regular file: choose another --output", path)
	}
	return fsync.CreateAtomic(fileSyncer{}, path)
}

// fileSyncer syncs only files. The user may write to a directory that cannot be synced, such as a drop box that is not
// readable, and the export must not fail after it has replaced the file.
type fileSyncer struct{ fsync.Disk }

// SyncDir implements [fsync.Syncer].
func (fileSyncer) SyncDir(string) error { return nil }

// explainEmpty returns the error of an export without records. An empty file would only fail later, in another tool.
func (o *exportOptions) explainEmpty(source *tableclient.Table, filter table.Filter, summary *export.Summary) error {
	if summary.HasSkippedForFormat() {
		advice := "For an LLM, use --format chats or evals"
		if o.format != "rows" {
			advice = "For a predictive model, use --format rows"
		}
		return fmt.Errorf("%s was not written: no matching request can be exported with --format %s. %s",
			o.output, o.format, advice)
	}
	if len(summary.Skipped) > 0 {
		return fmt.Errorf("%s was not written: every matching request was skipped, as listed above", o.output)
	}
	return fmt.Errorf("%s was not written: no request matches in %s.%s Check the filters",
		o.output, source.Name, filter.ExplainEmpty())
}

func printExportDetails(out io.Writer, summary *export.Summary) {
	for _, reason := range slices.Sorted(maps.Keys(summary.Skipped)) {
		fmt.Fprintf(out, "Skipped %s: %s\n", strutil.Count(summary.Skipped[reason], "request"), reason)
	}
	for _, note := range summary.Notes {
		fmt.Fprintln(out, note)
	}
}

// reportLabels prints how many labels matched. If none did, it returns an error with exit status 1.
func reportLabels(out io.Writer, labels *export.LabelSummary) error {
	if labels == nil {
		return nil
	}
	fmt.Fprintf(out, "Labels by %s: %s matched, %s did not match, %s matched twice or more. %s without a label\n",
		labels.Key, format.Count(labels.Matched), format.Count(labels.Unmatched), format.Count(labels.MatchedTwice),
		strutil.Count(labels.UnlabeledRows, "row"))
	if labels.Replaced > 0 {
		fmt.Fprintf(out, "Ignored %s: a later line has the same key\n", strutil.Count(labels.Replaced, "label"))
	}
	if labels.WithoutRow > 0 {
		fmt.Fprintf(out, "%s did not match because the request is a batch: add the column row, which starts at 0\n",
			strutil.Count(labels.WithoutRow, "label"))
	}
	if labels.Matched+labels.MatchedTwice == 0 {
		return exitstatus.Found(errors.New("no label matched: check the key of --labels, and the filters"))
	}
	return nil
}
