/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package verify implements "sidenote verify", which compares the files of a table with their seals.
package verify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/sidenote-dev/sidenote/pkg/cli/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/keyflag"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/storage/audit"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const verifyProgressInterval = 5 * time.Second

type verifyOptions struct {
	from           []string
	catalogURL     string
	keys           []string
	expectedSeals  []string
	wait           time.Duration
	allowRewritten bool
	output         outputflag.Format
}

// NewCommand returns the command "verify".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options verifyOptions
	command := &cobra.Command{
		Use:   "verify --from LOCATION --key KEY",
		Short: "Check that the rows of an inference table are those that its server has sealed",
		Long: `Compare every row in the table's files with the signed seals, and report rows
and seals that were altered, dropped or added. Erasures, retention and compaction
are not discrepancies. The command changes nothing, and the table server may be
running. A large day needs 88 bytes per row in $TMPDIR.

Use your own copy of the public key. Whoever can change the files can also change
a key that is stored beside them.

It also lists the days on which the seals count missing events or lost bodies.

The exit status is 0 if the table is intact, 1 if there is a discrepancy or a row
was lost in storage, and 2 if the command could not run. It is also 2 if the rows
are intact, but another program has rewritten a file, whose statistics and indexes
could then hide rows from queries.`,
		Example: `  # Verify a table, and note the hash of its last seal:
  sidenote verify --from my-table --key my-copy.pub

  # Later, also check that nothing up to that seal was cut off:
  sidenote verify --from my-table --key my-copy.pub --expect-seal HASH`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			return options.run(command, backends)
		},
	}

	flags := command.Flags()
	flags.StringArrayVar(&options.from, "from", nil,
		"`location` of the files and the seals: a directory, or the URL of a bucket. "+
			"Repeat it for each table server that shares a catalog")
	if backends.OpenCatalog != nil {
		flags.StringVar(&options.catalogURL, "catalog", "",
			"`URL` of the Iceberg catalog that has the rows. The seals are still read from --from")
	}
	flags.StringArrayVar(&options.keys, "key", nil,
		"public `key` of a table server, or a file that contains it. Repeat it for each key that has written the table")
	flags.StringArrayVar(&options.expectedSeals, "expect-seal", nil,
		"`hash` of a seal that an earlier run has printed, and that must still exist. Can be repeated")
	flags.DurationVar(&options.wait, "wait", 2*time.Minute,
		"how long to wait for a flush or an erasure that the last seal announces, before its rows are discrepancies")
	flags.BoolVar(&options.allowRewritten, "allow-rewritten", false,
		"exit with 0 if the rows are intact, even if another program has rewritten files, as when Spark or Trino compacts")
	options.output.AddTo(command, "the report is printed as JSON")
	return command
}

func (o *verifyOptions) run(command *cobra.Command, backends tableclient.Backends) error {
	ctx := command.Context()
	options, err := o.parse()
	if err != nil {
		return err
	}
	if options.Buckets, err = o.openBuckets(ctx, backends); err != nil {
		return err
	}
	options.OnProgress = printProgress(command.ErrOrStderr())

	result, err := audit.New(options).Verify(ctx)
	if err != nil {
		return fmt.Errorf("cannot verify the table: %w", err)
	}
	if o.output.IsJSON() {
		err = json.NewEncoder(command.OutOrStdout()).Encode(result)
	} else {
		_, err = io.WriteString(command.OutOrStdout(), formatVerification(result))
	}
	switch {
	case err != nil || result.Verdict == table.VerdictIntact:
		return err
	case result.Verdict == table.VerdictLost:
		return exitstatus.Found(fmt.Errorf("the table matches its seals, but the server has lost %s in storage",
			strutil.Count(result.LostRows(), "row")))
	case result.Verdict != table.VerdictRewritten:
		return exitstatus.Found(errors.New("the table does not match its seals"))
	case o.allowRewritten:
		return nil
	default:
		return fmt.Errorf("the rows are intact, but another program has rewritten %s: "+
			"pass --allow-rewritten if you expect that", strutil.Count(len(result.Rewritten), "file"))
	}
}

func (o *verifyOptions) parse() (audit.Options, error) {
	options := audit.Options{Wait: o.wait}
	switch {
	case len(o.from) == 0:
		return options, errors.New("--from is required: give the table's directory or bucket")
	case len(o.keys) == 0:
		return options, errors.New("--key is required: give your own copy of the table server's sidenote.pub")
	}

	for _, text := range o.expectedSeals {
		hash, err := tlog.ParseHash(text)
		if err != nil {
			return options, fmt.Errorf("invalid --expect-seal %q: must be a hash that verify has printed", text)
		}
		options.ExpectedSeals = append(options.ExpectedSeals, hash)
	}
	var err error
	options.Keys, err = keyflag.Parse("--key", o.keys)
	return options, err
}

func (o *verifyOptions) openBuckets(ctx context.Context, backends tableclient.Backends) ([]objstore.Bucket, error) {
	var buckets []objstore.Bucket
	for _, from := range o.from {
		bucket, err := tableclient.Location(from).OpenFiles(ctx, backends)
		if err != nil {
			return nil, fmt.Errorf("invalid --from: %w", err)
		}
		buckets = append(buckets, bucket)
	}
	if o.catalogURL != "" {
		var err error
		if buckets[0], err = backends.OpenCatalog(ctx, o.catalogURL, buckets[0], zap.NewNop()); err != nil {
			return nil, fmt.Errorf("open --catalog: %w", err)
		}
	}
	return buckets, nil
}

func printProgress(out io.Writer) func(audit.Progress) {
	printedAt := time.Now()
	return func(progress audit.Progress) {
		if time.Since(printedAt) < verifyProgressInterval {
			return
		}
		printedAt = time.Now()
		if progress.IsWaiting {
			fmt.Fprintln(out, "The files are behind the last seal. Waiting for its flush or erasure to end")
		} else {
			fmt.Fprintf(out, "Checked %d of about %d rows\n", progress.Rows, progress.SealedRows)
		}
	}
}

func formatVerification(result *table.Verification) string {
	var out strings.Builder
	fmt.Fprintln(&out, result.RowCounts)

	if len(result.Discrepancies) > 0 {
		fmt.Fprintln(&out, "\nDiscrepancies:")
	}
	for _, discrepancy := range result.Discrepancies {
		printItem(&out, discrepancy.File+": "+discrepancy.Problem)
	}

	if len(result.Rewritten) > 0 {
		fmt.Fprintln(&out, "\nRewritten by another program, so only their rows were checked:")
	}
	for _, name := range result.Rewritten {
		printItem(&out, name)
	}

	if len(result.Erasures) > 0 {
		fmt.Fprintln(&out, "\nErasures:")
	}
	for _, erasure := range result.Erasures {
		reason := "no reason given"
		if erasure.Reason != "" {
			reason = fmt.Sprintf("reason %q", erasure.Reason)
		}
		fmt.Fprintf(&out, "  %s  %d erased, %s\n", erasure.Time.Format(time.RFC3339), erasure.Rows, reason)
	}

	for _, chain := range result.Chains {
		fmt.Fprintf(&out, "\nKey %s has %s.\n", chain.Key, strutil.Count(chain.Seals, "seal"))
		if chain.RetainedFrom != "" {
			fmt.Fprintf(&out, "  The days before %s have expired.\n", chain.RetainedFrom)
		}
		if chain.Seals > 0 {
			fmt.Fprintf(&out, "  The last one (%s) is from %s. Next time, add: --expect-seal %s\n",
				chain.LastKind, chain.LastTime.Format(time.RFC3339), chain.LastSeal)
		}
		printIncompleteDays(&out, chain.IncompleteDays)
	}
	return out.String()
}

func printIncompleteDays(out io.Writer, days []table.DayCounts) {
	var total table.Losses
	for _, day := range days {
		printItem(out, day.Day+" is incomplete: "+strings.Join(day.Findings(), "; "))
		total = total.Plus(day.Losses)
	}
	for _, reason := range slices.Sorted(maps.Keys(total)) {
		if explanation := reason.Explain(); explanation != "" {
			printItem(out, string(reason)+": "+explanation)
		}
	}
}

// printItem keeps a newline in the name of a file from forging a line of the report.
func printItem(out io.Writer, text string) {
	fmt.Fprintf(out, "  %s\n", strings.ReplaceAll(text, "\n", `\n`))
}
